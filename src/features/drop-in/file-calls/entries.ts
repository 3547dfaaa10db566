/** The calls that list, copy, rename or remove files and whole directories. */

import { randomUUID } from 'node:crypto';
import {
  constants,
  copyFileSync,
  type Dir,
  type Dirent,
  existsSync,
  mkdirSync,
  readdirSync,
  statSync,
  utimesSync,
} from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { removeEntry } from '../../../runtime/servers/directory-entries.ts';
import { hasDatabaseExtension, SIDECAR_SUFFIX } from '../mirror/file-names.ts';
import { Sidecar } from '../mirror/sidecar.ts';
import { isSqliteFile } from '../mirror/stamp.ts';
import { realPath } from '../real-path.ts';
import { type Task, waitFor } from '../task.ts';
import { filesForCalls } from '../thread/files.ts';
import { copyFile, locate, run } from './contents.ts';
import { withDescriptors } from './descriptors.ts';
import { databasesIn, isSidecar } from './directories.ts';
import {
  endsAsDirectory,
  entryPath,
  isJournalOfMirror,
  kindOf,
  suspect,
  suspectIn,
  targetPath,
} from './lookups.ts';
import { expectEmptyJournal, Overwrite } from './overwrites.ts';
import { ownFiles } from './own-files.ts';
import { declaredForCalls, mayBeDatabase } from './prefilter.ts';
import { expectOverwritable } from './protection.ts';
import { remoteEntries } from './remote-files.ts';
import {
  type FileCall,
  fs,
  hookState,
  isPackage,
  isRecursive,
  pathIn,
  withoutHooks,
} from './state.ts';

type Filter = (entry: Dirent) => boolean;

interface TreeOptions {
  readonly force?: boolean;
  readonly errorOnExist?: boolean;
  readonly dereference?: boolean;
  readonly preserveTimestamps?: boolean;
  readonly mode?: number;
  filter?(from: string, to: string): boolean | Promise<boolean>;
}

function mayBeDirectory(path: string): boolean {
  return /^(?:directory|missing)$/.test(kindOf(path));
}

/** The original copies everything else. */
export function* copyTree(call: FileCall): Task<void> {
  const [source, target, given] = call.args;
  const options = (given ?? {}) as TreeOptions;
  const { filter, force = true, errorOnExist = false } = options;
  const path = targetPath(source);
  if (path === null) return yield* run(call);
  yield* locate(suspectIn(source));
  if (mayBeDirectory(path)) yield* databasesIn(path, 'all');
  const destination = force && filter === undefined ? targetPath(target) : null;
  if (destination !== null)
    yield* expectNoProtectedDatabase(destination, (file) =>
      existsSync(join(path, relative(destination, file))),
    );
  const pairs: [from: string, to: string][] = [];
  const isDatabase = (file: string): boolean =>
    mayBeDatabase(hookState()!, file) && suspectIn(file) !== null;
  const divert = (from: string, to: string): boolean => {
    if (isSidecar(from)) return false;
    if (!force && existsSync(to)) return true;
    expectOverwritable(to);
    if (isJournalOfMirror(resolve(to))) expectEmptyJournal(from, to);
    if (!isDatabase(from) && !isDatabase(to)) return true;
    if (kindOf(options.dereference ? realPath(from) : from) !== 'file') return true;
    pairs.push([from, to]);
    return false;
  };
  const both = (from: string, to: string): boolean | Promise<boolean> => {
    const decide = (isWanted: boolean): boolean => isWanted && withoutHooks(() => divert(from, to));
    const isWanted = filter?.(from, to) ?? filter === undefined;
    return isWanted instanceof Promise ? isWanted.then(decide) : decide(isWanted);
  };
  yield* run(call, [source, target, { ...(given as object), filter: both }]);
  for (const [from, to] of pairs) {
    mkdirSync(dirname(to), { recursive: true });
    if (!force) yield* locate(suspectIn(to));
    if (!force && !errorOnExist && existsSync(to)) continue;
    const mode = (options.mode ?? 0) | (force ? 0 : constants.COPYFILE_EXCL);
    yield* copyFile([from, to], (mode & constants.COPYFILE_EXCL) !== 0, (path) =>
      waitFor({
        block: () => copyFileSync(from, path as string, mode),
        promise: () => withoutHooks(() => fs.promises.copyFile(from, path as string, mode)),
      }),
    );
    if (!options.preserveTimestamps) continue;
    const { atime, mtime } = statSync(from);
    utimesSync(to, atime, mtime);
  }
}

/** Lets the worker refuse for the protected databases below a directory, before anything is downloaded or copied. */
function* expectNoProtectedDatabase(
  directory: string,
  isAffected: (path: string) => boolean = () => true,
): Task<void> {
  const declared = declaredForCalls();
  if (declared === null) return;
  for (const path of yield* databasesIn(directory, 'names'))
    if (declared.classOf(path) === 'protected' && !existsSync(path) && isAffected(path))
      yield* filesForCalls()!.request({ op: 'isMirrored', path });
}

