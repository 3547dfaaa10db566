/** Opens a connection by SQLite's rules for file names and URIs. */
import { resolve } from 'node:path';

import type { Dialect } from '../../wasm/local/builds.ts';
import type { MainFile } from '../../wasm/local/database.ts';
import { SqliteFailure } from '../../wasm/local/errors.ts';
import type { LocalFile } from '../../wasm/local/files.ts';
import { type SharedMemory, sharedMemoryOf, splitUri } from '../../wasm/local/memory-uri.ts';
import type { OpenFlags } from '../../wasm/local/vfs.ts';
import { SQLITE } from '../../wasm/sqlite/codes.ts';
import { allVariables, variable } from '../runtime/servers/system.ts';
import type { ClusterFile } from './cluster-file.ts';
import { type ConnectionHost, DriverConnection } from './connection.ts';
import type { Connection, OpenOptions } from './contract.ts';
import { DiskDatabase } from './disk/database.ts';
import { JOURNALS } from './disk/journals.ts';
import { FileLock } from './disk/lock.ts';
import { asFailure, isClusterError } from './errors.ts';
import { FILE_CALLS } from './file-calls/handle.ts';
import { installHooks } from './file-calls/hooks.ts';
import { Overwrite } from './file-calls/overwrites.ts';
import { ownFiles } from './file-calls/own-files.ts';
import { NODE_HOST } from './host.ts';
import { inspect } from './mirror/stamp.ts';
import { realPath } from './names.ts';
import { driversBuild, officialBuild } from './package-files.ts';
import { currentProgram, inheritedSettings } from './program.ts';
import { checkSqlKey } from './sql-keys.ts';
import { runAsync, runBlocking, type Task } from './task.ts';
import { isLocalFile, joinCluster, openClusterFile } from './thread/files.ts';

export interface DriverOptions extends OpenOptions {
  /** `SQLITE_OPEN_MEMORY`. */
  readonly memory?: boolean;
  /** `shared` is `SQLITE_OPEN_SHAREDCACHE`. With `omitted`, a URI cannot select the shared cache either. */
  readonly cache?: 'shared' | 'private' | 'omitted';
  readonly dialect?: Dialect;
}

interface Target extends DriverOptions {
  readonly path: string;
  readonly shared: SharedMemory | null;
}

const INHERITED_BEGIN = currentProgram() && inheritedSettings(allVariables())?.['QUORLITE_BEGIN'];

const HOST: ConnectionHost = {
  ...NODE_HOST,
  // Every SQLite looks for a journal beside the real file.
  files: {
    ...NODE_HOST.files,
    resolve: (path) => realPath(path),
    journals: JOURNALS,
    open: openBackup,
  },
  checkSqlKey,
  locksReads: readsTransactionMode,
  openFile,
  isLocalFile,
};

const hooks = installHooks(() => FILE_CALLS, allVariables);
hooks.isDriverLoaded = true;
// Without `quorlite/register`, the program may run a node of its own with the same environment.
if (currentProgram() !== undefined) {
  hooks.asksForFiles = hooks.asksForDirectories = true;
  joinCluster();
}

export function openConnection(fileName: string, options: DriverOptions): Connection {
  return runBlocking(open(fileName, options));
}

export function openConnectionAsync(fileName: string, options: DriverOptions): Promise<Connection> {
  return runAsync(open(fileName, options));
}

function* open(fileName: string, given: DriverOptions): Task<Connection> {
  const isUri = given.uri && fileName.startsWith('file:');
  const target = isUri ? parseUri(fileName, given) : { ...given, path: fileName, shared: null };
  const { path, shared, dialect, memory, ...options } = target;
  if (memory || path === '' || path === ':memory:')
    return new DriverConnection({ ...driversBuild(), shared, dialect }, HOST, null, options);
  const main = openLocalFile(realPath(path), options);
  if (main !== null)
    return new DriverConnection({ ...driversBuild(), dialect }, HOST, main, options);
  // An invalid setting must not leave the file open.
  readsTransactionMode();
  const file = yield* openFile(path, options);
  // The replicas repeat the statements of a connection that does not commit pages.
  const build = file.commitsPages || options.readOnly ? driversBuild() : officialBuild();
  return new DriverConnection({ ...build, dialect }, HOST, { file, path: resolve(path) }, options);
}

/** The target of `VACUUM INTO`. */
function openBackup(path: string): LocalFile | null {
  const file = NODE_HOST.files.open(path);
  if (file?.size === 0) ownFiles.add(path, true);
  return file;
}

/** Null if the file belongs to the cluster. */
function openLocalFile(path: string, flags: OpenFlags): MainFile | null {
  try {
    // A backup that the program only checks must not become a database.
    const isChecked =
      flags.readOnly && ownFiles.isBackup(path) && inspect(path).kind === 'ordinary';
    if (!isChecked && !isLocalFile(path)) {
      if (!ownFiles.isBackup(path) || !FileLock.isOpen(path)) return null;
      throw new SqliteFailure(
        'SQLITE_BUSY',
        `${path} is open as a backup: close that connection first`,
      );
    }
    return { path, file: DiskDatabase.open(path, flags) };
  } catch (error) {
    throw asFailure(error);
  }
}

function* openFile(path: string, { readOnly, create }: OpenFlags): Task<ClusterFile> {
  try {
    yield* Overwrite.finishOpen(realPath(path));
    return yield* openClusterFile(path, { readOnly, create: create && !readOnly });
  } catch (cause) {
    if (!isClusterError(cause) || cause.code !== 'NOT_FOUND') throw asFailure(cause);
    throw new SqliteFailure(SQLITE.CANTOPEN, 'unable to open database file', { cause });
  }
}

/** Whether `QUORLITE_BEGIN` makes every transaction take the write lock. */
function readsTransactionMode(): boolean {
  const mode = variable('QUORLITE_BEGIN') || INHERITED_BEGIN || 'deferred';
  if (mode === 'deferred' || mode === 'immediate') return mode === 'immediate';
  throw new SqliteFailure(SQLITE.CANTOPEN, 'QUORLITE_BEGIN must be deferred or immediate');
}

function parseUri(uri: string, options: DriverOptions): Target {
  const parts = splitUri(uri);
  const { authority, parameters } = parts;
  if (authority !== '' && authority !== 'localhost')
    throw new SqliteFailure(SQLITE.ERROR, `invalid uri authority: ${authority}`);
  const path = process.platform === 'win32' ? parts.path.replace(/^\/(?=[a-z]:)/i, '') : parts.path;
  let { readOnly, create, memory = false } = options;
  let isImmutable = false;
  for (const [name, value] of parameters) {
    if (name === 'immutable') isImmutable = /^(?:[1-9]\d*|on|yes|true)$/i.test(value);
    if ((name === 'vfs' && value === 'memdb') || (name === 'mode' && value === 'memory'))
      memory = true;
    else if (name === 'mode') {
      const rank = ['ro', 'rw', 'rwc'].indexOf(value);
      if (rank < 0) throw new SqliteFailure(SQLITE.ERROR, `no such access mode: ${value}`);
      if (rank > (options.readOnly ? 0 : options.create ? 2 : 1))
        throw new SqliteFailure('SQLITE_PERM', `access mode not allowed: ${value}`);
      [readOnly, create] = [rank === 0, rank === 2];
    }
  }
  const withFlag = options.memory ? [...parameters, ['mode', 'memory'] as const] : parameters;
  const shared = sharedMemoryOf({ ...parts, parameters: withFlag }, options.cache ?? 'private');
  return { ...options, path, memory, shared, create, readOnly: readOnly || isImmutable };
}
