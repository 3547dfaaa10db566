/**
 * A `LogStore` on the SQL storage of a Durable Object. A row's id is derived from its first entry. A
 * separate row holds the hard state and the compacted index.
 *
 * The platform bills each row that is written or deleted. An append therefore rewrites the last row,
 * a pack (`row-pack.ts`), with the new entries and the commit index, and compaction deletes many
 * entries with one row. An entry that is too large for a pack is split over rows of its own. In a
 * log from before release 0.6, every entry has its own rows.
 *
 * The statements of one event-loop iteration commit atomically, and output gates hold all messages
 * until they are durable. An append is therefore complete as soon as its statements have run (rules
 * D1, D2). If the commit fails later, the platform resets the object.
 */

import type { HardState, StorageWrite } from '../raft/contract.ts';
import { assert } from '../util/assert.ts';
import { QuorliteError } from '../util/error.ts';
import { type Entry, type LogIndex, readEntry, type Term } from '../wire/entry.ts';
import { concatBytes } from '../wire/stream/frame-splitter.ts';
import type { Done, LogStore, RecoveredLog } from './contract.ts';
import { EMPTY_LOG } from './contract.ts';
import { ROW_PACK_BYTES, ROW_PART_BYTES, ROW_PARTS_MAX } from './limits.ts';
import { LogExtent } from './log-extent.ts';
import { decodePack, encodePack, isPack, packBytes } from './row-pack.ts';
import { blobOf, firstRow, numberOf, type RowStorage } from './row-storage.ts';

/**
 * A restored or recovered cluster has indexes whose row ids would not be safe integers. From this index on, the ids are
 * therefore relative to an offset. It is chosen while the log has no rows, and the first row shows it.
 */
const OFFSET_FROM = 2 ** 52 / ROW_PARTS_MAX;

/**
 * Makes the log over `storage`, whose tables `log_state` and `log_parts` are this log's.
 *
 * @example
 * const log = createRowLogStore(ctx.storage.sql);
 */
export function createRowLogStore(storage: RowStorage): LogStore {
  return new RowLog(storage);
}

class RowLog implements LogStore {
  readonly #storage: RowStorage;
  #extent = new LogExtent();
  /** The hard state that `open` would find. A commit hint alone waits for the next synced write. */
  #stored: HardState = EMPTY_LOG.hardState;
  /** The entries of the last row, if it is a pack. Empty if the next entry starts a new row. */
  #tail: readonly Entry[] = [];
  #offset: LogIndex = 0;

  #open = false;
  #failure: QuorliteError | null = null;
  readonly #callbacks: (() => void)[] = [];
  #delivering = false;

  constructor(storage: RowStorage) {
    this.#storage = storage;
  }