/** Renames a file or a directory, if that concerns a database. Otherwise it returns false. */
export function* moveDatabases(source: unknown, target: unknown): Task<boolean> {
  const [from, to] = [entryPath(source), entryPath(target)];
  if (from === null || to === null || from === to) return false;
  const isTree = mayBeDirectory(from) && !(hasDatabaseExtension(from) && suspect(from) !== null);
  if (isTree) yield* expectNoProtectedDatabase(from);
  const files = isTree ? yield* databasesIn(from, 'all') : [];
  if (kindOf(from) === 'directory') {
    const mayHaveDatabases = files.length > 0 || declaredForCalls()?.mayContain(to) === true;
    // A target with databases is not empty.
    if (mayHaveDatabases || kindOf(to) === 'directory') yield* databasesIn(to, 'obstacle');
    return mayHaveDatabases && (yield* filesForCalls()!.request({ op: 'move', from, to, files }));
  }
  if (endsAsDirectory(source) || endsAsDirectory(target)) return false;
  if (isJournalOfMirror(to)) expectEmptyJournal(from, to);
  ownFiles.rename(from, to);
  const file = suspect(from) ?? suspect(to);
  if (file === null) return false;
  for (const path of [from, to]) yield* Overwrite.finishOpen(path);
  return yield* file.files.request({ op: 'move', from, to, files: null });
}

export function rename(call: FileCall): Task<void> {
  const to = entryPath(call.args[1]);
  return withDescriptors(to && entryPath(call.args[0]), to, renameEntry(call));
}

function* renameEntry(call: FileCall): Task<void> {
  if (yield* moveDatabases(call.args[0], call.args[1])) return;
  yield* run(call);
  removeOrphanedSidecar(entryPath(call.args[0]));
}

function isExiting(): boolean {
  return Reflect.get(process, '_exiting') === true;
}

export function* remove(call: FileCall): Task<void> {
  const path = entryPath(call.args[0]);
  if (path === null) return yield* run(call);
  if (call.args[1] !== undefined) yield* checkOptions(call, path);
  yield* withDescriptors(path, null, removePath(call, path));
}

/** The original must reject invalid options before a database is deleted, so it first gets a path that does not exist. */
function* checkOptions(call: FileCall, path: string): Task<void> {
  try {
    yield* run(call, [join(path, randomUUID()), ...call.args.slice(1)]);
  } catch (error) {
    if (error instanceof TypeError || error instanceof RangeError) throw error;
  }
}

function* removePath(call: FileCall, path: string): Task<void> {
  const isOnlyDirectory = call.kind === 'removeDirectory' || endsAsDirectory(call.args[0]);
  const file = isOnlyDirectory ? null : suspect(path);
  if (file !== null) {
    yield* Overwrite.finishOpen(path);
    if ((yield* file.files.request({ op: 'remove', paths: [path] })).length > 0) return;
  }
  // A single node need not delete its databases before its data directory goes.
  const isLast = isExiting() && filesForCalls()?.hasDataDirectoryIn(path);
  if (mayBeDirectory(path) && !isLast) {
    if (isRecursive(call)) {
      const paths = yield* databasesIn(path, 'names', { walksTree: true });
      if (paths.length > 0) yield* filesForCalls()!.request({ op: 'remove', paths });
      // The original lists and unlinks through the hooks, which could download the database of a copy and then delete it.
      if (paths.some(isSqliteFile)) return removeEntry(path);
    } else if (isOnlyDirectory) {
      yield* databasesIn(path, 'obstacle');
      removeLeftovers(path);
    }
  }
  yield* run(call);
  removeOrphanedSidecar(path);
}

/** Listings hide them, so the directory looks empty. */
function removeLeftovers(directory: string): void {
  let names: string[];
  try {
    names = readdirSync(directory);
  } catch {
    // The original function has its own error for that.
    return;
  }
  for (const name of names.filter((one) => one.endsWith(SIDECAR_SUFFIX))) {
    const sidecar = sidecarAt(join(directory, name));
    if (sidecar.isLeftover) sidecar.remove();
  }
}

function sidecarAt(path: string): Sidecar {
  return new Sidecar(path.slice(0, -SIDECAR_SUFFIX.length));
}

/** Otherwise the directory could not be removed. */
function removeOrphanedSidecar(path: string | null): void {
  if (path !== null && !existsSync(path)) new Sidecar(path).remove();
}

type Entry = string | Buffer | { name: string | Buffer; parentPath?: string };

