/**
 * The records of short keys (`wire/short-key.ts`). Two invariants make their writes exactly-once:
 *
 * - A record stays for at least `SHORT_KEY_RETRY_MS`, also if its database is deleted or moved.
 * - A key that was dropped or refused is at or below its database's horizon, so it is never admitted again.
 *
 * A short key is random, so its text alone identifies a write, in any database and with any token. Records expire only when
 * an entry is applied for another reason. All constants here decide results, so a change needs a new feature level.
 */

import { bytesOfKey, keyOfBytes } from '../../storage/byte-key.ts';
import { must } from '../../util/assert.ts';
import { DueHeap } from '../../util/due-heap.ts';
import { equalBytes } from '../../util/equal-bytes.ts';
import { QuorliteError } from '../../util/error.ts';
import { reserveOf, Shares } from '../../util/shares.ts';
import { ByteReader, ByteWriter } from '../../wire/bytes.ts';
import { type IdempotencyKey, KEY_HASH_BYTES } from '../../wire/command.ts';
import type { DatabaseId, DatabaseInfo } from '../../wire/databases.ts';
import { type CommandOutcome, readOutcome, writeOutcome } from '../../wire/result.ts';
import { dateOfShortKey, SHORT_KEY_RETRY_MS } from '../../wire/short-key.ts';
import * as Since from '../../wire/since.ts';
import { movedKeyOf } from '../history/arrival.ts';
import type { ClusterSettings } from '../settings/settings.ts';
import { MapSection, requireFormat, type SectionPair, type StateModule } from '../state-module.ts';
import { ERROR_BYTES } from '../wording.ts';
import { isUnresolved } from './deferral.ts';
import { hashOf, sentBefore } from './deleted-keys.ts';
import {
  keyMismatch,
  type MovedKeys,
  mayHaveApplied,
  sentWithOtherToken,
} from './idempotency-keys.ts';
import { type Horizon, KeyHorizons } from './key-horizons.ts';
import { BASE_BYTES, erased, notKept, outcomeBytes } from './result-sizes.ts';

const RECORD_VERSION = 1;

interface ShortKeyRecord<Outcome = CommandOutcome> {
  readonly database: DatabaseId;
  /** The hash of the database's name. */
  readonly nameHash: number;
  /** The replicated time from which its age counts. */
  readonly at: number;
  /** Its charge against `shortKeyBytes`. */
  readonly bytes: number;
  readonly scope: string;
  readonly hash: Uint8Array;
  readonly outcome: Outcome;
}

const TTL_MS = 600_000;
/** A key that is further ahead of the cluster's date is an ordinary key, so that a wrong clock cannot raise a horizon far. */
const MAX_AHEAD_MS = 30_000;
/** The memory of a record, besides its key, scope and outcome. */
const RECORD_BYTES = 200;
/** Above this part of the budget, records stay only for `SHORT_KEY_RETRY_MS`. It is small, because Durable Objects share memory. */
const SHORTER_TTL_FROM = 1 / 16;
/** Above this part of the budget, results over `SMALL_RESULT_BYTES` are not stored, so that they cannot stop writes. */
const SMALL_RESULTS_FROM = 1 / 2;
const SMALL_RESULT_BYTES = 512;
/** An error has a fixed charge. Messages that exceed it by this factor are not stored. */
const MAX_BYTES_PER_CHARGE = 6;
/** A horizon moves as a record of `movedKeys`: this prefix and its date. */
const MOVED_HORIZON = '^';

/** What short keys need from the cluster's state. */
interface Cluster {
  readonly settings: { readonly current: ClusterSettings; readonly level: number };
  readonly wall: number;
  readonly elapsed: number;
}

export class ShortKeys extends MapSection<string, string> implements StateModule {
  readonly section = 'short-keys';
  readonly horizons: KeyHorizons = new KeyHorizons(() => this.#cluster.settings.current.keyMs);
  readonly #cluster: Cluster;
  readonly #shares = new Shares();
  /** A record that was replaced leaves a place with its earlier time. */
  readonly #ages = new DueHeap<string>();
  /** The records of the entry that is being applied, with the ordinals of their commands. */
  readonly #running = new Map<string, ShortKeyRecord<number>>();
  protected override isOmitted = true;

  constructor(cluster: Cluster) {
    super();
    this.#cluster = cluster;
  }

  get bytes(): number {
    return this.#shares.used;
  }

  #stored(key: string): ShortKeyRecord | undefined {
    const packed = this.map.get(key);
    return packed === undefined ? undefined : unpackRecord(packed);
  }

  /**
   * The outcome of an earlier attempt, or its ordinal in this entry. Throws `IDEMPOTENCY_MISMATCH` if that had another body,
   * and `RESULT_NOT_KEPT` if it had another database or token.
   */
  find(request: IdempotencyKey, database: DatabaseId): CommandOutcome | number | undefined {
    const record = this.#running.get(request.key) ?? this.#stored(request.key);
    if (record === undefined) return undefined;
    if (record.database !== database) throw sentBefore();
    if (!equalBytes(record.hash, request.hash)) throw keyMismatch();
    if (record.scope !== request.scope) throw sentWithOtherToken(record.outcome);
    return record.outcome;
  }

