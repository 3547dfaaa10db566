/** Opens the databases of the cluster by file name. The first call reads the environment and starts the thread's worker. */
import { closeSync, openSync, type Stats, statSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { clearInterval, setInterval } from 'node:timers';
import { allVariables, processMemory } from '../../runtime/servers/system.ts';
import { QuorliteError } from '../../util/error.ts';
import type { ClusterFile } from '../cluster-file.ts';
import { LocalFiles } from '../local-files.ts';
import { DatabaseNames, type Environment, realPath } from '../names.ts';
import { configuresMember, currentProgram, withInherited } from '../program.ts';
import { type Task, waitFor } from '../task.ts';
import { Link } from './link.ts';
import { PageCache } from './page-cache.ts';
import type { Settings } from './protocol.ts';
import { readSettings } from './settings.ts';
import { ThreadFile } from './thread-file.ts';

/** A thread's page cache grows to this share of the machine's memory, within these bounds. */
const CACHE = { share: 1 / 16, least: 32 * 1024 * 1024, most: 512 * 1024 * 1024 } as const;
/** How often idle files give up their old snapshots. */
const RELEASE_MS = 1000;

export interface OpenFileOptions {
  /** Whether a missing database is created. */
  readonly create: boolean;
  readonly readOnly: boolean;
}

class ThreadFiles {
  readonly local: LocalFiles;
  readonly #names: DatabaseNames;
  readonly #settings: Settings;
  readonly #cache = new PageCache(
    Math.min(Math.max(CACHE.share * processMemory(), CACHE.least), CACHE.most),
  );
  readonly #files = new Map<string, ThreadFile>();
  #link: Link | null = null;
  /** Runs only while files are open, so that the cache of a reloaded module can be collected. */
  #timer: NodeJS.Timeout | undefined;

  constructor() {
    const program = currentProgram();
    const directory = program?.directory ?? process.cwd();
    const env = readEnvironment(directory);
    this.#names = new DatabaseNames(env);
    this.local = new LocalFiles(env, this.#names.root);
    this.#settings = readSettings(env, this.#names.root, directory);
    if (program !== undefined) program.directory = directory;
  }

  /** Replaces a worker that has stopped. Its files stay unusable. */
  #connect(): Link {
    if (this.#link?.failure === null) return this.#link;
    this.#files.clear();
    this.#link = Link.shared(this.#settings);
    return this.#link;
  }

  *open(path: string, create: boolean, isReadOnly: boolean): Task<ClusterFile> {
    const name = this.#names.nameOf(path);
    const link = this.#connect();
    const known = this.#share(name);
    if (known !== null) return known;
    const file = new ThreadFile(link, this.#cache, name);
    yield* file.open({ name, path, create, isReadOnly });
    // Another call may have opened it meanwhile.
    const other = this.#share(name);
    if (other === null) this.#files.set(name, file);
    else file.close();
    this.#timer ??= setInterval(() => this.#releaseOldPages(), RELEASE_MS).unref();
    return other ?? file;
  }

  #share(name: string): ThreadFile | null {
    const file = this.#files.get(name);
    if (file === undefined || file.users === 0) return null;
    file.users++;
    return file;
  }

  join(): void {
    this.#connect().notify({ op: 'join' });
  }

  exists(path: string): Task<boolean> {
    const name = this.#names.nameOf(path);
    return waitFor(this.#connect().call({ op: 'exists', name }, (exists: boolean) => exists));
  }

  #releaseOldPages(): void {
    for (const [name, file] of this.#files) {
      if (file.users === 0) this.#files.delete(name);
      else file.releaseOldPages();
    }
    if (this.#files.size > 0) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
  }
}

/** Makes the paths in the settings absolute. Throws `CONFIG_INVALID`. */
function readEnvironment(directory: string): Environment {
  const env = withInherited(allVariables());
  if (env === null) {
    throw new QuorliteError(
      'CONFIG_INVALID',
      'this process was started without the QUORLITE_ variables of its parent',
      { hint: 'add them to its env option; they are not passed on if they may hold credentials' },
    );
  }
  const { QUORLITE_ROOT: root, QUORLITE_CONFIG: config } = env;
  return {
    ...env,
    QUORLITE_ROOT: resolve(directory, root ?? ''),
    ...(config && { QUORLITE_CONFIG: resolve(directory, config) }),
  };
}

let files: ThreadFiles | undefined;

/**
 * Starts a member of a cluster in the background. Otherwise an instance that opens its database at the first request would
 * not vote until then. A failure is reported when a database is opened.
 */
export function joinCluster(): void {
  if (configuresMember(withInherited(allVariables()) ?? {})) (files ??= new ThreadFiles()).join();
}

/**
 * Opens the database of a file name, after importing the local file if the cluster lacks it. Throws `NOT_FOUND` where
 * SQLite could not open the file, and an error with `sqliteErrno` 26 if the file is not a database.
 */
export function* openClusterFile(path: string, options: OpenFileOptions): Task<ClusterFile> {
  const real = realPath(path);
  const found = statOf(real);
  if (found?.isDirectory()) throw new QuorliteError('NOT_FOUND', `${path} is a directory`);
  if (!statOf(dirname(real))?.isDirectory())
    throw new QuorliteError('NOT_FOUND', `the directory of ${path} does not exist`);
  // An empty file is an empty database, which needs no permission to be created.
  const create = found !== null || (options.create && !options.readOnly);
  const file = yield* (files ??= new ThreadFiles()).open(real, create, options.readOnly);
  if (found === null && !options.readOnly) createPlaceholder(real);
  return file;
}

/** Whether `QUORLITE_LOCAL_FILES` matches a real path. It starts no worker. Throws `CONFIG_INVALID`. */
export function isLocalFile(path: string): boolean {
  return (files ??= new ThreadFiles()).local.has(path);
}

/** Whether the file's database can be opened without creating one: the cluster has it, or a local file has data. */
export function* databaseExists(path: string): Task<boolean> {
  const real = realPath(path);
  const found = statOf(real);
  if (found?.isFile() && found.size > 0) return true;
  if (isLocalFile(real)) return false;
  return yield* (files ??= new ThreadFiles()).exists(real);
}

/** Throws `NOT_FOUND` if it is unknown whether the file exists, as without a permission. */
function statOf(path: string): Stats | null {
  try {
    // `quorlite/register` does not intercept a Buffer.
    return statSync(Buffer.from(path));
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'ENOENT' || code === 'ENOTDIR') return null;
    throw new QuorliteError('NOT_FOUND', `${path} cannot be opened: ${code}`);
  }
}

/** For programs that test whether their file exists. */
function createPlaceholder(path: string): void {
  try {
    closeSync(openSync(path, 'wx', 0o644));
  } catch {
    // The disk may be read-only, which the database is not.
  }
}
