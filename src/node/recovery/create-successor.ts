/** Creates the cluster that continues a state after `cluster recover` or a restore into a data directory. */
import type { Platform } from '../../platform/contract.ts';
import type { HardState } from '../../raft/contract.ts';
import { unstaged } from '../../state-machine/catalog/floors.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import { replaceMissingEngine } from '../../state-machine/database/engines.ts';
import type { RecordModule } from '../../state-machine/modules/contract.ts';
import { databases } from '../../state-machine/modules/databases.ts';
import { restartFeed } from '../../state-machine/modules/fences.ts';
import { writeLocks } from '../../state-machine/modules/write-locks.ts';
import { restore } from '../../state-machine/steps/restore/state.ts';
import type { Identity, IdentityStore, LogStore, SnapshotStore } from '../../storage/contract.ts';
import type { DatabaseId } from '../../wire/databases.ts';
import type { LogIndex, Term } from '../../wire/entry.ts';
import { soleVoter } from '../../wire/membership.ts';
import { END_DRAFT } from '../../wire/modules/databases.ts';
import type { Outgoing } from '../../wire/modules/moves.ts';
import { formatId } from '../reports/format-id.ts';
import { applyAt, fastForward, idleDraft, raiseToFloor, recordsIn } from './fast-forward.ts';
import { floorsAfter, renewNumbers, trustsClock } from './renew-numbers.ts';
import { settled, successorIdentity } from './successor-cluster.ts';

/** What is known of the old cluster. */
export interface Predecessor {
  /** The state to continue. Afterwards it can only be closed. */
  readonly machine: StateMachine;
  readonly identity: Partial<Identity> | null;
  readonly hardState?: HardState;
  /** The highest log index that it, or another successor, is known to have used. */
  readonly lastIndex: LogIndex;
  /** The moves that it committed after that state. */
  readonly moves?: ReadonlyMap<DatabaseId, Outgoing>;
}

/** The only voter of the new cluster. */
export interface FirstNode {
  readonly node: number;
  readonly url: string;
  readonly platform: Platform;
  readonly identity: IdentityStore;
  /** The store that the state was opened from. */
  readonly snapshots: SnapshotStore;
  /** An open log, or a function that replaces any old log with a new one. */
  readonly log: LogStore | (() => LogStore);
}

/**
 * Resolves to the id of the new cluster. It may be repeated after a crash. First the storage gets a new identity, so that
 * it cannot vote in the old cluster. Then one checkpoint renews all numbers and makes it the only voter of the new one. The
 * old log is discarded last.
 */
export async function createSuccessor(old: Predecessor, first: FirstNode): Promise<string> {
  const { machine, hardState } = old;
  const { node, url, platform, snapshots, log } = first;
  const term = Math.max(hardState?.term ?? 0, machine.applied.term) + 1;
  // Only servers have a data directory.
  await renewState(old, term, platform, true);
  const identity = successorIdentity(old.identity, platform);
  first.identity.save(identity);
  if (typeof log !== 'function') await storeTerm(log, term, hardState?.commit ?? 0);
  const membership = soleVoter({ replica: identity.replica, node, url });
  const cut = machine.cut(snapshots.newest?.index ?? 0, membership);
  await settled((done) => snapshots.write(cut, (work) => platform.timers.soon(work), done, 0));
  const { index } = machine.applied;
  if (typeof log === 'function') await beginLog(log(), index, term);
  else await settled((done) => log.reset(index, term, done));
  return formatId(identity.cluster);
}

/** Warns if `createSuccessor` cannot use the clock. */
export function clockWarnings(machine: StateMachine, { clock }: Platform): string[] {
  if (trustsClock(machine, clock.wallMs())) return [];
  return [
    "this machine's date is earlier than that of the last write, or not in the years 2020 to 2049: check the clock. New fencing tokens exceed the lost ones, but may be lower than those of another recovery or restore of this data",
  ];
}

/** Advances a state to the first index of the new cluster and at least the floor of the feature levels, and renews its numbers. */
export async function renewState(
  { machine, lastIndex, moves }: Predecessor,
  term: Term,
  platform: Platform,
  onServers: boolean,
): Promise<void> {
  replaceMissingEngine(machine);
  const floors = floorsAfter(machine, lastIndex, platform);
  const now = platform.clock.wallMs();
  await cancelRestores(machine, trustsClock(machine, now) ? now : machine.wall);
  await raiseToFloor(machine, onServers);
  machine.skipTo({ index: floors.index, term, wall: machine.wall, elapsed: machine.elapsed });
  renewNumbers(machine, floors);
  dropAll(machine, writeLocks);
  for (const [id, outgoing] of moves ?? []) close(machine, id, outgoing);
}

/**
 * Advances the clock, and cancels the restores and the fork that were in progress. Other databases stay closed: the new
 * leader expires their records.
 */
async function cancelRestores(main: StateMachine, now: number): Promise<void> {
  for (const database of main.databases.all())
    if (database === main || database.modules?.recordsIfAny(restore)?.isEmpty === false)
      await fastForward(database, now);
  const draft = idleDraft(main);
  if (draft !== undefined)
    await applyAt(main, now, { op: 'call', code: END_DRAFT.code, params: [draft, null] });
}

function close(main: StateMachine, id: DatabaseId, outgoing: Outgoing): void {
  const moved = main.databases.all().find(({ database }) => database.id === id)!;
  recordsIn(main, databases).put(moved.database.name, { ...moved.database, outgoing });
  // A forced abort accepts the positions up to the cutover, but this state lacks some of their changes.
  restartFeed(unstaged(moved), outgoing.committedAt! + 1);
}

export function dropAll<V>(machine: StateMachine, module: RecordModule<V>): void {
  const records = machine.modules?.recordsIfAny(module);
  for (const [name] of [...(records?.all() ?? [])]) records?.put(name, null);
}

export function storeTerm(log: LogStore, term: Term, commit: LogIndex): Promise<void> {
  const hardState = { term, vote: 0, commit };
  return settled((done) => log.append({ token: 1, hardState, entries: [], mustSync: true }, done));
}

/** Creates an empty log that starts after a checkpoint, and closes it. */
async function beginLog(log: LogStore, index: LogIndex, term: Term): Promise<void> {
  log.open();
  try {
    await storeTerm(log, term, 0);
    await settled((done) => log.reset(index, term, done));
  } finally {
    await settled((done) => log.close(done));
  }
}
