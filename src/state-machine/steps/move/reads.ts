/** The reads of a move (`wire/modules/moves.ts`). Unlike all others, they also see a hidden database. */

import { HashSum } from '../../../../wasm/page-store/hash-sum.ts';
import { PAGE_SIZE, type Pin } from '../../../../wasm/page-store.ts';
import { crc32c } from '../../../util/crc32c.ts';
import { badRequest, QuorliteError } from '../../../util/error.ts';
import { ByteReader, ByteWriter, malformed, repeated } from '../../../wire/bytes.ts';
import { noSuchDatabase } from '../../../wire/databases.ts';
import type { LogIndex } from '../../../wire/entry.ts';
import type { Steps } from '../../../wire/long-result.ts';
import {
  DESCRIBE,
  MAX_HASHED_PAGES,
  MAX_SENT_PAGES,
  type MoveFacts,
  type Outgoing,
  READ_HASHES,
  READ_PAGES,
  READ_RECORDS,
} from '../../../wire/modules/moves.ts';
import { LAST_SERIES } from '../../../wire/modules/positions.ts';
import type { BoundValue, SqlValue } from '../../../wire/value.ts';
import { isHidden } from '../../catalog/availability.ts';
import type { DatabaseState } from '../../database-state.ts';
import { movedKeyOf, movedKeys } from '../../history/arrival.ts';
import { integerIn, textIn } from '../../modules/arguments.ts';
import { databases } from '../../modules/databases.ts';
import type { StepHost } from '../contract.ts';
import { movableNameIn, superseded } from './operations.ts';
import { RecordSender, type RecordSource } from './record-sender.ts';

const MAX_PART_BYTES = 1024 * 1024;
/** The length of the row of `readRecords`. */
export const RECORDS_COLUMNS = 4;

/** Exceeds the number of reads that the command has in flight. */
const RECENT_ROWS = 4;
/**
 * A source's last responses by request id, until its move changes state. A request that is sent again after a lost connection
 * gets the same bytes, so their transfer resumes although the database has changed.
 */
const recentRows = new WeakMap<Outgoing, Map<string, SqlValue[]>>();

/** The statistic that each capacity setting bounds. */
const USAGE = {
  cacheEntries: 'cache_entries',
  cacheBytes: 'cache_bytes',
  topicEvents: 'topic_events',
  topicBytes: 'topic_bytes',
  changeBytes: 'change_bytes',
  counters: 'counters',
  locks: 'locks',
} as const;

/** Returns one row, or the steps that produce it. Throws `BAD_REQUEST`, `NOT_FOUND`, `SNAPSHOT_TOO_OLD`. */
export function readForMove(
  host: StepHost,
  read: string,
  given: unknown,
): SqlValue[] | Steps<SqlValue[]> {
  if (!Array.isArray(given)) throw badRequest(`${read} takes a list of values`);
  const [name, request, ...args] = given as BoundValue[];
  const state = host.catalog.find(movableNameIn(name));
  if (read === DESCRIBE.name) return [JSON.stringify(describe(host, state))];
  if (state === undefined) throw noSuchDatabase(name as string);
  const id = textIn(request, 'a request id', 64);
  const recent = recentRowsOf(state.record.outgoing);
  const earlier = recent.get(id);
  if (earlier !== undefined) return earlier;
  function keep(row: SqlValue[]): SqlValue[] {
    if (recent.set(id, row).size > RECENT_ROWS) recent.delete(recent.keys().next().value!);
    return row;
  }
  if (read === READ_RECORDS.name) return readRecords(host, state, args, keep);
  if (read === READ_HASHES.name) return keep([withPin(state, (pin) => readHashes(pin, args))]);
  if (read === READ_PAGES.name) return keep([withPin(state, (pin) => readPages(pin, args))]);
  throw malformed(`read ${read}`);
}

function recentRowsOf(move: Outgoing | undefined): Map<string, SqlValue[]> {
  const rows = (move && recentRows.get(move)) ?? new Map();
  if (move !== undefined) recentRows.set(move, rows);
  return rows;
}

function withPin<T>(state: DatabaseState, read: (pin: Pin) => T): T {
  const pin = state.pin();
  try {
    return read(pin);
  } finally {
    pin.release();
  }
}

function describe(host: StepHost, state: DatabaseState | undefined): MoveFacts {
  const { engineName: engine, cluster } = host;
  const { current: settings, level } = cluster.settings;
  const hasShortKeys = state !== undefined && cluster.shortKeys.isUsedBy(state.record);
  const facts = { engine, level, hasShortKeys, settings };
  if (state === undefined) return { ...facts, database: null };
  const { id, limits, readOnly = false, file, outgoing, incoming, arrived } = state.record;
  const stats = state.modules?.stats() ?? {};
  const used = Object.entries(USAGE).map(([setting, statistic]) => [
    setting,
    stats[statistic] ?? 0,
  ]);
  const usage = { maxPageCount: state.pageCount, ...Object.fromEntries(used) };
  const hash = withPin(state, (pin) => pin.hash);
  return {
    ...facts,
    database: { id, limits, readOnly, file, outgoing, incoming, arrived, hash, usage },
  };
}

