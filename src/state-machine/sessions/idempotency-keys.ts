/**
 * Idempotency keys. A repeated `Idempotency-Key` returns the first outcome, or an error if the
 * request differs. Keys are scoped per token and database, and retained with a hash of the body for `keyMs` of
 * replicated time. Writes without a key are deduplicated by their session, and generated keys by `short-keys.ts`.
 */

import { equalBytes } from '../../util/equal-bytes.ts';
import { type Outcome, QuorliteError } from '../../util/error.ts';
import { fitsShare, reserveOf } from '../../util/shares.ts';
import { ByteReader, type ByteWriter } from '../../wire/bytes.ts';
import { type IdempotencyKey, KEY_HASH_BYTES } from '../../wire/command.ts';
import { type DatabaseId, type DatabaseInfo, MAIN_ID } from '../../wire/databases.ts';
import { type CommandOutcome, readOutcome, writeOutcome } from '../../wire/result.ts';
import { movedKeyOf } from '../history/arrival.ts';
import type { ClusterSettings } from '../settings/settings.ts';
import { MapSection, requireFormat, type SectionPair, type StateModule } from '../state-module.ts';
import { isUnresolved } from './deferral.ts';
import { type DeletedKeys, hashOf, hashOfMoved } from './deleted-keys.ts';
import type { RetainedResults } from './result-sizes.ts';

const KEY_VERSION = 1;
/** The format for a database other than `main`: its id follows the version. */
const NAMED_VERSION = 2;
/** The format for the key of a JWT: its database and subject follow the version. */
const SUBJECT_VERSION = 3;

/** Immutable once settled, so checkpoints may share it. */
export interface KeyRecord {
  readonly database: DatabaseId;
  readonly scope: string;
  readonly subject: string | undefined;
  readonly key: string;
  readonly hash: Uint8Array;
  /** Time of first use, in replicated milliseconds. */
  readonly at: number;
  /** The command's outcome, or its ordinal while its entry is being applied. */
  outcome: CommandOutcome | number;
}

export type MovedKeys = Iterable<readonly [request: string, { readonly endsAt: number }]>;
export type KeyOwner = Pick<DatabaseInfo, 'name' | 'limits'>;

export class Keys extends MapSection<string, KeyRecord> implements StateModule {
  readonly section = 'keys';
  readonly #retained: RetainedResults;
  readonly #settings: { readonly current: ClusterSettings };
  readonly #perScope = new Map<string, number>();
  /** By `mapKey` with an empty key. */
  readonly #perScopeAndDatabase = new Map<string, number>();
  readonly #perDatabase = new Map<DatabaseId, Set<string>>();
  /** The keys of the map, by `subjectKey`. */
  readonly #bySubject = new Map<string, string>();
  readonly #deleted: DeletedKeys;
  /** Keys of the map from oldest to newest. Those before `#first`, and those of deleted databases, are gone. */
  #order: string[] = [];
  #first = 0;

  constructor(
    kept: RetainedResults,
    deleted: DeletedKeys,
    settings: { readonly current: ClusterSettings },
  ) {
    super();
    this.#retained = kept;
    this.#deleted = deleted;
    this.#settings = settings;
  }

  get size(): number {
    return this.map.size;
  }

  /**
   * Returns undefined for a new key. Throws `IDEMPOTENCY_MISMATCH` if the key was used with another
   * body, and `RESULT_NOT_KEPT` if it was used with another JWT of its subject or in a deleted database.
   * `owner` is undefined if the database was deleted.
   */
  find(
    request: IdempotencyKey,
    database: DatabaseId,
    owner: KeyOwner | undefined,
  ): KeyRecord | undefined {
    const { scope, key, hash } = request;
    const record = this.map.get(mapKey(database, scope, key));
    if (record !== undefined) {
      if (equalBytes(record.hash, hash)) return record;
      throw keyMismatch();
    }
    const ofSubject = request.subject && this.#bySubject.get(subjectKey(database, request));
    if (ofSubject) throw sentWithOtherToken(this.map.get(ofSubject)!.outcome);
    this.#deleted.refuseRetry(request, database, owner?.name);
    return undefined;
  }

  has(database: DatabaseId, scope: string, key: string): boolean {
    return this.map.has(mapKey(database, scope, key));
  }

  outcomeOf(database: DatabaseId, scope: string, key: string): KeyRecord['outcome'] | undefined {
    return this.map.get(mapKey(database, scope, key))?.outcome;
  }

  countOfScope(scope: string): number {
    return this.#perScope.get(scope) ?? 0;
  }

  countOf(database: DatabaseId): number {
    return this.#perDatabase.get(database)?.size ?? 0;
  }

