/**
 * Makes sure that a file's database exists before it is opened: imports the local file, or creates an empty database.
 *
 * A lock in the cluster admits one instance at a time. A file is imported into a staging database, which is then forked to
 * the real name in one step. A staging database outlives a crash, and stops instances without the file from creating an
 * empty database. A database that exists but was never written is imported into directly, which is atomic too.
 *
 * An empty database is staged as well, so that it appears with its mark. Without that, it would open although its file is absent.
 */
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { mayCommitPages } from '../../../../client/connection-commits.ts';
import type { Client } from '../../../../client/contract.ts';
import type { ImportProgress } from '../../../../client/import-contract.ts';
import type { Counter } from '../../../../client/modules/counters.ts';
import type { Lock } from '../../../../client/modules/locks/client.ts';
import { amendError, asQuorliteError, QuorliteError } from '../../../../util/error.ts';
import { JOURNAL } from '../../../../wire/import-steps.ts';
import {
  markImported,
  mirroredMark,
  removeImportedMarks,
} from '../../../import-export/import/sqlite/file-marks.ts';
import { isDamagedFile } from '../../errors.ts';
import type { CopyKeys } from '../../mirror/encrypted-copy.ts';
import { stagingPrefix } from '../../names.ts';
import type { Host } from './host.ts';
import { type LocalFile, openLocalFile, sizeOf } from './local-file.ts';
import { notice } from './log.ts';
import { hasCode, withRetries } from './retry.ts';
import { expectNoWalUser } from './wal-users.ts';

/** After its start, an instance without the file gives those with one this long to begin their import. */
const HEAD_START_MS = 1000;
const LOCK_TTL_MS = 5000;
const POLL_MS = 100;
/** Ends the name of a staging database that belongs to no import. */
const EMPTY_SUFFIX = '-empty';
const CORRUPT = { sqliteCode: 'SQLITE_CORRUPT', sqliteErrno: 11 } as const;

export interface Provision {
  readonly name: string;
  /** The real path of the local file, which need not exist. */
  readonly path: string;
  readonly create: boolean;
  /** See `OpenRequest`. */
  readonly isOwnFile?: boolean;
}

/** `unused`: it exists, but has never had a table. `importing`: a direct import is unfinished. */
type State = 'missing' | 'unused' | 'importing' | 'used';

const OBJECTS = `SELECT count(*) FILTER (WHERE name = '${JOURNAL}'),
  count(*) FILTER (WHERE tbl_name NOT GLOB '${JOURNAL}*' AND tbl_name NOT GLOB 'sqlite_*') FROM sqlite_schema`;

/** Counts the direct imports that have not finished. A failed one leaves no table, which must not look like an emptied database. */
export function unfinishedImports(client: Client, name: string): Counter {
  return client.database(name).counter(stagingPrefix(name));
}

export class Provisioner {
  readonly #host: Host;
  readonly #client: Client;
  readonly #keys: CopyKeys;
  readonly #limits: { readonly timeoutMs: number; readonly waitForLongWrites: true };
  /** When the cluster first responded. */
  #startedAt: number | undefined;
  /** The databases whose files this process has found damaged. The application may delete those, and start again. */
  readonly #damaged = new Set<string>();
  #hasRight: boolean | undefined;
  #hasReportedStatements = false;

  constructor(host: Host, timeoutMs: number, keys: CopyKeys) {
    this.#keys = keys;
    this.#host = host;
    this.#client = host.client;
    this.#limits = { timeoutMs, waitForLongWrites: true };
  }