  open(): RecoveredLog {
    assert(!this.#open, 'a log is opened once');
    try {
      createTables(this.#storage);
      const { hardState, compacted } = loadState(this.#storage);
      this.#offset = offsetOf(this.#storage, compacted.index);
      const { entries, commit, tail } = loadEntries(this.#storage, compacted.index, this.#offset);
      this.#stored = { ...hardState, commit: Math.max(hardState.commit, commit) };
      this.#tail = tail;
      const log = { hardState: this.#stored, compacted, entries, torn: false };
      this.#extent = new LogExtent(log);
      this.#open = true;
      return log;
    } catch (error) {
      throw asFailure(error);
    }
  }

  append(write: StorageWrite, done: Done): void {
    assert(this.#open, 'a log is opened before it is used');
    const { entries, mustSync } = write;
    const replaced = this.#extent.append(write);
    this.#run(done, () => {
      // Truncation may delete the row that has the commit index.
      if (replaced > 0 || (mustSync && this.#hasNewVote)) this.#writeState();
      if (replaced > 0) this.#truncate(entries[0]!.index);
      this.#writeEntries(entries);
      if (mustSync) this.#flushState();
    });
  }

  compact(index: LogIndex, term: Term): void {
    if (this.#failure !== null || this.#extent.compact(index, term) === 0) return;
    try {
      this.#discardBefore(index + 1);
      this.#writeState();
    } catch (error) {
      // The next append reports the failure.
      this.#failure = asFailure(error);
    }
  }

  reset(index: LogIndex, term: Term, done: Done): void {
    this.#extent.reset(index, term);
    this.#run(done, () => {
      this.#storage.exec('DELETE FROM log_parts');
      this.#offset = offsetOf(this.#storage, index);
      this.#tail = [];
      this.#writeState();
    });
  }

  close(done: Done): void {
    assert(this.#open, 'a log is closed once');
    this.#run(done, () => this.#flushState());
    this.#open = false;
  }

  stalledMs(): number {
    return 0;
  }

  get bytes(): number {
    return this.#extent.bytes;
  }

  /** Every entry is stored with the current commit index, or after it. Rule M4 depends on that. */
  #writeEntries(entries: readonly Entry[]): void {
    for (let at = 0; at < entries.length;) {
      const first = entries[at++]!;
      if (first.bytes.length > ROW_PART_BYTES) {
        this.#flushState();
        writeEntry(this.#storage, first.index - this.#offset, first.bytes);
        this.#tail = [];
        continue;
      }
      const pack = fits(this.#tail, first) ? [...this.#tail, first] : [first];
      while (at < entries.length && fits(pack, entries[at]!)) pack.push(entries[at++]!);
      this.#writeTail(pack);
    }
  }

  #writeTail(entries: readonly Entry[]): void {
    const { commit } = this.#extent.hardState;
    this.#storage.exec(
      'INSERT OR REPLACE INTO log_parts (id, bytes) SELECT ?, ?',
      this.#idOf(entries[0]!.index),
      encodePack({ entries, commit }),
    );
    this.#stored = { ...this.#stored, commit };
    this.#tail = entries;
  }

  /** Removes the entry `from` and all later ones. */
  #truncate(from: LogIndex): void {
    this.#storage.exec('DELETE FROM log_parts WHERE id >= ?', this.#idOf(from));
    this.#tail = [];
    const pack = packAcross(this.#storage, from, this.#idOf(from));
    if (pack !== null) this.#writeTail(pack.filter(({ index }) => index < from));
  }

  /** No byte of a discarded entry may remain, because erasure relies on compaction. */
  #discardBefore(first: LogIndex): void {
    const pack = packAcross(this.#storage, first, this.#idOf(first));
    const keptId = this.#idOf(pack?.[0]?.index ?? first);
    this.#storage.exec('DELETE FROM log_parts WHERE id < ?', keptId);
    this.#tail = this.#tail.filter(({ index }) => index >= first);
    if (pack === null) return;
    const entries = pack.filter(({ index }) => index >= first);
    this.#storage.exec(
      'UPDATE log_parts SET id = ?, bytes = ? WHERE id = ?',
      this.#idOf(first),
      encodePack({ entries, commit: this.#stored.commit }),
      keptId,
    );
  }

  /** The id of an entry's first row. */
  #idOf(index: LogIndex): number {
    return partId(index - this.#offset, 0);
  }

  get #hasNewVote(): boolean {
    const { term, vote } = this.#extent.hardState;
    return term !== this.#stored.term || vote !== this.#stored.vote;
  }

  #flushState(): void {
    if (this.#hasNewVote || this.#extent.hardState.commit !== this.#stored.commit)
      this.#writeState();
  }

  #writeState(): void {
    const { hardState, compacted } = this.#extent;
    this.#storage.exec(
      'INSERT OR REPLACE INTO log_state (id, term, vote, known_commit, compacted_index, compacted_term) VALUES (1, ?, ?, ?, ?, ?)',
      hardState.term,
      hardState.vote,
      hardState.commit,
      compacted.index,
      compacted.term,
    );
    this.#stored = hardState;
  }

  /**
   * Runs `work` unless the store has failed. Callbacks run in call order, even if a callback
   * appends.
   */
  #run(done: Done, work: () => void): void {
    if (this.#failure === null) {
      try {
        work();
      } catch (error) {
        this.#failure = asFailure(error);
      }
    }
    const failure = this.#failure;
    this.#callbacks.push(() => done(failure));
    if (this.#delivering) return;
    this.#delivering = true;
    try {
      for (let next = this.#callbacks.shift(); next; next = this.#callbacks.shift()) next();
    } finally {
      this.#delivering = false;
    }
  }
}

function createTables(storage: RowStorage): void {
  storage.exec(
    'CREATE TABLE IF NOT EXISTS log_state (id INTEGER PRIMARY KEY, term INTEGER NOT NULL, vote INTEGER NOT NULL, known_commit INTEGER NOT NULL, compacted_index INTEGER NOT NULL, compacted_term INTEGER NOT NULL)',
  );
  storage.exec(
    'CREATE TABLE IF NOT EXISTS log_parts (id INTEGER PRIMARY KEY, bytes BLOB NOT NULL)',
  );
}

function loadState(storage: RowStorage): Pick<RecoveredLog, 'hardState' | 'compacted'> {
  const row = firstRow(
    storage,
    'SELECT term, vote, known_commit, compacted_index, compacted_term FROM log_state',
  );
  if (row === undefined) return EMPTY_LOG;
  for (const [column, value] of Object.entries(row)) {
    const isCount = Number.isSafeInteger(value) && (value as number) >= 0;
    if (!isCount) throw corrupt(`${column} is damaged`);
  }
  return {
    hardState: {
      term: numberOf(row['term']),
      vote: numberOf(row['vote']),
      commit: numberOf(row['known_commit']),
    },
    compacted: { index: numberOf(row['compacted_index']), term: numberOf(row['compacted_term']) },
  };
}

function offsetOf(storage: RowStorage, compacted: LogIndex): LogIndex {
  if (compacted < OFFSET_FROM) return 0;
  const first = firstRow(storage, 'SELECT id FROM log_parts ORDER BY id LIMIT 1');
  if (first === undefined) return compacted;
  return compacted + 1 - Math.floor(numberOf(first['id']) / ROW_PARTS_MAX);
}

/**
 * Loads all entries and verifies their checksums (rule D5). Rows are never torn, so a gap is
 * corruption.
 */
function loadEntries(
  storage: RowStorage,
  compacted: LogIndex,
  offset: LogIndex,
): { entries: Entry[]; commit: LogIndex; tail: readonly Entry[] } {
  const entries: Entry[] = [];
  let commit = 0;
  let tail: readonly Entry[] = [];
  let parts: Uint8Array[] = [];
  let index = compacted + 1;
  function finish(): void {
    if (parts.length === 0) return;
    const bytes = concatBytes(parts);
    const pack = isPack(bytes) ? decodePack(bytes) : null;
    for (const entry of pack?.entries ?? [readEntry(bytes)]) {
      if (entry.index !== index) throw corrupt(`the row of entry ${index} holds ${entry.index}`);
      entries.push(entry);
      index++;
    }
    commit = Math.max(commit, pack?.commit ?? 0);
    tail = pack?.entries ?? [];
    parts = [];
  }
  for (const row of storage.exec('SELECT id, bytes FROM log_parts ORDER BY id')) {
    const id = numberOf(row['id']);
    const at = Math.floor(id / ROW_PARTS_MAX) + offset;
    const part = id % ROW_PARTS_MAX;
    if (part === 0) finish();
    const bytes = blobOf(row['bytes']);
    if (at !== index || part !== parts.length || bytes === null) {
      throw corrupt(`expected entry ${index}, found part ${part} of entry ${at}`);
    }
    parts.push(bytes);
  }
  finish();
  return { entries, commit, tail };
}

function fits(pack: readonly Entry[], next: Entry): boolean {
  return packBytes(pack) + next.bytes.length <= ROW_PACK_BYTES;
}

/** The entries of the pack that holds both `index` and the entry before it, or null if there is none. */
function packAcross(storage: RowStorage, index: LogIndex, id: number): readonly Entry[] | null {
  const [row] = [
    ...storage.exec('SELECT id, bytes FROM log_parts WHERE id < ? ORDER BY id DESC LIMIT 1', id),
  ];
  // A later part of a large entry may look like a pack.
  if (row === undefined || numberOf(row['id']) % ROW_PARTS_MAX !== 0) return null;
  const bytes = blobOf(row['bytes']);
  if (bytes === null || !isPack(bytes)) return null;
  const { entries } = decodePack(bytes);
  return entries.at(-1)!.index >= index ? entries : null;
}

function writeEntry(storage: RowStorage, position: number, bytes: Uint8Array): void {
  assert(bytes.length <= ROW_PARTS_MAX * ROW_PART_BYTES, 'an entry fits into its rows');
  for (let part = 0, from = 0; part === 0 || from < bytes.length; part++) {
    const to = Math.min(bytes.length, from + ROW_PART_BYTES);
    storage.exec(
      'INSERT INTO log_parts (id, bytes) SELECT ?, ?',
      partId(position, part),
      bytes.subarray(from, to),
    );
    from = to;
  }
}

function partId(position: number, part: number): number {
  const id = position * ROW_PARTS_MAX + part;
  assert(Number.isSafeInteger(id), 'rows of the log are numbered exactly');
  return id;
}

function corrupt(what: string): QuorliteError {
  return new QuorliteError('CORRUPT', `log rows: ${what}`, { outcome: 'unknown' });
}

function asFailure(error: unknown): QuorliteError {
  if (error instanceof QuorliteError) return error;
  const message = error instanceof Error ? error.message : String(error);
  return new QuorliteError('STORAGE_FAILED', `log rows: ${message}`, {
    outcome: 'unknown',
    cause: error,
  });
}