  /** Throws `OVERLOADED` if a new key would exceed a limit. The settings are divided among `databases`. */
  requireCapacity(
    scope: string,
    database: DatabaseId,
    owner: KeyOwner | undefined,
    databases: number,
  ): void {
    const maxKeys = owner?.limits.keys ?? Infinity;
    const { keys, keysPerToken } = this.#settings.current;
    const ofDatabase = this.#perDatabase.get(database)?.size ?? 0;
    const ofBoth = this.#perScopeAndDatabase.get(mapKey(database, scope, '')) ?? 0;
    if (!mayAddKey(ofDatabase, this.map.size, keys, databases)) {
      throw new QuorliteError('OVERLOADED', `all ${keys} idempotency keys are in use`);
    }
    if (!mayAddKey(ofBoth, this.#perScope.get(scope) ?? 0, keysPerToken, databases)) {
      throw new QuorliteError(
        'OVERLOADED',
        `this token has used ${keysPerToken} idempotency keys; they are kept for a day`,
      );
    }
    if (ofDatabase >= maxKeys) {
      throw new QuorliteError(
        'OVERLOADED',
        `this database has ${maxKeys} idempotency keys in use`,
        {
          hint: 'wait until some expire, or raise its limit: quorlite databases limits NAME keys=N',
        },
      );
    }
  }

  /** Records a key for command `ordinal` of the current entry. The key of a write that has not run yet keeps its age. */
  add(
    { scope, subject, key, hash }: IdempotencyKey,
    database: DatabaseId,
    now: number,
    ordinal: number,
  ): KeyRecord {
    const old = this.map.get(mapKey(database, scope, key));
    const record: KeyRecord = {
      database,
      scope,
      subject: old ? old.subject : subject,
      key,
      hash: hash.slice(),
      at: old?.at ?? now,
      outcome: ordinal,
    };
    if (old === undefined) this.#insert(record);
    else {
      this.#retained.drop(old.outcome as CommandOutcome, database);
      this.map.set(mapKey(database, scope, key), record);
    }
    return record;
  }

  #insert(record: KeyRecord): void {
    const { database, scope, key } = record;
    const name = mapKey(database, scope, key);
    this.map.set(name, record);
    this.#order.push(name);
    if (record.subject) this.#bySubject.set(subjectKey(database, record), name);
    count(this.#perScope, scope, 1);
    count(this.#perScopeAndDatabase, mapKey(database, scope, ''), 1);
    this.#perDatabase.set(database, (this.#perDatabase.get(database) ?? new Set()).add(name));
  }

  /** The keys of a database whose writes have taken effect, or may have. */
  appliedIn(database: DatabaseId): KeyRecord[] {
    const records = Array.from(this.#perDatabase.get(database) ?? [], (key) => this.map.get(key)!);
    return records.filter(({ outcome }) => mayHaveApplied(outcome));
  }

  /** Retains the command's outcome. */
  settle(record: KeyRecord, outcome: CommandOutcome): void {
    record.outcome = this.#retained.keep(outcome, record.database, this.#settings.current);
  }

  /** Replaces the keys of a deleted database with their trace. `moved` are those that it brought from another cluster. */
  *deleteDatabase(
    database: DatabaseId,
    databaseName: string,
    moved: MovedKeys,
  ): Generator<void, void, void> {
    const requests: number[] = [];
    let newest = -Infinity;
    let isUncertain = false;
    for (const [request, { endsAt }] of moved) {
      const hash = hashOfMoved(request);
      if (hash === null) isUncertain = true;
      else requests.push(hash);
      newest = Math.max(newest, endsAt - this.#settings.current.keyMs);
      yield;
    }
    for (const name of this.#perDatabase.get(database) ?? []) {
      const record = this.map.get(name)!;
      requests.push(hashOf(movedKeyOf(record)));
      newest = Math.max(newest, record.at);
      this.#forget(name, record);
      yield;
    }
    if (isUncertain || requests.length > 0)
      this.#deleted.add(database, databaseName, newest, isUncertain ? [] : requests);
    this.#trimOrder();
  }

  /** Drops the rows and messages of some databases' outcomes. A retry is still recognized. */
  *eraseResults(isErased: (database: DatabaseId) => boolean): Generator<void, void, void> {
    for (const [database, names] of this.#perDatabase) {
      for (const name of isErased(database) ? names : []) {
        const record = this.map.get(name)!;
        if (typeof record.outcome === 'number') continue;
        const outcome = this.#retained.erase(record.outcome, database);
        if (outcome !== record.outcome) this.map.set(name, { ...record, outcome });
        yield;
      }
    }
  }

  expire(now: number): void {
    const limit = now - this.#settings.current.keyMs;
    for (let record = this.#oldest(); record && record.at <= limit; record = this.#oldest())
      this.#forget(this.#order[this.#first++]!, record);
    this.#trimOrder();
  }

  #oldest(): KeyRecord | undefined {
    for (; this.#first < this.#order.length; this.#first++) {
      const record = this.map.get(this.#order[this.#first]!);
      if (record !== undefined) return record;
    }
    return undefined;
  }

  #trimOrder(): void {
    if (this.#order.length <= 2 * this.map.size + 1024) return;
    this.#order = this.#order.slice(this.#first).filter((name) => this.map.has(name));
    this.#first = 0;
  }

  #forget(name: string, record: KeyRecord): void {
    const { database, scope, outcome } = record;
    if (record.subject) this.#bySubject.delete(subjectKey(database, record));
    const names = this.#perDatabase.get(database)!;
    names.delete(name);
    if (names.size === 0) this.#perDatabase.delete(database);
    this.map.delete(name);
    count(this.#perScope, scope, -1);
    count(this.#perScopeAndDatabase, mapKey(database, scope, ''), -1);
    if (typeof outcome === 'object') this.#retained.drop(outcome, database);
  }

  nextExpiry(): number {
    return (this.#oldest()?.at ?? Infinity) + this.#settings.current.keyMs;
  }

  restore(pairs: Iterable<SectionPair>): void {
    const records = Array.from(pairs, ([, value]) => decodeKey(value));
    records.sort((a, b) => a.at - b.at);
    for (const record of records) {
      this.#insert(record);
      if (typeof record.outcome === 'object') this.#retained.add(record.outcome, record.database);
    }
  }

  protected write(out: ByteWriter, record: KeyRecord): void {
    const { database, scope, subject, key, hash, at, outcome } = record;
    if (subject) out.u8(SUBJECT_VERSION);
    else out.u8(database ? NAMED_VERSION : KEY_VERSION);
    if (subject || database) out.uint(database);
    if (subject) out.text(subject);
    out.text(scope);
    out.text(key);
    out.raw(hash);
    out.f64(at);
    writeOutcome(out, outcome as CommandOutcome);
  }
}

/**
 * Whether a database that holds `held` of the `used` keys may add one. Keys stay for a day, so enough databases could use
 * up the common reserve. A second reserve is therefore divided equally. This decides results, so it must not change.
 */
function mayAddKey(held: number, used: number, limit: number, databases: number): boolean {
  if (databases === 1) return used < limit;
  return fitsShare(held, used, 1, limit) || held < reserveOf(limit) / databases;
}

export function keyMismatch(): QuorliteError {
  return new QuorliteError(
    'IDEMPOTENCY_MISMATCH',
    'this Idempotency-Key was used for another request before',
  );
}

/** The result is withheld, because this token may not have the right to read it. */
export function sentWithOtherToken(first: KeyRecord['outcome']): QuorliteError {
  return new QuorliteError(
    'RESULT_NOT_KEPT',
    'this write was sent before with a token that had other rights; it was not run again',
    {
      outcome: effectOf(first),
      hint: 'the outcome is that of the first attempt; read the data if you need its result',
    },
  );
}

function effectOf(outcome: KeyRecord['outcome']): Outcome {
  if (typeof outcome === 'number' || isUnresolved(outcome)) return 'unknown';
  return outcome.ok ? 'applied' : outcome.error.outcome;
}

export function mayHaveApplied(outcome: KeyRecord['outcome']): boolean {
  return typeof outcome === 'number' || outcome.ok || outcome.error.outcome !== 'not-applied';
}

function count<K>(counts: Map<K, number>, key: K, change: 1 | -1): void {
  const total = (counts.get(key) ?? 0) + change;
  if (total === 0) counts.delete(key);
  else counts.set(key, total);
}

/** The length prefix makes the concatenation unambiguous. */
function mapKey(database: DatabaseId, scope: string, key: string): string {
  return `${database ? `${database}/` : ''}${scope.length}:${scope}${key}`;
}

/** It includes the body, so another request under another grant is a new write. */
function subjectKey(database: DatabaseId, request: IdempotencyKey): string {
  return mapKey(database, request.subject!, movedKeyOf(request));
}

function decodeKey(bytes: Uint8Array): KeyRecord {
  const input = new ByteReader(bytes);
  const version = input.u8();
  if (version !== KEY_VERSION && version !== NAMED_VERSION)
    requireFormat(version, SUBJECT_VERSION, 'a key');
  const database = version === KEY_VERSION ? MAIN_ID : input.uint();
  const subject = version === SUBJECT_VERSION ? input.wholeText() : undefined;
  const scope = input.wholeText();
  const key = input.wholeText();
  const hash = input.raw(KEY_HASH_BYTES).slice();
  return { database, scope, subject, key, hash, at: input.f64(), outcome: readOutcome(input) };
}
