/** `quorlite file release`: updates mirrors from the cluster, and makes them ordinary files. */
import { accessSync, constants } from 'node:fs';
import { withoutHooks } from '../../../features/drop-in/file-calls/state.ts';
import { endAbandonedEdit, hasEditCopies } from '../../../features/drop-in/mirror/edit-copies.ts';
import { copyKeys } from '../../../features/drop-in/mirror/encrypted-copy.ts';
import { notMirrored, releaseMirror } from '../../../features/drop-in/mirror/release.ts';
import { Sidecar } from '../../../features/drop-in/mirror/sidecar.ts';
import { inspect, isSqliteFile, placeOf } from '../../../features/drop-in/mirror/stamp.ts';
import { runAsync } from '../../../features/drop-in/task.ts';
import { filesWith, type ThreadFiles } from '../../../features/drop-in/thread/files.ts';
import { readConfig } from '../../../features/drop-in/thread/worker/environment.ts';
import { hasCode } from '../../../features/drop-in/thread/worker/retry.ts';
import { keysOf } from '../../../runtime/servers/credentials.ts';
import { amendError, asQuorliteError, badRequest, QuorliteError } from '../../../util/error.ts';
import { requirePermission } from '../../../util/permissions.ts';
import type { Invocation } from '../command.ts';
import { filesInCluster, filesOnDisk, runOnAll } from './directory.ts';

const CLUSTER_WAIT_MS = 5000;
const LOCK_WAIT_MS = 30_000;

interface Released {
  readonly path: string;
  readonly released: boolean;
  readonly index: number | null;
  readonly isCurrent: boolean;
}

export class Release {
  readonly #invocation: Invocation;
  readonly #files: ThreadFiles;
  readonly #isOffline: boolean;
  #reaching: Promise<unknown> | undefined;

  constructor(invocation: Invocation) {
    const { env, flags } = invocation;
    const timeout = env['QUORLITE_TIMEOUT_MS'] || `${CLUSTER_WAIT_MS}`;
    this.#invocation = invocation;
    this.#files = filesWith({ ...env, QUORLITE_TIMEOUT_MS: timeout }, true);
    this.#isOffline = flags.on('offline');
  }

  async file(path: string): Promise<void> {
    const { output } = this.#invocation;
    const result = await this.#release(path);
    output.result(result, () =>
      output.line(
        result.released
          ? `${path} is now an ordinary SQLite file, with the data of log index ${result.index}`
          : `${path} is an ordinary SQLite file already`,
      ),
    );
  }

  async directory(directory: string): Promise<number> {
    const { output } = this.#invocation;
    if (this.#isOffline)
      output.note('files that only the cluster has are not downloaded: --offline is set', 'warn');
    else await this.#expectCluster();
    const remote = this.#isOffline ? [] : await filesInCluster(this.#files, directory);
    const paths = [...filesOnDisk(this.#files, directory, output), ...remote];
    const label = ({ released }: Released): string => (released ? 'released' : 'already ordinary');
    return runOnAll({ directory, paths, run: (path) => this.#release(path), label }, output);
  }

  /** Asks only once, so that the files of a directory do not each wait. */
  async #expectCluster(): Promise<void> {
    if (!this.#files.mayHaveDatabases) throw notFound('there is no cluster or data directory here');
    await (this.#reaching ??= runAsync(this.#files.request({ op: 'reach' })).catch((error) => {
      throw notUpdated(error);
    }));
  }

  /** Null if the file is now current, and otherwise why it keeps its data. A mirror keeps it only if it is a backup, or with `--offline`. */
  async #catchUp(path: string, isMirror: boolean): Promise<string | null> {
    if (new Sidecar(path).isCopy) return 'it was copied here, so it may be a backup';
    if (this.#isOffline) return '--offline is set';
    await this.#expectCluster();
    try {
      const reading = this.#files.request({ op: 'read', path, holds: false, decrypts: true });
      if (await runAsync(reading)) return null;
    } catch (error) {
      // An ordinary file disagrees with the database after an earlier release, and is not changed.
      if (!isMirror && hasCode(error, 'CONFIG_INVALID')) return error.message;
      throw notUpdated(error);
    }
    const problem = 'this cluster does not have its database';
    if (isMirror) throw notFound(problem);
    return problem;
  }

  /** Throws if that database is not mirrored. */
  async #hasDatabase(path: string): Promise<boolean> {
    const { file, database, exists } = await runAsync(this.#files.request({ op: 'status', path }));
    if (file === 'untouched') throw notMirrored(path, database);
    return exists;
  }

  async #release(path: string): Promise<Released> {
    const { output, env } = this.#invocation;
    const sidecar = new Sidecar(path);
    await endAbandonedEdit(sidecar);
    if (hasEditCopies(sidecar))
      throw new QuorliteError('LOCK_HELD', `${path} is being edited, and was not released`);
    const found = inspect(path);
    if (found.kind === 'ordinary') expectDatabase(path);
    // Only a stamp shows, without the setting, whether the file has a database.
    if (found.stamp === undefined) this.#files.expectDeclarations(path);
    const isMarker = found.kind === 'marker';
    // A copy elsewhere is a backup, which must keep its data.
    const isOwn = found.stamp?.place === placeOf(path) && (isMarker || sidecar.exists);
    // An ordinary file may be an image's template, which the database has replaced.
    const isUnstamped = found.stamp === undefined && this.#files.declared.declares(path);
    const isLive = isOwn || isUnstamped;
    const problem = isLive ? await this.#catchUp(path, isOwn) : null;
    const hasDatabase = isUnstamped && !this.#isOffline && (await this.#hasDatabase(path));
    const keys = isMarker && found.isEncrypted ? copyKeys(keysOf(readConfig(env))) : [];
    const index = await releaseMirror(path, LOCK_WAIT_MS, keys);
    if ((index !== null || hasDatabase) && problem !== null)
      output.note(
        `${path} may lack the latest writes, because it could not be updated: ${problem}`,
        'warn',
      );
    return { path, released: index !== null, index, isCurrent: isLive && problem === null };
  }
}

function expectDatabase(path: string): void {
  requirePermission('read', path);
  // A mirror that cannot be read looks ordinary.
  withoutHooks(() => accessSync(path, constants.R_OK));
  if (!isSqliteFile(path)) throw badRequest(`${path} is not a SQLite file`, 'nothing was changed');
}

function notFound(message: string): QuorliteError {
  const hint = "use the application's working directory and QUORLITE_ variables";
  return notUpdated(new QuorliteError('NOT_FOUND', message, { hint }));
}

function notUpdated(thrown: unknown): QuorliteError {
  const error = asQuorliteError(thrown);
  const remedy =
    error.code === 'FORBIDDEN' ? "set QUORLITE_TOKEN to the application's token" : error.hint;
  return amendError(error, {
    outcome: 'not-applied',
    message: `the file was not released, because it could not be updated: ${error.message}`,
    hint: `${remedy ?? 'correct that'}, or pass --offline to release the file without the latest writes`,
  });
}
