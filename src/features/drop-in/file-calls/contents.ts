/** The calls that read or write a single file. */

import { constants, existsSync, truncateSync } from 'node:fs';
import { removeEntry } from '../../../runtime/servers/directory-entries.ts';
import { QuorliteError } from '../../../util/error.ts';
import { hasDatabaseExtension } from '../mirror/file-names.ts';
import { clearStamp, editHeader, glance, inspect, isMirrorHeader } from '../mirror/stamp.ts';
import type { Task } from '../task.ts';
import type { PathResults, ReadPurpose } from '../thread/protocol.ts';
import {
  MirrorDescriptor,
  READ_METHODS,
  readWhole,
  redirect,
  SYNC_METHODS,
} from './descriptors.ts';
import { databasesIn } from './directories.ts';
import { asLookup } from './failed-lookups.ts';
import { kindOf, type Suspect, suspectIn, targetPath } from './lookups.ts';
import { expectReadable, markerDescriptor, withDatabaseSize } from './markers.ts';
import { Overwrite } from './overwrites.ts';
import { ownFiles } from './own-files.ts';
import { findRemote, testRemote } from './remote-files.ts';
import { type Descriptor, type FileCall, hasSidecar, hookState, pathIn } from './state.ts';

export function* run<T>(call: FileCall, args?: readonly unknown[]): Task<T> {
  return (yield call.run(args)) as T;
}

function withPath({ args }: FileCall, path: string): unknown[] {
  return [path, ...args.slice(1)];
}

/** Creates the file if only the cluster has its database, and removes it if that was deleted. */
export function* locate(file: Suspect | null): Task<void> {
  if (file === null || file.files.isOpen(file.path)) return;
  const { kind } = glance(file.path);
  if (kind === 'ordinary' || kind === 'empty') return;
  yield* file.files.request({ op: 'exists', path: file.path }, kind === 'missing');
}

function* update(
  file: Suspect | null,
  holds: boolean,
  purpose?: ReadPurpose,
): Task<PathResults['read']> {
  if (file === null) return null;
  const isMissing = glance(file.path).kind === 'missing';
  return yield* file.files.request({ op: 'read', path: file.path, holds, purpose }, isMissing);
}

/** Creates a missing directory if the cluster has a database below it. */
function* locateDirectory(given: unknown, file: Suspect | null): Task<void> {
  if (file !== null && hasDatabaseExtension(file.path)) return;
  const path = targetPath(given);
  if (path !== null && kindOf(path) === 'missing') yield* databasesIn(path, 'itself');
}

export function* exists(call: FileCall): Task<unknown> {
  const file = suspectIn(call.args[0]);
  const remote = yield* findRemote(file, call);
  if (remote !== null) return yield* testRemote(remote, call);
  yield* locate(file);
  yield* locateDirectory(call.args[0], file);
  const result = yield* run(call);
  if (file !== null && /^(?:chmod|utimes)/.test(call.name) && hasSidecar(file.path))
    file.files.changed(file.path, call.name.startsWith('chmod') ? 'mode' : 'modifiedAt');
  return result;
}

export function* stat(call: FileCall): Task<unknown> {
  const file = suspectIn(call.args[0]);
  const temporary = file && Overwrite.temporaryOf(file.path);
  if (temporary) return yield* run(call, withPath(call, temporary));
  const remote = yield* findRemote(file, call);
  if (remote !== null) return yield* testRemote(remote, call);
  yield* locateDirectory(call.args[0], file);
  // The others return a blob, a stream or a handle, whose reads are not intercepted.
  const isForSize = /^l?stat/.test(call.name);
  const mirror = yield* isForSize ? update(file, false, 'size') : updateToRead(file, false);
  return withDatabaseSize(yield* run(call), mirror);
}

function* updateToRead(file: Suspect | null, holds: boolean): Task<PathResults['read']> {
  const mirror = yield* update(file, holds, 'data');
  expectReadable(file, mirror);
  return mirror;
}

/** Runs `work` while the mirror is current and does not change. It learns whether the database is empty. */
function* reading<T>(file: Suspect | null, work: (isEmpty: boolean) => Task<T>): Task<T> {
  if (file !== null) yield* Overwrite.finishOpen(file.path);
  const mirror = yield* asLookup(file?.path, updateToRead(file, true));
  try {
    return yield* work(mirror?.pageCount === 0);
  } finally {
    if (mirror?.hold) removeEntry(mirror.hold);
  }
}

export function read(call: FileCall): Task<unknown> {
  return reading(suspectIn(call.args[0]), (isEmpty) =>
    readWhole(call, call.args[0], (bytes) => {
      if (isMirrorHeader(bytes)) clearStamp(bytes);
      return isEmpty ? bytes.subarray(0, 0) : bytes;
    }),
  );
}

type Access = 'read' | 'create' | 'replace' | 'edit';

export function accessOf(flags: unknown): Access {
  if (typeof flags !== 'number') {
    if (typeof flags !== 'string' || /^(?:r|rs|sr)$/.test(flags)) return 'read';
    return flags.includes('x') ? 'create' : flags.includes('w') ? 'replace' : 'edit';
  }
  if (flags & constants.O_EXCL) return 'create';
  if (flags & constants.O_TRUNC) return 'replace';
  return flags & (constants.O_WRONLY | constants.O_RDWR | constants.O_CREAT) ? 'edit' : 'read';
}

export function writeAccessOf({ kind, args }: FileCall): Access {
  const { flag, append, createNew } = (args[2] ?? {}) as { [option: string]: unknown };
  return accessOf(flag ?? (createNew ? 'wx' : append || kind === 'append' ? 'a' : 'w'));
}

