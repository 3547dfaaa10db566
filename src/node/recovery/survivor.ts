/**
 * What `quorlite cluster recover` does when a majority of the voters is lost for good: one storage begins a new
 * cluster. It is the only voter there. Offline, on the folder of a stopped node.
 *
 * Nobody can tell whether the last entries of one log were committed. All of them are kept: each acknowledged write that
 * reached this storage is among them, beside writes whose outcome nobody was told. What a quorum without this storage
 * acknowledged is lost. The new cluster has an id of its own, so that members of the old one that come back are refused
 * instead of voting (rules M6, M9).
 */
import type { HardState } from '../../raft/contract.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import type { Identity, LogStore, SalvagedLog } from '../../storage/contract.ts';
import { must } from '../../wire/assert.ts';
import { type Entry, EntryKind, type LogIndex, makeEntry, type Term } from '../../wire/entry.ts';
import { QuorliteError } from '../../wire/error.ts';
import { type Membership, soleVoter } from '../../wire/membership.ts';
import { idText } from '../reports/id-text.ts';
import { type RecoverOptions, recover } from './recover.ts';
import { asDamage, DamagedStorage } from './remedy.ts';
import { type LostEntries, salvage } from './salvage.ts';
import { beginLog, settled, successorIdentity } from './successor.ts';

/** What is asked of a survivor. */
export interface SurvivorOptions extends RecoverOptions {
  /** The URL under which the new cluster knows this node. */
  readonly url: string;
  /** Entries from this index on are cut off; null keeps all. */
  readonly before: LogIndex | null;
  /** For a storage that is damaged; absent: it is refused. */
  readonly damaged?: DamagedFiles | undefined;
}

/** What becomes of the files of a damaged storage. */
export interface DamagedFiles {
  /** What can still be read of the log. Changes nothing. */
  salvageLog(): SalvagedLog;
  /** Keeps all of them under other names, and returns where. */
  keep(reason: string): string;
  /** A log in the place of the damaged one. */
  freshLog(): LogStore;
}

/** What a storage holds, in words of operators. */
export interface SurvivorReport {
  readonly node: number;
  /** Id of the old cluster; '' when that is lost. */
  readonly clusterId: string;
  readonly checkpointIndex: LogIndex;
  /** The last entry of the log, and the one up to which the new cluster goes: less with `before`. */
  readonly lastIndex: LogIndex;
  readonly lastTerm: Term;
  readonly keptIndex: LogIndex;
  /** The storage was written in a relaxed sync mode, and the system was restarted since: its end may be missing. */
  readonly lostBoot: boolean;
  /** What is damaged; null when nothing is. */
  readonly damage: string | null;
  /** What is lost by that; null when nothing is. */
  readonly lost: LostEntries | null;
}

/** A storage that was read, and may become the start of a new cluster. */
export interface Survivor {
  readonly report: SurvivorReport;
  /** Makes it so. May be repeated after a crash in its midst. */
  restart(): Promise<Restarted>;
  /** Must be called in every case. */
  close(): Promise<void>;
}

/** What a survivor has become. */
export interface Restarted {
  /** Id of the new cluster. */
  readonly clusterId: string;
  /** Where the files of a damaged storage are kept; null when nothing was damaged. */
  readonly kept: string | null;
}

/** What a new cluster can begin with. */
interface Remains {
  readonly identity: Identity | null;
  readonly stateMachine: StateMachine;
  readonly hardState: HardState;
  readonly checkpointIndex: LogIndex;
  /** What the log holds behind the checkpoint, and its end. */
  readonly entries: readonly Entry[];
  readonly last: { readonly index: LogIndex; readonly term: Term };
  readonly lostBoot: boolean;
  readonly damage: string | null;
  readonly lost: LostEntries | null;
}

/**
 * Reads a storage and applies its log. Rejects with `CONFIG_INVALID` when there is nothing to go on from, with `CORRUPT`
 * or `STORAGE_FAILED` when it cannot be read or applied.
 */
