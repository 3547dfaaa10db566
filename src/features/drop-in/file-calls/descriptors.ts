/**
 * Reads through a descriptor of a mirror. A copy must not mix two states, and a program that keeps the descriptor must see
 * later commits. So reads that move forward share a snapshot, and a read that goes back takes a new one.
 */
import { closeSync, fstatSync, openSync, readSync } from 'node:fs';
import { HEADER } from '../../../../wasm/file-header.ts';
import { removeEntry } from '../../../runtime/servers/directory-entries.ts';
import { QuorliteError } from '../../../util/error.ts';
import { bytesOfView } from '../common/values.ts';
import { clearStamp, glance, isMirrorHeader } from '../mirror/stamp.ts';
import { isWithin } from '../real-path.ts';
import { type Task, waitFor } from '../task.ts';
import type { Suspect } from './lookups.ts';
import { type Descriptor, type FileCall, fs, hookState } from './state.ts';

/** The values of `#lastPosition` before the first call, and after an `fstat` that precedes the first read. */
const UNUSED = Number.POSITIVE_INFINITY;
const MEASURED = -1;
/** The size of the buffer that `fs.read` allocates if it is given none. */
const DEFAULT_READ_BYTES = 16_384;

/** An update of a held mirror writes a new file, so the descriptor keeps its state. */
class Snapshot {
  readonly descriptor: number;
  #hold: string | null;
  #users = 1;
  /** The system's offset of the descriptor. */
  #offset = 0;

  constructor(path: string, hold: string | null) {
    this.#hold = hold;
    try {
      this.descriptor = openSync(path, 'r');
    } catch (error) {
      this.allowUpdates();
      throw error;
    }
  }

  /** Runs a read. Its result has the header of an ordinary file, so that a copy is writable. */
  *read(call: FileCall): Task<unknown> {
    if (call.name.startsWith('readFile')) {
      return yield* readWhole(call, this.descriptor, (bytes) => {
        this.#patch([bytes], null, bytes.length);
        return bytes;
      });
    }
    const args = withBuffer(call);
    const count = (yield call.run([this.descriptor, ...args])) as number;
    this.#patch(targetsOf(args), positionOf(call), count);
    return count;
  }

