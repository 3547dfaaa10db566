/** `Backup` of the `sqlite3` package. It writes an ordinary SQLite file on this machine. */
import { writeFile } from 'node:fs/promises';
import { setImmediate } from 'node:timers/promises';
import { FileBackup } from '../../common/database-file.ts';
import type { Connection } from '../../contract.ts';
import type { Calls } from '../calls.ts';
import { BUSY, LOCKED } from '../constants.ts';
import { BaseEmitter, type Listener } from '../emitter.ts';
import { asSqlite3Error, driverError, type Sqlite3Error } from '../errors.ts';
import type { Callback } from '../statement.ts';
import type { FileSession } from './session.ts';

/** The event loop runs after this many pages have been written. */
const PAGES_PER_TURN = 256;

/**
 * A copy of a database to a file, returned by `Database.backup`. Steps only count pages. The last one writes the whole
 * file from one snapshot, so other writers never restart a backup.
 */
export class Backup extends BaseEmitter {
  /** The file that is written. */
  readonly filename: string;
  /** The `errno` values after which `step` may be called again. */
  retryErrors: number[] = [BUSY, LOCKED];
  readonly #calls: Calls;
  readonly #schema: string;
  #state: 'open' | 'completed' | 'failed' = 'open';
  #isFinished = false;
  #pending = 0;
  #pageCount = -1;
  #copied = 0;

  /** @internal Use `Database.backup`. */
  constructor(calls: Calls, filename: string, schema: string, callback: Listener | undefined) {
    super();
    if (typeof filename !== 'string') throw new TypeError('Filename expected');
    this.filename = filename;
    this.#calls = calls;
    this.#schema = schema;
    this.#add(callback, async (connection) => {
      await this.#countPages(connection);
      // Reports a directory that is missing or read-only. As in the package, an empty file is left.
      await writeFile(filename, '', { flag: 'a' }).catch(() => {
        throw driverError('SQLITE_CANTOPEN', 'unable to open database file');
      });
      return [null];
    });
  }

  /** Whether no call is running or waiting, and the backup is not finished. */
  get idle(): boolean {
    return this.#pending === 0 && !this.#isFinished;
  }

  /** Whether the file has been written. */
  get completed(): boolean {
    return this.#state === 'completed';
  }

  /** Whether an error has ended the backup. */
  get failed(): boolean {
    return this.#state === 'failed';
  }

  /** The pages of the database at the last step, or -1 before the first. */
  get pageCount(): number {
    return this.#pageCount;
  }

  /** The pages that are left, or -1 before the first step. */
  get remaining(): number {
    return this.#pageCount - this.#copied;
  }

  /** Advances by a number of pages, or to the end if it is negative. The callback learns whether the backup is complete. */
  step(pages: number, callback?: Callback<Backup, [isComplete: boolean]>): this {
    if (typeof pages !== 'number') throw new TypeError('Argument 0 must be an integer');
    return this.#add(callback, async (connection) => {
      if (this.#isFinished) throw driverError('SQLITE_MISUSE', 'Backup is already finished');
      if (this.completed) return [null, true];
      if (connection.local.isWriting(this.#schema))
        throw driverError('SQLITE_BUSY', 'database is locked');
      const total = await this.#countPages(connection);
      const copied = pages < 0 ? total : Math.min(total, this.#copied + pages);
      if (copied === total) {
        await this.#write(connection);
        this.#state = 'completed';
      }
      [this.#pageCount, this.#copied] = [total, copied];
      return [null, this.completed];
    });
  }

  /** Ends the backup. The file is unchanged unless the backup is complete. */
  finish(callback?: (this: Backup, error?: Sqlite3Error) => void): this {
    return this.#add(callback, async () => {
      this.#isFinished = true;
      return [];
    });
  }

  async #countPages(connection: Connection): Promise<number> {
    const schema = this.#schema.replaceAll('"', '""');
    const statement = (await connection.prepareAsync(`PRAGMA "${schema}".page_count`)).statement!;
    try {
      await statement.startAsync([]);
      return Number(statement.next(false)![0]);
    } finally {
      statement.finalize();
    }
  }

  async #write(connection: Connection): Promise<void> {
    const isOwn = !connection.inTransaction;
    // With a snapshot already open, `FileBackup` does not block for one.
    await connection.execAsync('SAVEPOINT backup');
    let file: FileBackup | undefined;
    try {
      await connection.execAsync('SELECT 1 FROM sqlite_schema LIMIT 1');
      file = new FileBackup(connection, this.#schema, this.filename);
      while (file.copy(PAGES_PER_TURN).remainingPages > 0) await setImmediate();
    } finally {
      file?.close();
      // Only the program may end its own transaction.
      if (connection.reportTransaction())
        await connection.execAsync(isOwn && connection.isAborted ? 'ROLLBACK' : 'RELEASE backup');
    }
  }

  #add(callback: Listener | undefined, work: (connection: Connection) => Promise<unknown[]>): this {
    this.#pending++;
    this.#calls.add({
      target: this,
      callback,
      isOfStatement: true,
      work: async (session) => {
        try {
          return await (session as FileSession).use(work);
        } catch (thrown) {
          const error = asSqlite3Error(thrown) as Sqlite3Error;
          const { retryErrors } = this;
          const isFatal = retryErrors.length > 0 && !retryErrors.includes(error.errno);
          if (isFatal && !this.#isFinished) [this.#state, this.#isFinished] = ['failed', true];
          throw error;
        } finally {
          this.#pending--;
        }
      },
    });
    return this;
  }
}