export async function openSurvivor(options: SurvivorOptions): Promise<Survivor> {
  const remains = readRemains(options);
  const { stateMachine, identity, checkpointIndex, last, lostBoot, damage, lost } = remains;
  const close = async (): Promise<void> => {
    stateMachine.close();
    if (damage === null) await settled((done) => options.storage.log.close(done));
  };
  try {
    for (const entry of keptEntries(remains, options.before)) await applied(stateMachine, entry);
    const report: SurvivorReport = {
      node: options.node,
      clusterId: idText(identity?.cluster ?? 0),
      checkpointIndex,
      lastIndex: last.index,
      lastTerm: last.term,
      keptIndex: stateMachine.applied.index,
      lostBoot,
      damage,
      lost,
    };
    return { report, restart: () => restart(options, remains), close };
  } catch (error) {
    await close();
    throw error;
  }
}

function readRemains(options: SurvivorOptions): Remains {
  try {
    // Whoever has no identity, or one that knows no cluster, may have lost the one that did.
    if ((options.storage.identity.load()?.cluster ?? 0) === 0) throw lostIdentity();
    const { identity, stateMachine, start } = recover(options);
    return {
      identity,
      stateMachine,
      hardState: start.hardState,
      checkpointIndex: start.applied.index,
      entries: start.entries.filter(({ index }) => index > start.applied.index),
      last: start.entries.at(-1) ?? start.compacted,
      lostBoot: start.recovering,
      damage: null,
      lost: null,
    };
  } catch (error) {
    const damage = asDamage(error, null, options);
    if (!(damage instanceof DamagedStorage) || options.damaged === undefined) throw error;
    const { checkpoint, ...salvaged } = salvage(options, damage, options.damaged.salvageLog());
    return {
      ...salvaged,
      checkpointIndex: checkpoint.index,
      last: salvaged.entries.at(-1) ?? checkpoint,
      lostBoot: false,
      damage: damage.message,
    };
  }
}

function lostIdentity(): QuorliteError {
  return new QuorliteError('CORRUPT', 'the identity file of this storage is missing', {
    outcome: 'unknown',
  });
}

/** Entries behind the checkpoint, up to where the log is to be cut. */
function keptEntries(
  { checkpointIndex, entries }: Remains,
  before: LogIndex | null,
): readonly Entry[] {
  if (before !== null && before <= checkpointIndex) {
    throw new QuorliteError(
      'CONFIG_INVALID',
      `the checkpoint already includes index ${checkpointIndex}: entries up to that index cannot be discarded`,
      { hint: `--before must be greater than ${checkpointIndex}, or omitted` },
    );
  }
  return entries.filter(({ index }) => before === null || index < before);
}

async function applied(stateMachine: StateMachine, entry: Entry): Promise<void> {
  try {
    await settled((done) => stateMachine.apply(entry, null, done));
  } catch (error) {
    const message = error instanceof Error ? error.message : String(error);
    throw new QuorliteError('CORRUPT', `index ${entry.index} cannot be applied: ${message}`, {
      outcome: 'unknown',
      cause: error,
      hint: `--before ${entry.index} discards this entry and all later entries`,
    });
  }
}

/**
 * In an order that a crash at any point leaves safe: first the storage forgets who it was, so that it votes in no
 * cluster; then the checkpoint makes it the only voter of the new one; at last the old log goes.
 */
async function restart(options: SurvivorOptions, remains: Remains): Promise<Restarted> {
  const { storage, platform, node, url, damaged } = options;
  const { snapshots } = storage;
  const { stateMachine, damage } = remains;
  const kept = damage === null ? null : must(damaged).keep(damage);
  const identity = successorIdentity(remains.identity, platform);
  storage.identity.save(identity);
  // An entry of a term of its own: no log of the old cluster has it.
  const term = Math.max(remains.hardState.term, stateMachine.applied.term) + 1;
  const first = makeEntry(term, stateMachine.applied.index + 1, EntryKind.empty);
  const hardState = { term, vote: 0, commit: remains.hardState.commit };
  const write = { token: 1, hardState, entries: [], mustSync: true };
  if (damage === null) await settled((done) => storage.log.append(write, done));
  await applied(stateMachine, first);
  const membership: Membership = soleVoter({ replica: identity.replica, node, url });
  const cut = stateMachine.cut(snapshots.newest?.index ?? 0, membership);
  await settled((done) => snapshots.write(cut, (work) => platform.timers.soon(work), done));
  if (damage === null) await settled((done) => storage.log.reset(first.index, term, done));
  else await beginLog(must(damaged).freshLog(), first);
  return { clusterId: idText(identity.cluster), kept };
}