  #patch(targets: readonly Uint8Array[], position: number | null, count: number): void {
    const start = position ?? this.#offset;
    if (position === null) this.#offset += count;
    if (start >= HEADER.bytes) return;
    const header = new Uint8Array(HEADER.bytes);
    readSync(this.descriptor, header, 0, header.length, 0);
    if (!isMirrorHeader(header)) return;
    clearStamp(header);
    let rest = header.subarray(start, start + count);
    for (const target of targets) {
      target.set(rest.subarray(0, target.length));
      rest = rest.subarray(target.length);
    }
  }

  retain(): Snapshot {
    this.#users++;
    return this;
  }

  get isShared(): boolean {
    return this.#users > 1;
  }

  allowUpdates(): void {
    if (this.#hold !== null) removeEntry(this.#hold);
    this.#hold = null;
  }

  release(): void {
    if (--this.#users > 0) return;
    closeSync(this.descriptor);
    this.allowUpdates();
  }
}

export class MirrorDescriptor implements Descriptor {
  readonly #files: Suspect['files'];
  readonly #inode: string | null;
  /** Null once the file was deleted or replaced. The descriptor then keeps its last state. */
  #path: string | null;
  #databaseId: number | undefined;
  #current: Snapshot;
  /** The system keeps the offset of reads without a position, so they stay with their first snapshot. */
  #sequential: Snapshot | null = null;
  #lastPosition = UNUSED;
  /** The size that an `fstat` has reported after the reads began. */
  #reportedSize = 0;
  #needsRenewal = false;
  #renewal: Promise<void> | null = null;
  #isClosed = false;

  /** The mirror is not held before the first read, so a child process that inherits `opened` sees its updates. */
  constructor({ path, files }: Suspect, opened: number) {
    this.#files = files;
    this.#path = path;
    this.#databaseId = glance(path).stamp?.database;
    this.#current = new Snapshot(path, null);
    this.#inode = inodeOf(opened);
  }

  *use(call: FileCall): Task<unknown> {
    const number = call.args[0] as number;
    // It may have been closed without the hooks, as by garbage collection, and its number reused.
    if (inodeOf(number) !== this.#inode) {
      hookState()!.descriptors.delete(number);
      yield* this.closed();
      return yield call.run();
    }
    const snapshot = yield* call.kind === 'read' ? this.#forRead(call) : this.#forMetadata(call);
    try {
      if (call.kind !== 'read') return yield call.run([snapshot.descriptor, ...call.args.slice(1)]);
      const result = yield* snapshot.read(call);
      if (result === 0 && this.#reportedSize > fstatSync(snapshot.descriptor).size)
        throw new QuorliteError('CONFLICT', 'ESTALE: the database grew while it was being read', {
          hint: 'read it again from the start',
        });
      return result;
    } finally {
      snapshot.release();
    }
  }

  /** A program that asks for the size first reads that many bytes afterwards. */
  *#forMetadata({ name }: FileCall): Task<Snapshot> {
    if (!name.startsWith('fstat')) return yield* this.#latest();
    if (this.#lastPosition !== UNUSED && this.#lastPosition !== MEASURED) {
      const latest = yield* this.#latest();
      this.#reportedSize = fstatSync(latest.descriptor).size;
      return latest;
    }
    this.#lastPosition = MEASURED;
    yield* this.#advance(true);
    return this.#current.retain();
  }

  *#forRead(call: FileCall): Task<Snapshot> {
    const given = positionOf(call);
    if (given === null && this.#sequential !== null) return this.#sequential.retain();
    const position = given ?? 0;
    const goesBack = position <= this.#lastPosition;
    this.#lastPosition = position;
    if (goesBack) this.#reportedSize = 0;
    yield* this.#advance(goesBack);
    if (given !== null) return this.#current.retain();
    return (this.#sequential ??= this.#current.retain()).retain();
  }

  /** Concurrent reads wait for a new snapshot that an earlier one has asked for. */
  *#advance(renews: boolean): Task<void> {
    const renewal = this.#renewal;
    if (renewal !== null) yield* waitFor({ block: () => {}, promise: () => renewal });
    this.#needsRenewal ||= renews;
    if (this.#needsRenewal) {
      const { promise: own, resolve: finish } = Promise.withResolvers<void>();
      this.#renewal = own;
      try {
        // The update can then be made in place.
        if (!this.#current.isShared && this.#path !== null) this.#current.allowUpdates();
        const latest = yield* this.#latest();
        this.#needsRenewal = false;
        if (this.#isClosed) latest.release();
        else {
          this.#current.release();
          this.#current = latest;
        }
      } finally {
        if (this.#renewal === own) this.#renewal = null;
        finish();
      }
    }
    this.#expectOpen();
  }

  *#latest(): Task<Snapshot> {
    const path = this.#path;
    if (path !== null && glance(path).stamp?.database === this.#databaseId) {
      const mirror = yield* this.#files.request({ op: 'read', path, holds: true });
      if (mirror !== null) return new Snapshot(path, mirror.hold);
    }
    this.#expectOpen();
    return this.#current.retain();
  }

  *prepareMove(from: string, to: string | null): Task<() => void> {
    const path = this.#path;
    const isBelow = (start: string | null): boolean =>
      start !== null && path !== null && isWithin(start, path);
    if (!isBelow(from) && !isBelow(to)) return () => {};
    // Reads that have begun keep their snapshot.
    yield* this.#advance(this.#lastPosition === UNUSED);
    return () => {
      this.#path = to !== null && isBelow(from) ? to + path!.slice(from.length) : null;
      if (this.#path !== null) this.#databaseId = glance(this.#path).stamp?.database;
    };
  }

  #expectOpen(): void {
    if (this.#isClosed)
      throw Object.assign(new Error('EBADF: bad file descriptor, read'), { code: 'EBADF' });
  }

  // biome-ignore lint/correctness/useYield: it is a task that never waits.
  *closed(): Task<void> {
    this.#isClosed = true;
    this.#sequential?.release();
    this.#current.release();
  }
}

/** Runs a rename, or a delete if `to` is null. Open descriptors follow their file, or keep its last state. */
export function* withDescriptors<T>(
  from: string | null,
  to: string | null,
  change: Task<T>,
): Task<T> {
  const moves: (() => void)[] = [];
  for (const descriptor of from === null ? [] : [...hookState()!.descriptors.values()])
    if (descriptor.prepareMove) moves.push(yield* descriptor.prepareMove(from!, to));
  const result = yield* change;
  for (const move of moves) move();
  return result;
}

function inodeOf(descriptor: number): string | null {
  try {
    const { dev, ino } = fstatSync(descriptor, { bigint: true });
    return `${dev}:${ino}`;
  } catch {
    return null;
  }
}

/** Runs a read of a whole file, and lets `edit` change the bytes before they are decoded. */
export function* readWhole(
  call: FileCall,
  file: unknown,
  edit: (bytes: Uint8Array) => Uint8Array,
): Task<unknown> {
  const given = call.args[1];
  const options = (isObject(given) ? given : { encoding: given }) as { encoding?: string };
  const { encoding = '' } = options;
  if (Buffer.isEncoding(encoding)) {
    const bytes = (yield call.run([file, { ...options, encoding: null }])) as Buffer;
    return (edit(bytes) as Buffer).toString(encoding);
  }
  const content = (yield call.run([file, ...call.args.slice(1)])) as Uint8Array | ArrayBuffer;
  if (ArrayBuffer.isView(content)) return edit(content);
  const { length } = edit(new Uint8Array(content));
  return length === content.byteLength ? content : content.slice(0, length);
}

/** The arguments of a read after its descriptor, with the buffer that `fs.read` would allocate. */
function withBuffer({ name, args }: FileCall): readonly unknown[] {
  const given = args[1] ?? {};
  if (name !== 'read' || args.length > 2 || !isObject(given) || ArrayBuffer.isView(given))
    return args.slice(1);
  const { buffer = Buffer.alloc(DEFAULT_READ_BYTES) } = given as { buffer?: unknown };
  return [{ ...given, buffer }];
}

/** The memory that a successful read with those arguments has filled, in order. */
function targetsOf([first, second]: readonly unknown[]): Uint8Array[] {
  if (Array.isArray(first)) return first.map(bytesOfView);
  const options = ArrayBuffer.isView(first)
    ? { ...(isObject(second) ? second : { offset: second }), buffer: first }
    : first;
  const { buffer, offset } = options as { buffer: ArrayBufferView; offset?: number };
  return [bytesOfView(buffer).subarray(offset ?? 0)];
}

/** Null if the call reads at the descriptor's own offset. */
function positionOf({ name, args }: FileCall): number | null {
  if (name.startsWith('readFile')) return null;
  const options = args.slice(1, 3).find((one) => isObject(one) && !ArrayBuffer.isView(one));
  const position = name.startsWith('readv')
    ? args[2]
    : ((options as { position?: unknown } | undefined)?.position ?? args[4]);
  const isGiven = typeof position === 'number' || typeof position === 'bigint';
  return isGiven && position >= 0 ? Number(position) : null;
}

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null;
}

/** The methods of a `FileHandle`, and the functions of `node:fs` that do the same with a descriptor. */
export const READ_METHODS: Methods = {
  read: 'read',
  readv: 'readv',
  readFile: 'readFile',
  stat: 'fstat',
  chmod: 'fchmod',
  chown: 'fchown',
};
export const SYNC_METHODS: Methods = { sync: 'fsync', datasync: 'fdatasync' };
const SECOND_RESULTS: Methods = { read: 'buffer', readv: 'buffers' };

type Methods = { readonly [method: string]: string };

/** Makes the methods call those functions, which the hooks intercept. */
export function redirect(handle: { fd: number; close(): Promise<void> }, methods: Methods): void {
  const running = new Set<Promise<unknown>>();
  for (const [method, name] of Object.entries(methods)) {
    const second = SECOND_RESULTS[name];
    Reflect.set(handle, method, (...args: unknown[]): Promise<unknown> => {
      const result = new Promise((fulfil, reject) => {
        if (handle.fd < 0) throw Object.assign(new Error('file closed'), { code: 'EBADF' });
        const done = (error: unknown, first: unknown, other: unknown): void => {
          if (error) reject(error);
          else fulfil(second ? { bytesRead: first, [second]: other } : first);
        };
        Reflect.get(fs, name)(handle.fd, ...withDefaults(name, args), done);
      });
      running.add(result);
      return result.finally(() => running.delete(result));
    });
  }
  const close = handle.close.bind(handle);
  handle.close = () => (running.size > 0 ? Promise.allSettled(running).then(close) : close());
}

/** `fs.read` needs all of its positional arguments, and `FileHandle.read` does not. */
function withDefaults(name: string, args: readonly unknown[]): readonly unknown[] {
  const [buffer, given, length, position] = args as [Uint8Array, unknown, number?, number?];
  if (name !== 'read' || !ArrayBuffer.isView(buffer) || isObject(given)) return args;
  const offset = (given ?? 0) as number;
  return [buffer, offset, length ?? buffer.byteLength - offset, position ?? null];
}