  /** Whether the database has nothing but the marks and staged data of a direct import. */
  async isUnfinished(name: string): Promise<boolean> {
    const count = await withRetries(this.#limits.timeoutMs, (timeoutMs) =>
      unfinishedImports(this.#client, name).get({
        ...this.#limits,
        timeoutMs,
        consistency: 'linearizable',
      }),
    );
    return count !== 0 && !(await this.isUsed(name));
  }

  /** Waits until the first import has finished, or its instance has died. `exists` is whether the database does. */
  async awaitImport(name: string, exists: boolean): Promise<void> {
    while (exists ? await this.isUnfinished(name) : (await this.#importsOf(name)).length > 0) {
      try {
        const lock = await this.#tryLock(name, exists ? 'unused' : 'missing');
        if (lock !== null) return void (await lock.release());
      } catch (error) {
        // Such a token cannot run first-start code either.
        if (hasCode(error, 'FORBIDDEN')) return;
        throw error;
      }
      await sleep(POLL_MS);
    }
  }

  /** Whether the database exists, and has ever had a table. */
  async isUsed(name: string): Promise<boolean> {
    return (await this.#stateOf(name)) === 'used';
  }

  /** With `mayImport`, the file is not ours. Returns whether it was imported. */
  async provide(request: Provision, mayImport: boolean): Promise<boolean> {
    const { name, path } = request;
    const state = await this.#stateOf(name);
    if (state === 'used' || (state === 'unused' && !mayImport)) {
      if (mayImport) await this.#dropStaging(name).catch(() => {});
      if (state === 'unused') await this.#markMirrored(name);
      return false;
    }
    if (mayImport) await expectNoWalUser(path);
    const local = mayImport ? await openLocalFile(path, this.#keys) : null;
    try {
      const wasImported = await this.#prepare(request, state, local);
      if (!wasImported && (await this.#stateOf(name)) === 'unused') await this.#markMirrored(name);
      return wasImported;
    } catch (error) {
      // A file that is being written can look damaged.
      local?.expectUnchanged();
      const failure = explained(
        asQuorliteError(error, 'not-applied'),
        request,
        state,
        local !== null,
      );
      if (isDamagedFile(failure) && !this.#damaged.has(name)) {
        this.#damaged.add(name);
        notice(`${failure.message} (${failure.hint})`);
      }
      throw failure;
    } finally {
      await local?.close();
    }
  }

  /** No program can rely on the file of a database that has never had a table. */
  async #markMirrored(name: string): Promise<void> {
    const database = this.#client.database(name);
    if (await this.canCommitPages(database)) await mirroredMark(database).set(1, this.#limits);
  }

  /** Whether this process can commit pages. With `reports`, it says once why not. */
  async canCommitPages(database: Client, reports: boolean = false): Promise<boolean> {
    this.#hasRight ??= await withRetries(this.#limits.timeoutMs, (leftMs) =>
      mayCommitPages(database, leftMs),
    );
    if (this.#hasRight || !reports || this.#hasReportedStatements) return this.#hasRight;
    this.#hasReportedStatements = true;
    notice(
      "the token lacks the pages right, so commits contain statements instead of pages. Writes cannot call the application's functions, and a transaction is limited to one log entry. See the guide to the drop-in drivers",
    );
    return false;
  }

  async #stateOf(name: string): Promise<State> {
    const database = this.#client.database(name);
    const row = (sql: string): Promise<readonly unknown[]> =>
      withRetries(this.#limits.timeoutMs, async (timeoutMs) => {
        const options = { ...this.#limits, timeoutMs, consistency: 'linearizable' } as const;
        return (await database.queryRaw(sql, [], options)).rows[0]!;
      });
    try {
      // In this order, an import that begins between the two reads is not taken for a finished one.
      const [version] = await row('PRAGMA schema_version');
      if (version === 0) return 'unused';
      const [journals, others] = await row(OBJECTS);
      if (others !== 0) return 'used';
      if (journals === 1) return 'importing';
      return (await unfinishedImports(this.#client, name).get(this.#limits)) === 0
        ? 'used'
        : 'unused';
    } catch (error) {
      if (hasCode(error, 'NOT_FOUND')) return 'missing';
      // The application may be able to load the schema, or to repair it.
      if (hasCode(error, 'SQL_ERROR') && error.sqliteCode?.startsWith('SQLITE_CORRUPT'))
        return 'used';
      throw error;
    } finally {
      this.#startedAt ??= performance.now();
    }
  }

  async #stagingOf(name: string): Promise<string[]> {
    const options = {
      ...this.#limits,
      prefix: stagingPrefix(name),
      consistency: 'linearizable',
    } as const;
    return (await this.#client.databases.list(options)).map((database) => database.name);
  }

  async #importsOf(name: string): Promise<string[]> {
    return (await this.#stagingOf(name)).filter((staging) => !staging.endsWith(EMPTY_SUFFIX));
  }

  async #dropStaging(name: string, except?: string): Promise<void> {
    for (const staging of await this.#stagingOf(name))
      if (staging !== except) await this.#client.databases.delete(staging, this.#limits);
  }

  /** Returns whether this call has imported the file. */
  async #prepare(request: Provision, first: State, local: LocalFile | null): Promise<boolean> {
    const { name, create } = request;
    if (local === null && create && this.#host.isShared)
      await sleep(Math.max(0, this.#startedAt! + HEAD_START_MS - performance.now()));
    let deadline = performance.now() + this.#limits.timeoutMs;
    for (let state = first; ; state = await this.#stateOf(name)) {
      if (state === 'used' || (state === 'unused' && local === null)) return false;
      if (state === 'missing' && !create && (await this.#importsOf(name)).length === 0) {
        // An import may have finished between the two reads.
        if ((await this.#stateOf(name)) !== 'missing') continue;
        throw new QuorliteError(
          'NOT_FOUND',
          `there is no file ${request.path} and no database ${name}`,
          {
            hint: 'if another machine has the file, open it there, or run quorlite file import there',
          },
        );
      }
      const lock = await this.#tryLock(name, state);
      // The holder renews its lock for as long as it works.
      if (lock === null) deadline = performance.now() + this.#limits.timeoutMs;
      else {
        try {
          if ((await this.#stateOf(name)) !== state) continue;
          if (local !== null) return await this.#import(name, state, local);
          if (state === 'missing' && (await this.#createEmpty(request))) return false;
        } catch (error) {
          // Another instance has taken over, or the database was created by other means.
          const isOvertaken = lock.signal.aborted || hasCode(error, 'CONFLICT');
          if (!isOvertaken || performance.now() >= deadline) throw error;
        } finally {
          await lock.release();
        }
        if (local === null && performance.now() >= deadline) throw await this.#abandoned(request);
      }
      await sleep(POLL_MS);
    }
  }

  /** A token that cannot create databases may have no access to `main`, so an existing database has its own lock. */
  async #tryLock(name: string, state: State): Promise<Lock | null> {
    const client = state === 'missing' ? this.#client : this.#client.database(name);
    try {
      return await client.lock(stagingPrefix(name), {
        ...this.#limits,
        ttlMs: LOCK_TTL_MS,
        waitMs: 0,
      });
    } catch (error) {
      if (hasCode(error, 'LOCK_HELD') || hasCode(error, 'LOCK_LOST')) return null;
      throw error;
    }
  }

  /** False if an import is unfinished. */
  async #createEmpty({ name, path, create, isOwnFile }: Provision): Promise<boolean> {
    // On a single machine, no other instance can have the file.
    if (!this.#host.isShared || this.#damaged.delete(name)) await this.#dropStaging(name);
    if (!create || (await this.#importsOf(name)).length > 0) return false;
    const hadFile = sizeOf(path) !== null;
    const staging = newStagingName(name) + EMPTY_SUFFIX;
    await this.#client.databases.create(staging, this.#limits);
    await this.#markMirrored(staging);
    await this.#publish(staging, name);
    if (hadFile && !isOwnFile) {
      notice(
        `${path} is empty, so its database ${name} is new. If it should have data, check QUORLITE_ROOT, QUORLITE_DATA_DIR and the working directory`,
      );
    }
    return true;
  }

  async #import(name: string, state: State, local: LocalFile): Promise<true> {
    const { databases } = this.#client;
    const target = state === 'missing' ? newStagingName(name) : name;
    if (target !== name) {
      await databases.create(target, this.#limits);
      await this.#dropStaging(name, target);
    } else {
      const { value } = await unfinishedImports(this.#client, name).add(1, this.#limits);
      if (value > 1) await removeImportedMarks(this.#client.database(name), this.#limits);
    }
    await this.#load(this.#client.database(target), state, local);
    if (target !== name) {
      local.expectUnchanged();
      await this.#publish(target, name);
    } else await unfinishedImports(this.#client, name).delete(this.#limits);
    return true;
  }

  async #publish(staging: string, name: string): Promise<void> {
    await this.#client.databases.fork(staging, name, this.#limits);
    await this.#dropStaging(name).catch(() => {});
  }

  /** Copies the file's pages if it can, and otherwise its rows. */
  async #load(database: Client, state: State, local: LocalFile): Promise<void> {
    const { file, wal } = local;
    const { copyPages } = await import('./import-pages.ts');
    const options = {
      format: 'sqlite',
      wal,
      raiseLimits: true,
      onProgress({ phase }: ImportProgress): void {
        if (phase === 'publishing') local.expectUnchanged();
      },
    } as const;
    const commitsPages = await this.canCommitPages(database);
    // An unfinished import of rows has left tables.
    if (commitsPages && state !== 'importing' && (await copyPages(database, file, options))) return;
    if (commitsPages) await markImported(database, file, wal, this.#limits);
    await database.import(file, { ...options, allowDangling: true, restart: true });
  }

  async #abandoned({ name, path }: Provision): Promise<QuorliteError> {
    const [staging] = await this.#importsOf(name);
    const command = staging ? `databases delete ${staging}` : `import --discard --database ${name}`;
    return new QuorliteError('NOT_READY', `another instance has not finished importing ${path}`, {
      hint: `start an instance that has the file, or to begin with an empty database, run: quorlite ${command}`,
    });
  }
}

/** Each attempt has its own, so that one that has lost the lock cannot disturb the next. */
function newStagingName(name: string): string {
  return stagingPrefix(name) + randomBytes(6).toString('hex');
}

function explained(
  error: QuorliteError,
  { name, path }: Provision,
  state: State,
  hasFile: boolean,
): QuorliteError {
  if (error.code === 'FORBIDDEN' && state === 'missing') {
    return amendError(error, {
      message: `the database ${name} does not exist or this token cannot open it, and creating it needs the admin right`,
      hint: `run: quorlite databases create ${name}; the token needs the right pages on it`,
    });
  }
  if (!hasFile) return amendError(error, { outcome: 'not-applied' });
  const message = `${path} cannot be imported: ${error.message}`;
  const hint = 'the file is unchanged; correct it, or move it away to begin with an empty database';
  const codes = error.message.includes(`${path} is damaged: `) && CORRUPT;
  return amendError(error, { ...codes, message, hint: error.retryable ? error.hint : hint });
}