  /** Like `find`, for another write than the one that is being admitted. */
  outcomeOf(database: DatabaseId, scope: string, key: string): CommandOutcome | number | undefined {
    const record = this.#running.get(key) ?? this.#stored(key);
    return record?.database === database && record.scope === scope ? record.outcome : undefined;
  }

  /**
   * Decides on a key without a record. Returns false if it is an ordinary key, and throws `KEY_REFUSED`. The budget is
   * divided among `databases`.
   */
  admit(key: string, database: DatabaseId, nameHash: number, databases: number): boolean {
    const date = dateOfShortKey(key);
    if (date === null) return false;
    const horizon = this.horizons.of(nameHash);
    if (horizon !== undefined && date <= horizon.date)
      this.#refuseUnlessNew(nameHash, horizon, date);
    if (date > this.#cluster.wall + MAX_AHEAD_MS) return false;
    if (this.#fits(database, RECORD_BYTES, 1, databases)) return true;
    // The client now sends the write in another way, so a delayed duplicate must be refused too.
    this.horizons.raise(nameHash, date, this.#cluster.elapsed);
    throw budgetFull();
  }

  /** A horizon that a correction has left in the future refuses only the dates in its ranges. */
  #refuseUnlessNew(nameHash: number, horizon: Horizon, date: number): void {
    const { wall, elapsed } = this.#cluster;
    if (horizon.date <= wall + MAX_AHEAD_MS) this.horizons.cover(nameHash, horizon, date, elapsed);
    else if (!this.horizons.covers(horizon, date, elapsed)) return;
    throw belowHorizon();
  }

  /** Enough databases could use up the common reserve, so a second one is divided equally. */
  #fits(database: DatabaseId, bytes: number, partOfBudget: number, databases: number): boolean {
    const limit = partOfBudget * this.#cluster.settings.current.shortKeyBytes;
    if (this.#shares.fits(database, bytes, limit)) return true;
    return this.#shares.of(database) + bytes <= reserveOf(limit) / databases;
  }

  /** Records a key for command `ordinal` of the current entry. It replaces the record of an unresolved attempt. */
  add(request: IdempotencyKey, database: DatabaseId, nameHash: number, ordinal: number): void {
    const { key, scope, hash } = request;
    const bytes = RECORD_BYTES + key.length + scope.length;
    const replaced = this.#stored(key)?.bytes ?? 0;
    const at = this.#cluster.elapsed;
    this.#shares.charge(database, bytes - replaced);
    this.#running.set(key, { database, nameHash, at, bytes, scope, hash, outcome: ordinal });
  }

  /** Stores the records of the current entry with their outcomes. */
  settle(outcomes: readonly CommandOutcome[], databases: number): void {
    if (this.#running.size === 0) return;
    const { keyMs } = this.#cluster.settings.current;
    for (const [key, record] of this.#running) {
      const outcome = this.#toKeep(outcomes[record.outcome]!, record.database, databases);
      const resultBytes = this.#chargeFor(outcome);
      // An unresolved write needs its record until it runs, which never happens if its client has gone.
      const at = isUnresolved(outcome) ? record.at + keyMs : record.at;
      this.#shares.charge(record.database, resultBytes);
      const isBounded = outcomeBytes(outcome) <= MAX_BYTES_PER_CHARGE * resultBytes;
      const stored = isBounded ? outcome : notKept(outcome, false);
      const bytes = record.bytes + resultBytes;
      this.map.set(key, packRecord({ ...record, at, bytes, outcome: stored }));
      this.#ages.add(key, at);
    }
    this.#running.clear();
    this.isOmitted = false;
  }

  /** A full budget refuses writes, so the charge must not depend on wording. */
  #chargeFor(outcome: CommandOutcome): number {
    const isFixed = this.#cluster.settings.level >= Since.wordingFreeState;
    return outcomeBytes(outcome, isFixed ? ERROR_BYTES : undefined);
  }

  #toKeep(outcome: CommandOutcome, database: DatabaseId, databases: number): CommandOutcome {
    const bytes = this.#chargeFor(outcome);
    const isAllowed = bytes <= Math.max(BASE_BYTES, this.#cluster.settings.current.keptResultBytes);
    const fits =
      bytes <= SMALL_RESULT_BYTES || this.#fits(database, bytes, SMALL_RESULTS_FROM, databases);
    return isAllowed && fits ? outcome : notKept(outcome, false);
  }

  /** Called at the start of every entry. */
  expire(): void {
    const { elapsed, settings } = this.#cluster;
    const { shortKeyBytes, keyMs } = settings.current;
    this.horizons.expireThrough(elapsed - keyMs);
    for (let oldest = this.#ages.first; oldest !== undefined; oldest = this.#ages.first) {
      const ttlMs = this.bytes > SHORTER_TTL_FROM * shortKeyBytes ? SHORT_KEY_RETRY_MS : TTL_MS;
      if (elapsed - oldest.at <= ttlMs) return;
      this.#ages.remove(oldest);
      const record = this.#stored(oldest.key);
      if (record?.at === oldest.at) this.#drop(oldest.key, record);
    }
  }

  #drop(key: string, { database, nameHash, bytes }: ShortKeyRecord): void {
    this.horizons.raise(nameHash, must(dateOfShortKey(key)), this.#cluster.elapsed);
    this.#shares.charge(database, -bytes);
    this.map.delete(key);
  }

  /** Drops the rows and messages of some databases' outcomes. A retry is still recognized. */
  *eraseResults(isErased: (database: DatabaseId) => boolean): Generator<void, void, void> {
    for (const [key, packed] of [...this.map.entries()]) {
      const record = unpackRecord(packed);
      const outcome = isErased(record.database) ? erased(record.outcome) : record.outcome;
      if (outcome !== record.outcome) this.map.set(key, packRecord({ ...record, outcome }));
      yield;
    }
  }

  hasRecordsOf(database: DatabaseId): boolean {
    return this.#shares.of(database) > 0;
  }

  isUsedBy({ id, name }: Pick<DatabaseInfo, 'id' | 'name'>): boolean {
    return this.hasRecordsOf(id) || this.horizons.of(hashOf(name)) !== undefined;
  }

  /** The current horizon and records of a database's name, as records of `movedKeys`. */
  toMove(name: string): MovedKeys {
    const { keyMs } = this.#cluster.settings.current;
    const nameHash = hashOf(name);
    const horizon = this.horizons.of(nameHash);
    const all = [...this.map.entries()];
    return (function* (): MovedKeys {
      if (horizon) yield [MOVED_HORIZON + horizon.date, { endsAt: horizon.at + keyMs }];
      for (const [key, packed] of all) {
        const record = unpackRecord(packed);
        if (record.nameHash !== nameHash || !mayHaveApplied(record.outcome)) continue;
        yield [movedKeyOf({ key, hash: record.hash }), { endsAt: record.at + keyMs }];
      }
    })();
  }

  /** Takes over the horizon that a database has brought from another cluster. */
  arrive(name: string, moved: MovedKeys): void {
    for (const [key] of moved) {
      if (!key.startsWith(MOVED_HORIZON)) continue;
      const date = Number(key.slice(MOVED_HORIZON.length));
      if (Number.isSafeInteger(date) && date >= 0)
        this.horizons.raise(hashOf(name), date, this.#cluster.elapsed, 0);
    }
  }

  restore(pairs: Iterable<SectionPair>): void {
    this.isOmitted = false;
    for (const [name, value] of pairs) {
      const key = new ByteReader(name).wholeText();
      const packed = keyOfBytes(value);
      const { database, bytes, at } = unpackRecord(packed);
      must(dateOfShortKey(key));
      this.map.set(key, packed);
      this.#shares.charge(database, bytes);
      this.#ages.add(key, at);
    }
  }

  protected write(out: ByteWriter, packed: string): void {
    out.raw(bytesOfKey(packed));
  }
}

function belowHorizon(): QuorliteError {
  return new QuorliteError(
    'KEY_REFUSED',
    'this short idempotency key is too old to tell whether it was used before; this attempt was not applied',
    {
      hint: "if it was the first attempt, check the client's clock and send the write with another key",
    },
  );
}

function budgetFull(): QuorliteError {
  return new QuorliteError(
    'KEY_REFUSED',
    "the last minute's short idempotency keys have filled their budget; this attempt was not applied",
    { hint: 'raise the cluster setting shortKeyBytes' },
  );
}

/**
 * A record is held as a string of its encoded bytes, because a Durable Object must hold a minute of its writes, and the
 * objects of a decoded record are several times as large.
 */
function packRecord(record: ShortKeyRecord): string {
  const out = new ByteWriter(128);
  out.u8(RECORD_VERSION);
  out.uint(record.database);
  out.u53(record.nameHash);
  out.f64(record.at);
  out.uint(record.bytes);
  out.text(record.scope);
  out.raw(record.hash);
  writeOutcome(out, record.outcome);
  return keyOfBytes(out.view());
}

function unpackRecord(packed: string): ShortKeyRecord {
  const input = new ByteReader(bytesOfKey(packed));
  requireFormat(input.u8(), RECORD_VERSION, 'a short key');
  return {
    database: input.uint(),
    nameHash: input.u53(),
    at: input.f64(),
    bytes: input.uint(),
    scope: input.wholeText(),
    hash: input.raw(KEY_HASH_BYTES),
    outcome: readOutcome(input),
  };
}
