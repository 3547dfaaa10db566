/**
 * Builds this node's hello, and checks a peer's hello for a duplicate node id, another engine or
 * release, and too little memory.
 */

import type { Identity } from '../../storage/contract.ts';
import type { Hello } from '../../transport/contract.ts';
import type { ReplicaId } from '../../wire/entry.ts';
import { memoryRefusal } from '../members/engine-memory.ts';
import { engineRefusal, helloEngines } from '../members/engine-switch.ts';
import { type FeatureLevels, levelRefusal, ownLevels } from '../members/feature-levels.ts';
import { databasesRefusal } from '../members/single-database.ts';
import type { PartOptions } from '../part-options.ts';
import type { Replica } from '../replica/replica.ts';
import type { SnapshotExchange } from '../snapshots/exchange.ts';
import type { DiskGuard } from '../space/disk-guard.ts';
import type { PeerDirectory } from './peer-directory.ts';

/** Protocol versions that this release speaks. */
export const PROTOCOL: readonly [number, number] = [1, 1];

const NOTE_CHARS = 500;

/** What the exchange of hellos needs from its node. */
interface HelloNode {
  readonly options: Pick<
    PartOptions,
    | 'cpuMs'
    | 'engine'
    | 'engineBytes'
    | 'extraEngines'
    | 'featureLevel'
    | 'large'
    | 'leaderPriority'
    | 'node'
    | 'nodes'
    | 'role'
    | 'server'
    | 'storage'
    | 'url'
    | 'wakeMs'
  >;
  readonly self: ReplicaId;
  readonly replica: Pick<Replica, 'diskHealth' | 'raft' | 'stateMachine'>;
  readonly disk: Pick<DiskGuard, 'advertised'>;
  readonly identity: Identity;
  readonly pristine: boolean;
  readonly recovering: boolean;
  readonly peering: SnapshotExchange | null;
}

export function ownHello(node: HelloNode): Hello {
  const { storage, node: number, url, role, nodes } = node.options;
  return {
    cluster: node.pristine ? 0 : node.identity.cluster,
    replica: node.self,
    node: number,
    url,
    boot: node.identity.boot,
    lineage: node.identity.lineage,
    recovering: node.recovering,
    sync: storage.sync.mode,
    index: node.replica.raft.lastIndex,
    pristine: node.pristine,
    ...helloEngines(node.options, node.identity),
    protocol: PROTOCOL,
    nodes: [...nodes.keys()].sort((a, b) => a - b),
    role,
    engineBytes: node.options.engineBytes,
    cpuMs: node.options.cpuMs,
    large: node.options.large,
    server: node.options.server,
    wakeMs: node.options.wakeMs,
    leaderPriority: node.options.leaderPriority,
    levels: ownLevels(node),
    note: ownNote(node),
    spareBytes: node.disk.advertised,
    diskMs: node.replica.diskHealth.advertisedMs,
  };
}

/** What `ownNote` needs from its node. */
interface NoteNode {
  readonly options: Pick<PartOptions, 'storage'>;
  readonly peering: SnapshotExchange | null;
}

/** A warning about this node's data for operators, or ''. */
export function ownNote({ options, peering: company }: NoteNode): string {
  const damage = options.storage.damage?.() ?? '';
  const lost = damage && `restarted without its data: ${damage}`;
  return [lost, company?.installer.problem].filter(Boolean).join('; ').slice(0, NOTE_CHARS);
}

/** What the admission of a peer needs from its node. */
interface AdmittingNode extends HelloNode {
  readonly peers: Pick<PeerDirectory, 'byNode' | 'contradiction'>;
  readonly features: Pick<FeatureLevels, 'coming'>;
}

/** The reason to reject an authenticated peer, or null. */
export function refusalOf(node: AdmittingNode, hello: Hello): string | null {
  const mismatch = engineRefusal(node, hello);
  if (mismatch !== null) return mismatch;
  if (hello.node === node.options.node) {
    return `CONFIG_INVALID: both nodes have the id ${hello.node}: give one of them another id`;
  }
  const twin = node.peers.byNode(hello.node);
  if (twin && twin.hello.replica !== hello.replica) {
    return `CONFIG_INVALID: node id ${hello.node} is in use by a running node at ${twin.hello.url}: give the new node another id`;
  }
  const level = node.pristine ? null : levelRefusal(node.features.coming, hello.node, hello.levels);
  return level ?? memoryRefusalOf(node, hello) ?? node.peers.contradiction(hello);
}

/** Existing members are not rejected. The operator who raised the setting was warned. */
function memoryRefusalOf(node: HelloNode, hello: Hello): string | null {
  if (node.pristine || !hello.pristine) return null;
  const settings = node.replica.stateMachine.settings();
  const refusal = memoryRefusal(hello.node, hello.engineBytes ?? 0, settings);
  return databasesRefusal(node, hello) ?? (refusal && `CONFIG_INVALID: ${refusal}`);
}
