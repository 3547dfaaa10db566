/** Logs at feature levels below the floor. No node writes one, but every node must apply them. */

import type { NodeService } from '../../src/node/contract.ts';
import type { Node } from '../../src/node/node.ts';
import type { NodeStorage } from '../../src/node/recovery/recover.ts';
import { settled } from '../../src/node/recovery/successor-cluster.ts';
import { resolveNodeConfig } from '../../src/runtime/servers/config.ts';
import { createNodePlatform } from '../../src/runtime/servers/platform.ts';
import { openStorage } from '../../src/runtime/servers/storage.ts';
import type { StateMachine } from '../../src/state-machine/contract.ts';
import { type Entry, EntryKind, makeEntry } from '../../src/wire/entry.ts';
import { encodeLevelChange } from '../../src/wire/feature-level.ts';
import type { MemberInfo } from '../../src/wire/membership.ts';
import { encodeMembershipEntry } from '../../src/wire/membership-encoding.ts';
import type { Operation } from '../../src/wire/operation.ts';
import type { CommandOutcome } from '../../src/wire/result.ts';
import { applyEntry, entryOf, openTestMachine, type TestCommand } from './entries.ts';

/** The history of a cluster that was bootstrapped at `level`. Each command has its own entry. */
export interface OldLog {
  readonly level: number;
  readonly commands?: readonly (TestCommand | Operation)[];
  /** Entries after those of the commands, which the members do not know to be committed. */
  readonly tail?: readonly Entry[];
  /** The date of the entries. Default: the current one. */
  readonly wall?: number;
}

const CLUSTER = 0x1234_5678_9abc;

/** Writes the identity and the log of member `node` to empty storage, and closes the log. */
export function storeOldLog(
  { identity, log }: Pick<NodeStorage, 'identity' | 'log'>,
  node: number,
  members: readonly MemberInfo[],
  old: OldLog,
  done: (error: Error | null) => void,
): void {
  const { replica } = members.find((member) => member.node === node)!;
  const unused = { lineage: [], osBootId: '', relaxed: false, promise: '', peers: [] };
  identity.save({ replica, cluster: CLUSTER, boot: 1, ...unused });
  const committed = entriesOf(members, old);
  const entries = [...committed, ...(old.tail ?? [])];
  const hardState = { term: 1, vote: 0, commit: committed.length };
  log.open();
  log.append({ token: 0, hardState, entries, mustSync: true }, (error) =>
    error ? done(error) : log.close(done),
  );
}

/** Creates the data directory of a single node. */
export async function writeOldDirectory(dataDir: string, old: OldLog, url = ''): Promise<void> {
  const storage = await openStorage(resolveNodeConfig({ dataDir }), createNodePlatform());
  const members = [{ replica: 1, node: 1, url }];
  await settled((done) => storeOldLog(storage, 1, members, old, done));
  storage.close();
}

/** Applies a node's log to a new state machine, as if its cluster had been bootstrapped at `level`. The caller closes `machine`. */
export function replayAtLevel(
  { inside }: NodeService,
  level: number,
): { readonly machine: StateMachine; readonly outcomes: CommandOutcome[] } {
  const { raft } = (inside as Node).replica;
  const machine = openTestMachine();
  const outcomes = raft
    .entries(1, raft.lastIndex, Infinity)
    .map((entry) => (entry.kind === EntryKind.level ? bootstrapLevel(level) : entry))
    .flatMap((entry) => applyEntry(machine, entry));
  return { machine, outcomes };
}

function entriesOf(members: readonly MemberInfo[], old: OldLog): Entry[] {
  const { level, commands = [], wall = Date.now() } = old;
  const membership = encodeMembershipEntry({ type: 'found', members });
  const entries = [makeEntry(1, 1, EntryKind.membership, membership)];
  if (level > 1) entries.push(bootstrapLevel(level));
  for (const command of commands)
    entries.push(entryOf({ index: entries.length + 1, wall }, [command]));
  return entries;
}

function bootstrapLevel(level: number): Entry {
  return makeEntry(1, 2, EntryKind.level, encodeLevelChange({ level, isBootstrap: true }));
}