/** It hides the sidecars, because a program may take every entry for a database of its own. */
export function* glob(call: FileCall): Task<unknown> {
  const [patterns, cwd] = call.args;
  for (const pattern of [patterns].flat()) {
    if (typeof pattern !== 'string') continue;
    // The directories before the first special character, and what remains.
    const [, fixed = '', rest = ''] = /^([^*?[{(!]*\/)?(.*)$/s.exec(pattern)!;
    const directory = targetPath(resolve(pathIn(cwd) ?? '.', fixed));
    if (directory !== null && !isPackage(directory))
      yield* databasesIn(directory, /\/|\*\*/.test(rest) ? 'all' : 'entries', {
        walksTree: false,
      });
  }
  const found = yield* run(call);
  if (!call.name.startsWith('scan')) return found;
  // Bun has listed the directories natively, so it may show a database that another instance has deleted.
  const isShown = (path: Entry): boolean =>
    !hasDatabaseExtension(`${path}`) || fs.existsSync(resolve(pathIn(cwd) ?? '.', `${path}`));
  // The filter must run after this call has returned, where its own calls are intercepted.
  return call.name === 'scan'
    ? filterEntries(found as object, isShown)
    : filterLazily(found as Iterable<Entry>, isShown);
}

function* filterLazily(
  entries: Iterable<Entry>,
  isShown: (entry: Entry) => boolean,
): Iterable<Entry> {
  for (const entry of entries) if (isShown(entry)) yield entry;
}

export function* list(call: FileCall): Task<unknown> {
  const directory = targetPath(call.args[0]);
  if (directory === null) return yield* run(call);
  const depth = isRecursive(call) ? 'all' : 'entries';
  const paths = yield* databasesIn(directory, depth, { isLazy: true });
  const added = remoteEntries(call, directory, paths) as Entry[];
  const entries = yield* run(call);
  const given = pathIn(call.args[0])!;
  const pathOf = (entry: Entry): string =>
    typeof entry === 'string' || ArrayBuffer.isView(entry)
      ? join(given, `${entry}`)
      : join(`${entry.parentPath ?? given}`, `${entry.name}`);
  const isHidden = (path: string): boolean =>
    isSidecar(path) && (existsSync(sidecarAt(path).file) || sidecarAt(path).isLeftover);
  const addedPaths = new Set(added.map(pathOf));
  const isShown = (entry: Entry): boolean => {
    // It may have been downloaded meanwhile.
    if (addedPaths.size > 0 && addedPaths.has(pathOf(entry))) return false;
    const path =
      `${(entry as { name?: string }).name ?? entry}`.includes(SIDECAR_SUFFIX) || isRecursive(call)
        ? pathOf(entry)
        : null;
    return path === null || !(isHidden(path) || (isRecursive(call) && isHidden(dirname(path))));
  };
  if (!Array.isArray(entries))
    return filterEntries(
      entries as object,
      (entry: Entry) => withoutHooks(() => isShown(entry)),
      added,
    );
  if (added.length === 0) return entries.filter(isShown);
  // Node.js sorts the entries.
  const byPath = new Map(
    [...entries.filter(isShown), ...added].map((entry) => [pathOf(entry), entry]),
  );
  return [...byPath.keys()].sort().map((path) => byPath.get(path));
}

/** Hides and adds entries while a directory is read. `entries` is the result of `opendir`, or of Deno's `readDir` or `readDirSync`. */
function filterEntries(entries: object, isShown: Filter, more: readonly unknown[] = []): object {
  const added = more.toReversed() as Dirent[];
  if ('readSync' in entries) return filterDir(entries as Dir, isShown, added);
  if (Symbol.asyncIterator in entries)
    return filterAsync(entries as AsyncIterable<Dirent>, isShown, added);
  // Deno's own `Dir` needs the iterator of an array.
  return [...(entries as Iterable<Dirent>)].filter(isShown).concat(added).values();
}

function filterDir(dir: Dir, filter: Filter, added: Dirent[]): Dir {
  // A runtime's methods may call each other, so an added entry can come back.
  const own = new Set(added);
  const isShown: Filter = (entry) => own.has(entry) || filter(entry);
  const read = dir.read.bind(dir);
  const readSync = dir.readSync.bind(dir);
  const iterate = dir[Symbol.asyncIterator].bind(dir);
  const entries = (): AsyncIterable<Dirent> =>
    filterAsync({ [Symbol.asyncIterator]: iterate }, isShown, added);
  const next = async (): Promise<Dirent | null> => {
    let entry = await read();
    while (entry && !isShown(entry)) entry = await read();
    return entry ?? added.pop() ?? null;
  };
  const nextTo = (done: Parameters<Dir['read']>[0]): void =>
    read((error, entry) =>
      entry && !isShown(entry) ? nextTo(done) : done(error, entry ?? added.pop() ?? null),
    );
  return Object.assign(dir, {
    read: (done?: Parameters<Dir['read']>[0]) => (done === undefined ? next() : nextTo(done)),
    readSync(): Dirent | null {
      let entry = readSync();
      while (entry && !isShown(entry)) entry = readSync();
      return entry ?? added.pop() ?? null;
    },
    entries,
    [Symbol.asyncIterator]: entries,
  });
}

async function* filterAsync(
  entries: AsyncIterable<Dirent>,
  isShown: Filter,
  added: Dirent[],
): AsyncIterable<Dirent> {
  for await (const entry of entries) if (isShown(entry)) yield entry;
  while (added.length > 0) yield added.pop()!;
}
