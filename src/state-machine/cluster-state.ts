/**
 * The replicated state that belongs to the cluster and not to a database: the clock, settings and feature level,
 * sessions, idempotency keys and tokens. The membership is in the consensus core.
 */

import type { IdempotencyKey } from '../wire/command.ts';
import type { DatabaseId } from '../wire/databases.ts';
import type { LogIndex } from '../wire/entry.ts';
import * as Since from '../wire/since.ts';
import { DateCorrections } from './date-corrections.ts';
import { ModuleRecords } from './modules/records.ts';
import { type StoredToken, tokens } from './modules/tokens.ts';
import { isUnresolved } from './sessions/deferral.ts';
import { DeletedKeys } from './sessions/deleted-keys.ts';
import { Keys, type MovedKeys } from './sessions/idempotency-keys.ts';
import { RetainedResults } from './sessions/result-sizes.ts';
import { Sessions } from './sessions/sessions.ts';
import { ShortKeys } from './sessions/short-keys.ts';
import { Settings } from './settings/state.ts';

export class ClusterState {
  readonly #retained = new RetainedResults();
  readonly settings: Settings = new Settings();
  readonly sessions: Sessions = new Sessions(this.#retained, this.settings);
  readonly deletedKeys: DeletedKeys = new DeletedKeys(this.settings);
  readonly keys: Keys = new Keys(this.#retained, this.deletedKeys, this.settings);
  readonly shortKeys: ShortKeys = new ShortKeys(this);
  /** Module operations change them, in order with the other commands of their entry. */
  readonly tokens: ModuleRecords<StoredToken> = new ModuleRecords(tokens);
  readonly corrections: DateCorrections = new DateCorrections();
  wall = 0;
  elapsed = 0;
  /** No session or key expires before this replicated time. */
  #expiryAt = -Infinity;

  /** Advances the clock to an entry's time, and expires sessions and idempotency keys. */
  advance(wall: number, elapsed: number, index: LogIndex): void {
    if (wall < this.wall && this.settings.level >= Since.dateCorrections)
      this.corrections.add(index, this.wall - this.elapsed);
    const now = Math.max(this.elapsed, elapsed);
    this.wall = wall;
    this.elapsed = now;
    if (now >= this.#expiryAt) this.#expire(now);
    this.shortKeys.expire();
  }

  #expire(now: number): void {
    this.sessions.expire(now);
    this.keys.expire(now);
    this.deletedKeys.expire(now);
    const { sessionMs, keyMs } = this.settings.current;
    const ofNew = now + Math.min(sessionMs, keyMs);
    // Checking early is harmless, and the margin absorbs rounding.
    this.#expiryAt = Math.min(this.nextExpiry(), ofNew) - 1;
  }

  nextExpiry(): number {
    return Math.min(
      this.sessions.nextExpiry(),
      this.keys.nextExpiry(),
      this.deletedKeys.nextExpiry(),
    );
  }

  /**
   * Whether the predecessor that a key names has a final outcome, or runs earlier in the current entry. If it is then deferred,
   * the rest of the entry is postponed. True if the key names none.
   */
  hasPredecessorRun({ scope, predecessor }: IdempotencyKey, database: DatabaseId): boolean {
    if (predecessor === undefined) return true;
    const outcome =
      this.shortKeys.outcomeOf(database, scope, predecessor) ??
      this.keys.outcomeOf(database, scope, predecessor);
    return typeof outcome === 'object' ? !isUnresolved(outcome) : outcome !== undefined;
  }

  /** Divides `keptBytes` among this many databases. */
  shareResults(databases: number): void {
    this.#retained.shares = this.settings.level >= Since.erasure ? databases : 1;
  }

  /** Drops the keys and stored results of a deleted database. */
  *deleteDatabase(id: DatabaseId, name: string, moved: MovedKeys): Generator<void, void, void> {
    if (this.settings.level < Since.erasure) return;
    yield* this.keys.deleteDatabase(id, name, moved);
    const isDeleted = (database: DatabaseId): boolean => database === id;
    if (this.#retained.has(id)) yield* this.sessions.eraseResults(isDeleted);
    if (this.shortKeys.hasRecordsOf(id)) yield* this.shortKeys.eraseResults(isDeleted);
  }

  /** Drops the rows and messages that are stored for retries of writes to some databases. */
  *eraseResults(isErased: (database: DatabaseId) => boolean): Generator<void, void, void> {
    yield* this.keys.eraseResults(isErased);
    yield* this.shortKeys.eraseResults(isErased);
    yield* this.sessions.eraseResults(isErased);
  }

  /** Puts pending settings in force. */
  commitSettings(): void {
    this.settings.commit();
    this.#expiryAt = -Infinity;
  }
}
