/** Checks a peer's hello for a duplicate node id, another engine or release, too little memory, and lost data (rule D13). */
import type { Hello } from '../../transport/contract.ts';
import { LEVEL_FLOOR } from '../../wire/feature-level.ts';
import { memoryRefusal } from '../members/engine-memory.ts';
import { enginesOf } from '../members/engine-switch.ts';
import { levelRefusal } from '../members/feature-levels.ts';
import { databasesRefusal } from '../members/single-database.ts';
import type { Node } from '../node.ts';
import type { PeerRecord } from './peer-directory.ts';

/** The reason to reject an authenticated peer, or null. */
export function refusalOf(node: Node, hello: Hello): string | null {
  // A pristine node does not know its cluster's level yet.
  const required = node.pristine ? LEVEL_FLOOR : node.featureLevels.coming;
  const level = levelRefusal(required, hello.node, hello.levels);
  const mismatch = engineRefusal(node, hello);
  if (mismatch !== null) return level ?? mismatch;
  if (hello.node === node.options.node) {
    return `CONFIG_INVALID: both nodes have the id ${hello.node}: give one of them another id`;
  }
  const twin = node.peers.byNode(hello.node);
  if (twin && twin.hello.replica !== hello.replica) {
    return `CONFIG_INVALID: node id ${hello.node} is in use by a running node at ${twin.hello.url}: give the new node another id`;
  }
  return level ?? memoryRefusalOf(node, hello) ?? contradiction(node, hello);
}

/** Existing members are not rejected. The operator who raised the setting was warned. */
function memoryRefusalOf(node: Node, hello: Hello): string | null {
  if (node.pristine || !hello.pristine) return null;
  const settings = node.replica.stateMachine.main.settings();
  const refusal = memoryRefusal(hello.node, hello.engineBytes ?? 0, settings);
  return databasesRefusal(node, hello) ?? (refusal && `CONFIG_INVALID: ${refusal}`);
}

/**
 * Why a new node cannot bootstrap a cluster with this one, or join it; otherwise null. A member is never rejected for
 * its engines, because this node may be the one that lags behind a switch.
 */
function engineRefusal(node: Node, hello: Hello): string | null {
  if (!hello.pristine) return null;
  const own = node.replica.stateMachine.engineName;
  const theirs = node.pristine ? [hello.engine] : enginesOf(hello);
  if (theirs.includes(own)) return null;
  const isSameName = hello.engine.split('/')[0] === own.split('/')[0];
  const fix = isSameName ? 'run the same release on all nodes' : 'use the same engine on all nodes';
  return `ENGINE_MISMATCH: node ${hello.node} runs ${theirs.join(' and ')}, but this node runs ${own}: ${fix}`;
}

/** Why a peer's hello contradicts the persisted record of it, or null. */
function contradiction(node: Node, hello: Hello): string | null {
  const known = node.peers.recordOf(hello.replica);
  if (!known) return null;
  const loss = lossOf(hello, known);
  if (loss === null) return null;
  return `node ${hello.node} restarted ${loss}: its disk was restored from an old copy or lost writes; empty its data directory and start it with the members in --nodes and --expect-existing, so that it rejoins as a new replica`;
}

/** Describes what the peer's storage has lost compared with the record, or returns null. */
function lossOf(hello: Hello, known: PeerRecord): string | null {
  if (!livedThrough(hello, known)) {
    return `with no record of its last known boot (${known.boot})`;
  }
  if (hello.sync === 'durable' && !hello.recovering && hello.index < known.index) {
    return `with a shorter log (index ${hello.index}) than it had acknowledged (index ${known.index})`;
  }
  return null;
}

/**
 * Whether the peer's boot lineage contains the recorded boot. Missing information counts as a
 * match.
 */
function livedThrough({ boot, lineage = [] }: Hello, known: PeerRecord): boolean {
  if (boot < known.boot) return false;
  const mark = lineage[boot - known.boot];
  return !mark || !known.mark || mark === known.mark;
}
