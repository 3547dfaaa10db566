/**
 * Finds the databases that moved to another cluster after a restore point. A later state would not show a database that was
 * deleted after its move, so this reads the steps in the log. It does not apply them: the write after a restore point may be
 * one that cannot be applied.
 */
import type { StateMachine } from '../../state-machine/contract.ts';
import { DRAFT } from '../../state-machine/modules/databases.ts';
import { QuorliteError } from '../../util/error.ts';
import { ByteReader } from '../../wire/bytes.ts';
import { readBatchHeader, readCommand } from '../../wire/command.ts';
import { type DatabaseId, MAIN_ID } from '../../wire/databases.ts';
import { type Entry, EntryKind, entryPayload, type LogIndex } from '../../wire/entry.ts';
import { ABORT, BEGIN, COMMIT, FINISH, type Outgoing } from '../../wire/modules/moves.ts';
import { readParams } from '../../wire/value.ts';
import { requireKey } from '../format/base.ts';
import type { Chain } from '../format/catalog.ts';
import { readLog } from '../format/log.ts';
import { discardReplay, type Replayed, type ReplayOptions, replay } from './replay.ts';

const STEPS = [BEGIN, COMMIT, FINISH, ABORT].map(({ code }) => code);

/** A database of the restored state, and what the later log has done with it. */
interface Watched {
  readonly name: string;
  /** The runs that may still commit, by their numbers. A retry of `BEGIN` looks like another run. */
  readonly runs: Map<LogIndex, Outgoing>;
  committed?: Outgoing | undefined;
}

type WatchedById = ReadonlyMap<DatabaseId, Watched>;

/** `related` are the chains of the backup's cluster and its relatives. A part that cannot be read only adds a warning. */
export async function findLaterMoves(
  options: ReplayOptions,
  { machine, report }: Replayed,
  related: readonly Chain[],
  warnings: string[],
): Promise<Map<DatabaseId, Outgoing>> {
  const watched = movableIn(machine);
  const moves = new Map<DatabaseId, Outgoing>();
  if (watched.size === 0) return moves;
  const chains = related
    .filter(({ end }) => end.index > report.index)
    .sort((a, b) => a.end.index - b.end.index);
  const afterGap = chains.findLast(({ cluster, bases }, at) => {
    const previous = chains[at - 1] ?? { cluster: report.cluster, end: report };
    return cluster === previous.cluster && bases[0]!.index > previous.end.index;
  });
  const problems = afterGap ? [`the log has a gap before index ${afterGap.bases[0]!.index}`] : [];
  function noteProblem(error: unknown): void {
    options.signal?.throwIfAborted();
    if (!(error instanceof QuorliteError)) throw error;
    problems.push(error.message);
  }
  for (const chain of chains) {
    if (chain === afterGap) await readCatalog(options, chain, watched).catch(noteProblem);
    await readSteps(options, chain, report.index, watched).catch(noteProblem);
  }
  if (problems.length > 0)
    warnings.push(
      `the backups may not show every database that was moved after the restore point (${problems[0]}): repeat the command of each such move before applications write`,
    );
  for (const [id, { name, committed }] of watched) {
    if (committed === undefined) continue;
    moves.set(id, committed);
    warnings.push(
      `the database "${name}" stays closed, because it moved to ${committed.url} after the restore point. To open the restored data anyway, run: quorlite databases move ${name} --abort --force`,
    );
  }
  return moves;
}

function movableIn({ databases }: StateMachine): WatchedById {
  const watched = new Map<DatabaseId, Watched>();
  for (const { database } of databases.all()) {
    const { id, name, outgoing, incoming } = database;
    if (id === MAIN_ID || name === DRAFT || incoming || outgoing?.committedAt !== undefined)
      continue;
    watched.set(id, { name, runs: new Map(outgoing && [[outgoing.run, outgoing]]) });
  }
  return watched;
}

/** Takes the state of the moves from the first full backup of a chain. */
async function readCatalog(
  given: ReplayOptions,
  chain: Chain,
  watched: WatchedById,
): Promise<void> {
  const options = { ...given, prefix: `later-${given.prefix}` };
  const { machine } = await replay(options, { cluster: chain.name, index: chain.bases[0]!.index });
  for (const [id, database] of watched) {
    const record = machine.databases.recordOf(id);
    if (record?.name !== database.name) continue;
    const { outgoing } = record;
    if (outgoing !== undefined) database.runs.set(outgoing.run, outgoing);
    database.committed = outgoing?.committedAt === undefined ? undefined : outgoing;
  }
  machine.close();
  await discardReplay(options);
}

async function readSteps(
  { store, codec, signal, progress }: ReplayOptions,
  { bases, end }: Chain,
  after: LogIndex,
  watched: WatchedById,
): Promise<void> {
  const base = bases.findLast(({ index }) => index <= after) ?? bases[0]!;
  requireKey(codec, base);
  for await (const { records } of readLog(store, codec, base)) {
    signal?.throwIfAborted();
    for (const { entry } of records) if (entry.index > after) followStep(entry, watched);
    const { index } = records.at(-1)!.entry;
    // A live cluster may write faster than this reads.
    if (index >= end.index) return;
    progress?.(`looking for later moves: index ${index} of ${end.index}`);
  }
}

/** The log has no outcomes. In doubt, a `COMMIT` counts as applied. */
function followStep(entry: Entry, watched: WatchedById): void {
  if (entry.kind !== EntryKind.commands) return;
  const input = new ByteReader(entryPayload(entry));
  // A change of the catalog is alone in its entry.
  if (readBatchHeader(input).count !== 1) return;
  const { body } = readCommand(input);
  const code = body[0]!;
  if (!STEPS.includes(code)) return;
  const [name, id, ...args] = readParams(new ByteReader(body, 1)) as unknown[];
  const database = watched.get(id as DatabaseId);
  if (database === undefined || database.name !== name) return;
  const { runs, committed } = database;
  if (code === BEGIN.code) {
    const [cluster, url] = args as [string, string];
    runs.set(entry.index, { state: 'copying', run: entry.index, cluster, url });
    return;
  }
  const [run = null, force] = args as [LogIndex | null, number?];
  const move = run === null ? undefined : runs.get(run);
  if (code === ABORT.code) {
    if (run === null) runs.clear();
    else runs.delete(run);
    if (force === 1) database.committed = undefined;
  } else if (committed?.run === run) {
    if (code === FINISH.code) database.committed = { ...committed, state: 'moved' };
  } else if (code === COMMIT.code && move !== undefined && move.run > (committed?.run ?? 0)) {
    database.committed = { ...move, state: 'committed', committedAt: entry.index };
  }
}