function pagesIn(given: BoundValue | undefined, most: number): number[] {
  if (!(given instanceof Uint8Array)) throw badRequest('page numbers must be bytes');
  const input = new ByteReader(given);
  const count = integerIn(given.length / 4, 'a number of pages', 0, most);
  return repeated(count, () => integerIn(input.u32(), 'a page', 1, 2 ** 32));
}

function readHashes(pin: Pin, [given, firsts]: readonly BoundValue[]): Uint8Array {
  const width = integerIn(given, 'a width', 1, MAX_HASHED_PAGES);
  const out = new ByteWriter();
  for (const first of pagesIn(firsts, Math.floor(MAX_HASHED_PAGES / width))) {
    const sum = new HashSum();
    for (let page = first; page < first + width && page <= pin.pageCount; page++)
      sum.toggle(pin.pageHash(page));
    out.u32(sum.lo >>> 0);
    out.u32(sum.hi >>> 0);
  }
  return out.view();
}

function readPages(pin: Pin, [numbers]: readonly BoundValue[]): Uint8Array {
  const pages = pagesIn(numbers, MAX_SENT_PAGES);
  const bytes = new Uint8Array(pages.length * PAGE_SIZE);
  for (const [at, page] of pages.entries())
    if (page <= pin.pageCount) bytes.set(pin.page(page) ?? [], at * PAGE_SIZE);
  return bytes;
}

/** The parts that this node has returned to a run. */
interface Sending {
  readonly run: LogIndex;
  readonly sender: RecordSender;
  /** The replicated time at which the current pass began. */
  elapsed: number;
  parts: number;
  checksum: number;
}

const sendings = new WeakMap<DatabaseState, Sending>();

/** Frees what this node has sent to the runs that the current entry commits, aborts or supersedes. */
export function forgetFinishedRuns({ catalog }: StepHost): void {
  const changes = catalog.main.modules?.recordsIfAny(databases)?.staged() ?? [];
  for (const [name, record] of changes) {
    const state = catalog.find(name);
    if (state === undefined || record === null) continue;
    const isSameRun = sendings.get(state)?.run === record.outgoing?.run;
    if (isHidden(record) || !isSameRun) sendings.delete(state);
  }
}

function* readRecords(
  host: StepHost,
  state: DatabaseState,
  args: readonly BoundValue[],
  keep: (row: SqlValue[]) => SqlValue[],
): Steps<SqlValue[]> {
  const [run, part, size] = args;
  const partBytes = integerIn(size, 'a size', 1, MAX_PART_BYTES);
  const { outgoing } = state.record;
  if (outgoing === undefined || outgoing.run !== run || state.isAbsent) throw superseded();
  if ((state.modules?.numbering.start ?? 0) >= LAST_SERIES)
    throw new QuorliteError('NOT_SUPPORTED', 'the database has moved too often', {
      hint: 'its events have no ids left for another move; fork it, and move the fork',
    });
  if (part === 0) {
    const sender = new RecordSender();
    sendings.set(state, { run: outgoing.run, sender, elapsed: 0, parts: 0, checksum: 0 });
  }
  const sending = sendings.get(state);
  if (sending === undefined || sending.parts !== part) throw startAgain();
  const { sender } = sending;
  // No request can continue after one that was cancelled halfway.
  sending.parts = -1;
  if (!sender.isInPass) {
    sending.elapsed = host.appliedAt;
    yield* sender.beginPass({ modules: state.modules, keys: usedKeys(host, state) });
  }
  const bytes = yield* sender.take(partBytes);
  sending.parts = (part as number) + 1;
  sending.checksum = crc32c(bytes, 0, bytes.length, sending.checksum);
  return keep([bytes, sending.checksum, sending.elapsed, Number(!sender.isInPass)]);
}

function usedKeys({ cluster }: StepHost, { record, modules }: DatabaseState): RecordSource['keys'] {
  const { keyMs } = cluster.settings.current;
  const used = cluster.keys.appliedIn(record.id);
  const short = cluster.shortKeys.toMove(record.name);
  const traced = cluster.deletedKeys.toMove(record.name);
  const arrived = modules?.recordsIfAny(movedKeys);
  return (function* () {
    for (const key of used) yield [movedKeyOf(key), { endsAt: key.at + keyMs }] as const;
    yield* short;
    // The first record of a key is the one that is sent, so it must be the last to expire.
    for (const [key, endsAt] of traced)
      yield [
        key,
        { endsAt: Math.max(endsAt, arrived?.committed(key, 0)?.endsAt ?? endsAt) },
      ] as const;
  })();
}

function startAgain(): QuorliteError {
  return new QuorliteError(
    'SNAPSHOT_TOO_OLD',
    'this node cannot continue with that part of the records',
  );
}