export function* open(call: FileCall): Task<unknown> {
  const file = suspectIn(call.args[0]);
  const access = accessOf(call.args[1]);
  if (access === 'replace') {
    const overwrite = yield* Overwrite.begin(call.args[0]);
    if (overwrite === null) return yield* run(call);
    const opened = yield* run(call, [overwrite.temporary, 'w+', ...call.args.slice(2)]);
    overwrite.keepOpen();
    return track(opened, {
      synced: () => overwrite.applySynced(),
      closed: () => overwrite.finish(),
    });
  }
  if (file === null) return yield* run(call);
  if (access === 'create') return yield* create(file, call);
  yield* Overwrite.finishOpen(file.path);
  const updating = access === 'read' ? updateToRead(file, false) : update(file, false);
  const mirror = yield* asLookup(file.path, updating);
  if (mirror === null) return yield* access === 'edit' ? create(file, call) : run(call);
  // Programs open a file for writing only to create or sync it. An actual write fails.
  const opened = yield* run<number | { fd: number }>(call, [call.args[0], 'r']);
  if (mirror.isMarker) return track(opened, markerDescriptor(file));
  return track(opened, new MirrorDescriptor(file, typeof opened === 'number' ? opened : opened.fd));
}

/** For a call that creates the file if it is missing, and otherwise leaves it as it is. */
function* create(file: Suspect, call: FileCall): Task<unknown> {
  yield* locate(file);
  if (!existsSync(file.path)) ownFiles.add(file.path);
  return yield* run(call);
}

/** `opened` is a descriptor or a `FileHandle`. */
function track(opened: unknown, descriptor: Descriptor): unknown {
  const { descriptors, load } = hookState()!;
  if (typeof opened === 'number') {
    descriptors.set(opened, descriptor);
    return opened;
  }
  const handle = opened as { fd: number; close(): Promise<void> };
  descriptors.set(handle.fd, descriptor);
  redirect(handle, descriptor.use ? READ_METHODS : SYNC_METHODS);
  const done = { block: () => {}, promise: handle.close.bind(handle) };
  const { handle: taskOf, runAsync } = load();
  // The number of a closed handle is -1, so a second call cannot close another file.
  handle.close = () =>
    runAsync(
      taskOf({ kind: 'close', name: 'close', args: [handle.fd], run: () => done }),
    ) as Promise<void>;
  return handle;
}

export function* sync(call: FileCall): Task<void> {
  const descriptor = hookState()!.descriptors.get(call.args[0] as number)!;
  yield* run(call);
  yield* descriptor.synced!();
}

export function* close(call: FileCall): Task<void> {
  const { descriptors } = hookState()!;
  const descriptor = descriptors.get(call.args[0] as number);
  descriptors.delete(call.args[0] as number);
  yield* run(call);
  if (descriptor !== undefined) yield* descriptor.closed();
}

function cannotEdit(path: string, how: string): QuorliteError {
  return new QuorliteError('NOT_SUPPORTED', `${path} is a mirror, which cannot be ${how}`, {
    hint: 'copy, rename or write a whole file instead, or name it in QUORLITE_LOCAL_FILES',
  });
}

export function* write(call: FileCall): Task<unknown> {
  const file = suspectIn(call.args[0]);
  const access = writeAccessOf(call);
  if (access === 'replace') {
    const overwrite = yield* Overwrite.begin(call.args[0]);
    if (overwrite === null) return yield* run(call);
    return yield* overwrite.complete(run(call, withPath(call, overwrite.temporary)));
  }
  if (file === null) return yield* run(call);
  yield* locate(file);
  if (access !== 'edit' || glance(file.path).stamp === undefined) return yield* create(file, call);
  if ((call.args[1] as { length?: number } | null)?.length === 0) return undefined;
  throw cannotEdit(file.path, 'edited in place');
}

export function* openToWrite(call: FileCall): Task<unknown> {
  const file = suspectIn(call.args[0]);
  yield* locate(file);
  if (file === null || glance(file.path).stamp === undefined) return yield* run(call);
  throw cannotEdit(file.path, `opened for writing with ${call.name}`);
}

export function* truncate(call: FileCall): Task<unknown> {
  const file = suspectIn(call.args[0]);
  yield* locate(file);
  if (file === null || glance(file.path).stamp === undefined) return yield* run(call);
  if (call.args[1]) throw cannotEdit(file.path, 'edited in place');
  const overwrite = yield* Overwrite.begin(call.args[0]);
  if (overwrite === null) return yield* run(call);
  return yield* overwrite.finish();
}

export function* link(call: FileCall): Task<unknown> {
  const [from, to] = [suspectIn(call.args[0]), suspectIn(call.args[1])];
  yield* locate(from);
  yield* locate(to);
  if (from === null || glance(from.path).stamp === undefined) return yield* run(call);
  throw cannotEdit(from.path, 'given a hard link');
}

/** `write` copies to the path that it is given. */
export function* copyFile(
  [source, target]: readonly unknown[],
  isExclusive: boolean,
  write: (target: unknown) => Task<unknown>,
): Task<unknown> {
  const [from, to] = [suspectIn(source), suspectIn(target)];
  if (from !== null && from.path === to?.path) return yield* write(target);
  if (isExclusive) yield* locate(to);
  const overwrite = isExclusive ? null : yield* Overwrite.begin(target);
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

export function copy(call: FileCall): Task<unknown> {
  const [source, , mode = 0] = call.args;
  const isExclusive = (Number(mode) & constants.COPYFILE_EXCL) !== 0;
  return copyFile(call.args, isExclusive, (target) =>
    run(call, [source, target, ...call.args.slice(2)]),
  );
}
