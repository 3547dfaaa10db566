/**
 * The Raft log in IndexedDB: one row per entry, keyed by index, and one row for the hard state.
 * Strict transactions store them in the order that Raft requested (rules D1, D2).
 */

import type { Clock } from '../../../platform/contract.ts';
import type { HardState, StorageWrite } from '../../../raft/contract.ts';
import type { Done, LogStore, RecoveredLog } from '../../../storage/contract.ts';
import { EMPTY_LOG } from '../../../storage/contract.ts';
import { LogExtent } from '../../../storage/log-extent.ts';
import { assert } from '../../../util/assert.ts';
import { QuorliteError } from '../../../util/error.ts';
import { type LogIndex, readEntry, type Term } from '../../../wire/entry.ts';
import type { IdbDatabase } from './idb-database.ts';

/** Approximate overhead per row. */
const ROW_BYTES = 64;
const HARD_STATE = 'hard-state';
const COMPACTED = 'compacted';

/**
 * Reads the whole log in advance, because `LogStore.open` is synchronous. Transactions are atomic
 * and leave no torn tail, so any damaged or missing row rejects with `CORRUPT` (rule D5).
 */
export async function openIdbLog(database: IdbDatabase, clock: Clock): Promise<LogStore> {
  const state = new Map(await database.all('state'));
  // Encrypted storage has a placeholder under a negative key.
  const rows = (await database.all('log')).filter(([key]) => key !== -1);
  const hardState = (state.get(HARD_STATE) as HardState | undefined) ?? EMPTY_LOG.hardState;
  const compacted =
    (state.get(COMPACTED) as RecoveredLog['compacted'] | undefined) ?? EMPTY_LOG.compacted;
  const entries = rows.map(([key, bytes], i) => {
    const index = compacted.index + 1 + i;
    const entry = key === index && bytes instanceof Uint8Array ? readEntry(bytes) : null;
    if (entry?.index === index) return entry;
    throw new QuorliteError('CORRUPT', `${database.label}: entry ${index} is missing`, {
      outcome: 'unknown',
    });
  });
  return new IdbLog(database, clock, { hardState, compacted, entries, torn: false });
}

class IdbLog implements LogStore {
  readonly #database: IdbDatabase;
  readonly #clock: Clock;
  #recovered: RecoveredLog | null;
  readonly #extent: LogExtent;
  /** Start times of the pending appends. */
  readonly #pending: number[] = [];

  constructor(database: IdbDatabase, clock: Clock, recovered: RecoveredLog) {
    this.#database = database;
    this.#clock = clock;
    this.#recovered = recovered;
    this.#extent = new LogExtent(recovered);
  }

  get bytes(): number {
    return this.#extent.bytes;
  }

  open(): RecoveredLog {
    const recovered = this.#recovered;
    assert(recovered !== null, 'a log is opened once');
    this.#recovered = null;
    return recovered;
  }

  append(write: StorageWrite, done: Done): void {
    assert(this.#recovered === null, 'a log is opened before it is used');
    const replaced = this.#extent.append(write);
    if (write.hardState !== null) this.#putState(HARD_STATE, this.#extent.hardState);
    if (replaced > 0) this.#database.delete('log', IDBKeyRange.lowerBound(write.entries[0]!.index));
    for (const { index, bytes } of write.entries) {
      // A structured clone of a view copies its whole buffer.
      this.#database.put('log', index, bytes.length + ROW_BYTES, () => bytes.slice());
    }
    this.#wait(done);
  }

  compact(index: LogIndex, term: Term): void {
    if (this.#extent.compact(index, term) === 0) return;
    this.#putState(COMPACTED, { index, term });
    this.#database.delete('log', IDBKeyRange.bound(0, index));
  }

  reset(index: LogIndex, term: Term, done: Done): void {
    this.#extent.reset(index, term);
    this.#putState(COMPACTED, { index, term });
    this.#database.delete('log', IDBKeyRange.lowerBound(0));
    this.#wait(done);
  }

  close(done: Done): void {
    this.#database.flush(done);
  }

  stalledMs(): number {
    const oldest = this.#pending[0];
    return oldest === undefined ? 0 : this.#clock.monotonicMs() - oldest;
  }

  #putState(key: string, value: object): void {
    this.#database.put('state', key, ROW_BYTES, () => value);
  }

  #wait(done: Done): void {
    this.#pending.push(this.#clock.monotonicMs());
    this.#database.flush((error) => {
      this.#pending.shift();
      done(error);
    });
  }
}
