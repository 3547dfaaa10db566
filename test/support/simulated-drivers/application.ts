/** A program with one real connection of the drop-in drivers, whose clocks and random numbers come from the simulation. */
import { type ConnectionHost, DriverConnection } from '../../../src/features/drop-in/connection.ts';
import { SqliteFailure } from '../../../src/features/drop-in/engine/errors.ts';
import { defineFunction, type Scalar } from '../../../src/features/drop-in/engine/functions.ts';
import { isClusterError } from '../../../src/features/drop-in/errors.ts';
import { driversBuild, officialBuild } from '../../../src/features/drop-in/package-files.ts';
import { Violation, type WorkloadContext } from '../../../src/tools/simulator/contract.ts';
import type { Actor } from '../../../src/tools/simulator/workloads/kit/actor.ts';
import { amendError, QuorliteError } from '../../../src/util/error.ts';
import type { SqlValue } from '../../../src/wire/value.ts';
import { SimulatedFile } from './file.ts';

const OPTIONS = {
  readOnly: false,
  create: true,
  uri: false,
  foreignKeys: true,
  doubleQuotedStrings: false,
  defensive: false,
  busyTimeoutMs: 5000,
};
/** Later than the clock of any node, so that each statement has another time. */
const EPOCH_MS = Date.UTC(2100, 0);

export class Application {
  readonly file: SimulatedFile;
  readonly connection: DriverConnection;

  static async open(context: WorkloadContext, actor: Actor): Promise<Application> {
    return new Application(context, actor, await new SimulatedFile(context, actor).open());
  }

  private constructor(context: WorkloadContext, { random }: Actor, file: SimulatedFile) {
    const host: ConnectionHost = {
      wallMs: () => EPOCH_MS + Math.floor(context.nowMs()),
      monotonicMs: () => context.nowMs(),
      random(out) {
        for (let at = 0; at < out.length; at++) out[at] = random.below(256);
      },
      files: { resolve: (path) => path, open: () => null, openTemporary: () => null },
      locksReads: () => false,
      openFile() {
        throw new Error('a simulation attaches no file');
      },
    };
    const build = file.commitsPages ? driversBuild() : officialBuild();
    this.file = file;
    this.connection = new DriverConnection(build, host, { file, path: '/app.db' }, OPTIONS);
  }

  define(name: string, deterministic: boolean, scalar: Scalar): void {
    const signature = { name, argumentCount: 1, deterministic, directOnly: false, bigints: false };
    defineFunction(this.connection.local, signature, scalar);
  }

  /** Runs one statement. It rejects like the public client, so that `attempt` can judge the error. */
  async all(sql: string): Promise<SqlValue[][]> {
    try {
      const statement = (await this.connection.prepareAsync(sql)).statement!;
      try {
        await statement.startAsync([]);
        const rows: SqlValue[][] = [];
        for (let row = statement.next(false); row; row = statement.next(false)) rows.push(row);
        return rows;
      } finally {
        statement.finalize();
      }
    } catch (error) {
      throw asClientError(sql, error);
    }
  }

  /** Rolls back if `body` fails. Only the error of its COMMIT can have another outcome than `not-applied`. */
  async transact(mode: string, body: () => Promise<void>): Promise<void> {
    await this.all(`BEGIN ${mode}`);
    try {
      await body();
    } catch (error) {
      if (this.connection.reportTransaction()) await this.all('ROLLBACK');
      throw error instanceof QuorliteError ? amendError(error, { outcome: 'not-applied' }) : error;
    }
    await this.all('COMMIT');
  }
}

function asClientError(sql: string, error: unknown): unknown {
  if (!(error instanceof SqliteFailure)) return error;
  const { cause, codeName, message, outcome = 'not-applied' } = error;
  if (isClusterError(cause)) return amendError(cause, { outcome });
  if (codeName === 'SQLITE_BUSY_SNAPSHOT')
    return new QuorliteError('CONFLICT', message, { outcome });
  if (codeName === 'SQLITE_ABORT_ROLLBACK')
    return new QuorliteError('SNAPSHOT_TOO_OLD', message, { outcome });
  if (codeName.startsWith('SQLITE_CONSTRAINT'))
    return new QuorliteError('SQL_CONSTRAINT', message, { outcome });
  return new Violation(`no fault explains ${codeName} for ${sql}: ${message}`, { cause: error });
}
