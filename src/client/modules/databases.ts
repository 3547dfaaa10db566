/** The client of `db.databases`. */

import type { PastForkRequest } from '../../node/restore-contract.ts';
import { badRequest } from '../../util/error.ts';
import {
  type DatabaseFile,
  type DatabaseInfo,
  type DatabaseLimits,
  databaseNameIn,
} from '../../wire/databases.ts';
import { type LimitPreset, withPreset } from '../../wire/limit-presets.ts';
import type { ModuleOperation } from '../../wire/module-operation.ts';
import {
  CREATE,
  DELETE,
  FORK,
  LIST,
  PROTECT,
  SET_FILE,
  SET_LIMITS,
  SET_READ_ONLY,
  UNPROTECT,
} from '../../wire/modules/databases.ts';
import { CALL_OPTIONS, checkOptions } from '../call-options.ts';
import type { ModuleCalls } from '../module-calls.ts';
import type { CallOptions, FreshnessOptions } from '../statements.ts';

/** Changes to the limits of a database. `null` removes a limit. */
export type DatabaseLimitChanges = LimitPreset & {
  readonly [N in keyof DatabaseLimits]?: number | null | undefined;
};

/** Options of `Databases.create`. */
export interface CreateDatabaseOptions extends CallOptions {
  /** The limits of the new database. Default: those of the cluster. */
  readonly limits?: (DatabaseLimits & LimitPreset) | undefined;
}

/** Options of `Databases.fork`. With `at`, `index` or `cluster`, the data comes from the backups. */
export interface ForkOptions
  extends CallOptions,
    Pick<PastForkRequest, 'at' | 'index' | 'cluster' | 'key'> {
  /** Overrides the limits that the fork inherits from its source. */
  readonly limits?: DatabaseLimitChanges | undefined;
}

/** Options of `Databases.list`. */
export interface ListDatabasesOptions extends FreshnessOptions {
  /** Lists only names that start with this string. */
  readonly prefix?: string | undefined;
  /** Lists only names that sort after this one. */
  readonly after?: string | undefined;
  /** The maximum number of databases. Default: all. */
  readonly limit?: number | undefined;
  /** Reports the limits that each database exceeds, in `exceeded`. It loads their schemas, and requires the `admin` right. */
  readonly checkLimits?: boolean | undefined;
}

/** The databases of a cluster, available as `db.databases`. Changes require the `admin` right. */
export interface Databases {
  /**
   * Creates an empty database. Rejects with `CONFLICT` if the name is in use.
   *
   * @example
   * await db.databases.create('acme', { limits: { maxBytes: 100_000_000 } });
   * await db.databases.create('user-7', { limits: { preset: 'untrusted', readMs: 500 } });
   */
  create(name: string, options?: CreateDatabaseOptions): Promise<DatabaseInfo>;
  /**
   * Creates a database with the SQL data, counters and limits of `from`. The two share their pages until they change, and
   * either can be deleted. For a fork from the backups, `timeoutMs` defaults to one hour, or a day with S3.
   *
   * @example
   * await db.databases.fork('main', 'preview');
   * await db.databases.fork('acme', 'acme-before', { at: '10m ago' });
   */
  fork(from: string, to: string, options?: ForkOptions): Promise<DatabaseInfo>;
  /**
   * Deletes a database. Its transactions, locks, subscriptions and live queries end with an error. Returns false if no
   * database has this name. Rejects with `FORBIDDEN` if it is protected.
   *
   * @example
   * await db.databases.delete('preview');
   */
  delete(name: string, options?: CallOptions): Promise<boolean>;
  /**
   * Changes the given limits, and keeps the others. The result's `exceeded` lists those that the database already exceeds.
   *
   * @example
   * await db.databases.setLimits('acme', { readMs: 500, maxBytes: null });
   */
  setLimits(
    name: string,
    limits: DatabaseLimitChanges,
    options?: CallOptions,
  ): Promise<DatabaseInfo>;
  /**
   * Makes a database refuse all writes with `READ_ONLY`, or accept them again. The pending writes of offline devices stay
   * pending.
   *
   * @example
   * await db.databases.setReadOnly('acme', true);
   */
  setReadOnly(name: string, readOnly: boolean, options?: CallOptions): Promise<DatabaseInfo>;
  /**
   * Makes deletes, restores, moves and replacing imports of a database fail with `FORBIDDEN`. SQL is not restricted.
   * The `pages` right is enough, unless the database was unprotected.
   *
   * @example
   * await db.databases.protect('acme');
   */
  protect(name: string, options?: CallOptions): Promise<DatabaseInfo>;
  /**
   * Removes the protection of a database. Drop-in drivers do not protect it again, so call `protect` when you are done.
   *
   * @example
   * await db.databases.unprotect('acme');
   */
  unprotect(name: string, options?: CallOptions): Promise<DatabaseInfo>;
  /**
   * Lists the databases that the client's token can open, ordered by name.
   *
   * @example
   * for (const { name, bytes } of await db.databases.list({ prefix: 'user-' })) console.log(name, bytes);
   */
  list(options?: ListDatabasesOptions): Promise<DatabaseInfo[]>;
}

