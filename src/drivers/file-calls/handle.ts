/** Gives an intercepted call the effect that it has on a SQLite file, or makes it fail. */
import { constants, copyFileSync, existsSync, mkdirSync, truncateSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { removeEntry } from '../../runtime/servers/directory-entries.ts';
import { QuorliteError } from '../../util/error.ts';
import { asFailure, isClusterError } from '../errors.ts';
import { hasDatabaseExtension, SIDECAR_SUFFIX } from '../mirror/file-names.ts';
import { clearStamp, editHeader, glance, inspect, isMirrorHeader } from '../mirror/stamp.ts';
import { realPath } from '../names.ts';
import { warnOnce } from '../register/warnings.ts';
import { runAsync, runBlocking, type Task, waitFor } from '../task.ts';
import { filesForCalls, isExiting } from '../thread/files.ts';
import type { PathResults } from '../thread/protocol.ts';
import {
  databasesIn,
  entryPath,
  isSidecarIn,
  type Suspect,
  suspect,
  suspectIn,
} from './lookups.ts';
import { Overwrite } from './overwrites.ts';
import { ownFiles } from './own-files.ts';
import {
  type FileCall,
  type FileCalls,
  fs,
  hookState,
  type Kind,
  pathIn,
  withoutHooks,
} from './state.ts';

type Handler = (call: FileCall) => Task<unknown>;

/** The system's nearest equivalents of the cluster's errors. */
const SYSTEM_CODES: { readonly [code: string]: string } = {
  LOCK_HELD: 'EBUSY',
  FORBIDDEN: 'EACCES',
  UNAUTHENTICATED: 'EACCES',
  NOT_SUPPORTED: 'EPERM',
};
const READS: readonly Kind[] = ['exists', 'stat', 'read', 'list'];

/** Each step of an asynchronous call runs outside the hooks too. */
function* handle(call: FileCall): Task<unknown> {
  const task = HANDLERS[call.kind](call);
  try {
    for (let step = withoutHooks(() => task.next()); ; ) {
      if (step.done) return step.value;
      let resume: () => typeof step;
      try {
        const value: unknown = yield step.value;
        resume = () => task.next(value);
      } catch (error) {
        resume = () => task.throw(error);
      }
      step = withoutHooks(resume);
    }
  } catch (error) {
    if (!isClusterError(error)) throw error;
    if (call.kind === 'exists' || call.kind === 'stat') throw asFailure(error);
    const failure = systemError(error, call);
    // Many programs ignore the failure of a delete.
    if (!READS.includes(call.kind) && !error.message.startsWith('ENOENT'))
      warnOnce(failure.message);
    // A cleanup at exit may come after the cluster has stopped, and nothing could handle its error.
    if (call.kind === 'remove' && isExiting()) return yield call.run();
    throw failure;
  }
}

export const FILE_CALLS: FileCalls = { handle, runBlocking, runAsync };

function systemError(cause: QuorliteError, { name, args }: FileCall): Error {
  const [, own, rest] = /^(?:(E[A-Z]+): )?(.*)/s.exec(cause.message)!;
  const code = own ?? SYSTEM_CODES[cause.code] ?? 'EIO';
  const syscall = name.replace(/Sync$/, '');
  const path = pathIn(args[0]) ?? undefined;
  const state = cause.outcome === 'not-applied' ? 'was not changed' : 'may have been changed';
  const hint = cause.hint ? ` (${cause.hint})` : '';
  const outcome = rest!.endsWith('was changed') ? '' : `; the database ${state}`;
  const message = `${code}: ${syscall} failed: ${rest}${outcome}${hint}`;
  return Object.assign(new Error(message, { cause }), { code, syscall, path });
}

function* run<T>(call: FileCall, args?: readonly unknown[]): Task<T> {
  return (yield call.run(args)) as T;
}

function withPath({ args }: FileCall, path: string): unknown[] {
  return [path, ...args.slice(1)];
}

/** Creates the file if only the cluster has its database, and removes it if that was deleted. */
function* locate(file: Suspect | null): Task<void> {
  if (file === null || file.files.isOpen(file.path)) return;
  const { kind } = glance(file.path);
  if (kind === 'ordinary' || kind === 'empty') return;
  yield* file.files.request({ op: 'exists', path: file.path }, kind === 'missing');
}

function* update(file: Suspect | null, holds: boolean): Task<PathResults['read']> {
  if (file === null) return null;
  const isMissing = glance(file.path).kind === 'missing';
  return yield* file.files.request({ op: 'read', path: file.path, holds }, isMissing);
}

function* exists(call: FileCall): Task<unknown> {
  yield* locate(suspectIn(call.args[0]));
  return yield* run(call);
}

function* stat(call: FileCall): Task<unknown> {
  const file = suspectIn(call.args[0]);
  const temporary = file && Overwrite.temporaryOf(file.path);
  if (temporary) return yield* run(call, withPath(call, temporary));
  const mirror = yield* update(file, false);
  const stats = yield* run<{ size?: number | bigint; isFile?: unknown } | undefined>(call);
  // The mirror of an empty database has a page, because another SQLite could write to an empty file.
  if (mirror?.pageCount === 0 && stats?.isFile)
    stats.size = typeof stats.size === 'bigint' ? 0n : 0;
  return stats;
}

/** Runs `work` while the mirror is current and does not change. It learns whether the database is empty. */
function* reading<T>(file: Suspect | null, work: (isEmpty: boolean) => Task<T>): Task<T> {
  if (file !== null) yield* Overwrite.finishOpen(file.path);
  const mirror = yield* update(file, true);
  try {
    return yield* work(mirror?.pageCount === 0);
  } finally {
    if (mirror?.hold) removeEntry(mirror.hold);
  }
}

function read(call: FileCall): Task<unknown> {
  return reading(suspectIn(call.args[0]), function* (isEmpty) {
    const content = yield* run<string | Uint8Array | ArrayBuffer>(call);
    if (isEmpty) return content.slice(0, 0);
    const bytes = content instanceof ArrayBuffer ? new Uint8Array(content) : content;
    if (typeof bytes !== 'string' && isMirrorHeader(bytes)) clearStamp(bytes);
    return content;
  });
}

type Access = 'read' | 'create' | 'replace' | 'edit';

function accessOf(flags: unknown): Access {
  if (typeof flags !== 'number') {
    if (typeof flags !== 'string' || /^(?:r|rs|sr)$/.test(flags)) return 'read';
    return flags.includes('x') ? 'create' : flags.includes('w') ? 'replace' : 'edit';
  }
  if (flags & constants.O_EXCL) return 'create';
  if (flags & constants.O_TRUNC) return 'replace';
  return flags & (constants.O_WRONLY | constants.O_RDWR | constants.O_CREAT) ? 'edit' : 'read';
}

function* open(call: FileCall): Task<unknown> {
  const file = suspectIn(call.args[0]);
  const access = accessOf(call.args[1]);
  if (file === null) return yield* run(call);
  if (access === 'replace') {
    const overwrite = yield* Overwrite.begin(file);
    if (overwrite === null) return yield* run(call);
    const opened = yield* run(call, [overwrite.temporary, 'w+', ...call.args.slice(2)]);
    overwrite.keepOpen();
    return afterClose(opened, () => overwrite.finish());
  }
  if (access === 'create') return yield* create(file, call);
  yield* Overwrite.finishOpen(file.path);
  const mirror = yield* update(file, true);
  if (mirror === null) return yield* access === 'edit' ? create(file, call) : run(call);
  const release = (): void => void (mirror.hold && removeEntry(mirror.hold));
  try {
    // Programs open a file for writing only to create or sync it. An actual write fails.
    return afterClose(yield* run(call, [call.args[0], 'r']), () => lifted(release));
  } catch (error) {
    release();
    throw error;
  }
}

// biome-ignore lint/correctness/useYield: it is a task that never waits.
function* lifted(work: () => void): Task<void> {
  work();
}

/** For a call that creates the file if it is missing, and otherwise leaves it as it is. */
function* create(file: Suspect, call: FileCall): Task<unknown> {
  yield* locate(file);
  if (!existsSync(file.path)) ownFiles.add(file.path);
  return yield* run(call);
}

function afterClose(opened: unknown, work: () => Task<void>): unknown {
  if (typeof opened === 'number') {
    hookState()!.onClose.set(opened, work);
    return opened;
  }
  const handle = opened as { close(): Promise<void> };
  const close = handle.close.bind(handle);
  const done = { block: () => {}, promise: close };
  const call: FileCall = { kind: 'close', name: 'close', args: [work], run: () => done };
  handle.close = () => runAsync(FILE_CALLS.handle(call)) as Promise<void>;
  return handle;
}

/** Its argument is a descriptor, or what follows the closing of a `FileHandle`. */
function* close(call: FileCall): Task<void> {
  const { onClose } = hookState()!;
  const [given] = call.args;
  const work =
    typeof given === 'function' ? (given as () => Task<void>) : onClose.get(given as number)!;
  onClose.delete(given as number);
  yield* run(call);
  yield* work();
}

function cannotEdit(path: string, how: string): QuorliteError {
  return new QuorliteError('NOT_SUPPORTED', `${path} is a mirror, which cannot be ${how}`, {
    hint: 'copy, rename or write a whole file instead, or name it in QUORLITE_LOCAL_FILES',
  });
}

function* write(call: FileCall): Task<unknown> {
  const file = suspectIn(call.args[0]);
  const { flag, append, createNew } = (call.args[2] ?? {}) as { [option: string]: unknown };
  const access = accessOf(
    flag ?? (createNew ? 'wx' : append || call.kind === 'append' ? 'a' : 'w'),
  );
  if (file === null) return yield* run(call);
  if (access === 'replace') {
    const overwrite = yield* Overwrite.begin(file);
    if (overwrite === null) return yield* run(call);
    return yield* overwrite.complete(run(call, withPath(call, overwrite.temporary)));
  }
  yield* locate(file);
  if (access !== 'edit' || glance(file.path).stamp === undefined) return yield* create(file, call);
  if ((call.args[1] as { length?: number } | null)?.length === 0) return undefined;
  throw cannotEdit(file.path, 'edited in place');
}

function* openToWrite(call: FileCall): Task<unknown> {
  const file = suspectIn(call.args[0]);
  yield* locate(file);
  if (file === null || glance(file.path).stamp === undefined) return yield* run(call);
  throw cannotEdit(file.path, `opened for writing with ${call.name}`);
}

function* truncate(call: FileCall): Task<unknown> {
  const file = suspectIn(call.args[0]);
  yield* locate(file);
  if (file === null || glance(file.path).stamp === undefined) return yield* run(call);
  if (call.args[1]) throw cannotEdit(file.path, 'edited in place');
  const overwrite = yield* Overwrite.begin(file);
  if (overwrite === null) return yield* run(call);
  return yield* overwrite.complete(lifted(() => fs.writeFileSync(overwrite.temporary, '')));
}

function* link(call: FileCall): Task<unknown> {
  const [from, to] = [suspectIn(call.args[0]), suspectIn(call.args[1])];
  yield* locate(from);
  yield* locate(to);
  if (from === null || glance(from.path).stamp === undefined) return yield* run(call);
  throw cannotEdit(from.path, 'given a hard link');
}

/** `write` copies to the path that it is given. */
function* copyFile(
  [source, target]: readonly unknown[],
  isExclusive: boolean,
  write: (target: unknown) => Task<unknown>,
): Task<unknown> {
  const [from, to] = [suspectIn(source), suspectIn(target)];
  if (from !== null && from.path === to?.path) return yield* write(target);
  if (isExclusive) yield* locate(to);
  const overwrite = isExclusive ? null : yield* Overwrite.begin(to);
  const destination = overwrite?.temporary ?? target;
  const copying = reading(from, function* (isEmpty) {
    const result = yield* write(destination);
    const path = pathIn(destination);
    if (from === null || path === null || inspect(path).kind !== 'mirror') return result;
    if (isEmpty) truncateSync(path);
    else editHeader(path, clearStamp);
    return result;
  });
  return yield* overwrite === null ? copying : overwrite.complete(copying);
}

function copy(call: FileCall): Task<unknown> {
  const [source, , mode = 0] = call.args;
  const isExclusive = (Number(mode) & constants.COPYFILE_EXCL) !== 0;
  return copyFile(call.args, isExclusive, (target) =>
    run(call, [source, target, ...call.args.slice(2)]),
  );
}

interface TreeOptions {
  readonly force?: boolean;
  readonly errorOnExist?: boolean;
  filter?(from: string, to: string): boolean | Promise<boolean>;
}

/** The original copies everything else. */
function* copyTree(call: FileCall): Task<void> {
  const [source, target, given] = call.args;
  const { filter, force = true, errorOnExist = false } = (given ?? {}) as TreeOptions;
  const directory = realPath(resolve(pathIn(source)!));
  if (filesForCalls() === null) return yield* run(call);
  if (existsSync(`${directory}/.`)) yield* databasesIn(directory, true);
  else yield* locate(suspect(directory));
  const pairs: [from: string, to: string][] = [];
  const divert = (from: string, to: string): boolean => {
    if (from.endsWith(SIDECAR_SUFFIX) && existsSync(from.slice(0, -SIDECAR_SUFFIX.length)))
      return false;
    const isFile = fs.lstatSync(from, { throwIfNoEntry: false })?.isFile();
    const mayBe = (path: string): boolean =>
      (hasDatabaseExtension(path) || existsSync(path + SIDECAR_SUFFIX)) && suspectIn(path) !== null;
    if (!isFile || !(mayBe(from) || mayBe(to))) return true;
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
    const mode = force ? 0 : constants.COPYFILE_EXCL;
    yield* copyFile([from, to], !force, (path) =>
      waitFor({
        block: () => copyFileSync(from, path as string, mode),
        promise: () => withoutHooks(() => fs.promises.copyFile(from, path as string, mode)),
      }),
    );
  }
}

/** Renames a file or a directory, if that concerns a database. Otherwise it returns false. */
export function* moveDatabases(source: string, target: string): Task<boolean> {
  const [from, to] = [entryPath(source), entryPath(target)];
  if (from === to) return false;
  if (fs.lstatSync(Buffer.from(from), { throwIfNoEntry: false })?.isDirectory()) {
    const { files } = yield* databasesIn(from, true);
    if (files.length === 0) return false;
    return yield* filesForCalls()!.request({ op: 'move', from, to, files });
  }
  ownFiles.rename(from, to);
  const file = suspect(from) ?? suspect(to);
  if (file === null) return false;
  for (const path of [from, to]) yield* Overwrite.finishOpen(path);
  return yield* file.files.request({ op: 'move', from, to, files: null });
}

function* rename(call: FileCall): Task<unknown> {
  const [from, to] = [pathIn(call.args[0])!, pathIn(call.args[1])];
  if (to !== null && (yield* moveDatabases(from, to))) return undefined;
  yield* run(call);
  return removeOrphanedSidecar(from);
}

function* remove(call: FileCall): Task<unknown> {
  const path = entryPath(pathIn(call.args[0])!);
  const isRecursive = (call.args[1] as { recursive?: boolean } | undefined)?.recursive === true;
  const stats = fs.lstatSync(Buffer.from(path), { throwIfNoEntry: false });
  const file = call.name.startsWith('rmdir') ? null : suspect(path);
  if (file !== null) {
    yield* Overwrite.finishOpen(path);
    if ((yield* file.files.request({ op: 'remove', paths: [path] })).length > 0) return undefined;
  }
  const isLast = isExiting() && filesForCalls()?.hasDataDirectoryIn(path);
  if (isRecursive && stats?.isDirectory() !== false && !isLast) {
    const { files } = yield* databasesIn(path, true);
    if (files.length > 0) yield* filesForCalls()!.request({ op: 'remove', paths: files });
  }
  yield* run(call);
  return removeOrphanedSidecar(path);
}

/** Otherwise the directory could not be removed. */
function removeOrphanedSidecar(path: string): undefined {
  if (!existsSync(path)) removeEntry(path + SIDECAR_SUFFIX);
}

function* list(call: FileCall): Task<unknown> {
  const isRecursive = (call.args[1] as { recursive?: boolean } | undefined)?.recursive === true;
  yield* databasesIn(realPath(resolve(pathIn(call.args[0])!)), isRecursive);
  const entries = yield* run(call);
  return Array.isArray(entries) ? withoutSidecars(entries) : entries;
}

type Entry = string | Buffer | { name: string | Buffer; parentPath?: string; path?: string };

/** A program may take every entry for a database of its own. */
function withoutSidecars(entries: readonly Entry[]): readonly Entry[] {
  const paths = entries.map((entry) =>
    typeof entry === 'string' || ArrayBuffer.isView(entry)
      ? `${entry}`
      : join(`${entry.parentPath ?? ''}`, `${entry.name}`),
  );
  if (!paths.some((path) => path.endsWith(SIDECAR_SUFFIX))) return entries;
  const all = new Set(paths);
  return entries.filter(
    (_, at) => !isSidecarIn(all, paths[at]!) && !isSidecarIn(all, dirname(paths[at]!)),
  );
}

const HANDLERS: { readonly [kind in Kind]: Handler } = {
  exists,
  stat,
  read,
  open,
  close,
  write,
  append: write,
  truncate,
  copy,
  copyTree,
  rename,
  link,
  remove,
  list,
  openToWrite,
};