/** The largest result page that a node returns. */
const PAGE_SIZE = 1000;
/** A node can load this many schemas within the timeout of one request. */
const CHECKED_PAGE_SIZE = 50;

export const DELETE_AGED: unique symbol = /* @__PURE__ */ Symbol.for('quorlite.deleteAged');
export const UPDATE_FILE: unique symbol = /* @__PURE__ */ Symbol.for('quorlite.updateFile');

/** What the drop-in drivers use besides the public methods. */
export interface InternalDatabases extends Databases {
  [DELETE_AGED](info: DatabaseInfo, minAgeMs: number, options: CallOptions): Promise<boolean>;
  /** Replaces the file record. `protects` has no effect on a database that was unprotected. */
  [UPDATE_FILE](
    database: Pick<DatabaseInfo, 'name' | 'id'>,
    changes: { readonly file?: DatabaseFile | undefined; readonly protects?: boolean | undefined },
    options: CallOptions,
  ): Promise<DatabaseInfo>;
}

export function createDatabases(
  calls: ModuleCalls,
  forkFromBackup: (request: ForkOptions & { from: string; to: string }) => Promise<DatabaseInfo>,
): InternalDatabases {
  async function change<T>(
    operation: ModuleOperation,
    params: (string | number | null)[],
    options: CallOptions | undefined,
  ): Promise<T> {
    const { rows } = await calls.write({ operation, params }, options);
    return JSON.parse(rows[0]![0] as string);
  }
  return {
    async create(name, options) {
      checkOptions('databases.create', options, ['limits', ...CALL_OPTIONS]);
      return change(CREATE, [databaseNameIn(name), limitsJson(options?.limits)], options);
    },
    async fork(from, to, options) {
      checkOptions('databases.fork', options, [
        'limits',
        'at',
        'index',
        'cluster',
        'key',
        ...CALL_OPTIONS,
      ]);
      const { at, index, cluster } = options ?? {};
      const limits = withPreset(options?.limits);
      const params = [databaseNameIn(from), databaseNameIn(to), limitsJson(limits)];
      const isPast = [at, index, cluster].some((value) => value !== undefined);
      if (!isPast && options?.key !== undefined)
        throw badRequest('key decrypts backups: add at, index or cluster, or remove it');
      return isPast
        ? forkFromBackup({ ...options, limits, from, to })
        : change(FORK, params, options);
    },
    async delete(name, options) {
      checkOptions('databases.delete', options, CALL_OPTIONS);
      return change(DELETE, [databaseNameIn(name)], options);
    },
    [DELETE_AGED]: ({ name, id }, minAgeMs, options) =>
      change(DELETE, [name, id, minAgeMs], options),
    async setLimits(name, limits, options) {
      checkOptions('databases.setLimits', options, CALL_OPTIONS);
      return change(SET_LIMITS, [databaseNameIn(name), limitsJson(limits)], options);
    },
    async setReadOnly(name, readOnly, options) {
      checkOptions('databases.setReadOnly', options, CALL_OPTIONS);
      if (typeof readOnly !== 'boolean') throw badRequest('readOnly must be true or false');
      return change(SET_READ_ONLY, [databaseNameIn(name), Number(readOnly)], options);
    },
    async protect(name, options) {
      checkOptions('databases.protect', options, CALL_OPTIONS);
      return change(PROTECT, [databaseNameIn(name)], options);
    },
    async unprotect(name, options) {
      checkOptions('databases.unprotect', options, CALL_OPTIONS);
      return change(UNPROTECT, [databaseNameIn(name)], options);
    },
    [UPDATE_FILE]: ({ name, id }, { file, protects }, options) =>
      change(SET_FILE, [name, id, file ? JSON.stringify(file) : null, protects ? 1 : 0], options),
    async list(options = {}) {
      checkOptions('databases.list', options, [
        'prefix',
        'after',
        'limit',
        'checkLimits',
        'consistency',
        'minIndex',
        ...CALL_OPTIONS,
      ]);
      const {
        limit = Number.MAX_SAFE_INTEGER,
        prefix = null,
        after = null,
        checkLimits,
        ...read
      } = options;
      const pageSize = checkLimits ? CHECKED_PAGE_SIZE : PAGE_SIZE;
      if (!Number.isSafeInteger(limit) || limit < 1)
        throw badRequest('limit must be a positive integer');
      const all: DatabaseInfo[] = [];
      for (;;) {
        const params = [prefix, all.at(-1)?.name ?? after, Math.min(limit - all.length, pageSize)];
        if (checkLimits) params.push(1);
        const rows = await calls.read({ operation: LIST, params }, read);
        const page: DatabaseInfo[] = JSON.parse(rows[0]![0] as string);
        all.push(...page);
        if (page.length < pageSize || all.length === limit) return all;
      }
    },
  };
}

/** JSON would turn NaN and Infinity into null, which removes a limit. */
function limitsJson(limits: DatabaseLimitChanges = {}): string {
  return JSON.stringify(withPreset(limits), (name, value) => {
    if (typeof value === 'object' || value === undefined || Number.isFinite(value)) return value;
    throw badRequest(
      name ? `the limit ${name} must be a finite number` : 'limits must be an object',
    );
  });
}
