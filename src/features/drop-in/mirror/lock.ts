/**
 * Lets one thread at a time change a mirror, also across containers that share a volume. The lock is a file in the
 * sidecar, which its holder touches. The lock of a data directory would start a process for each use.
 */
import {
  closeSync,
  fstatSync,
  futimesSync,
  openSync,
  readFileSync,
  readlinkSync,
  statSync,
  writeSync,
} from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { codeOf, removeEntry } from '../../../runtime/servers/directory-entries.ts';
import { inheritOwner } from '../../../runtime/servers/file-owner.ts';
import { hostName } from '../../../runtime/servers/system.ts';
import { QuorliteError } from '../../../util/error.ts';
import { isPermitted, requirePermission } from '../../../util/permissions.ts';
import type { Sidecar } from './sidecar.ts';

const TOUCH_MS = 1000;
/** A lock that was not touched for this long is abandoned. */
const STALE_MS = 5000;
const POLL_MS = 10;

export class MirrorLock {
  readonly #path: string;
  readonly #descriptor: number;
  readonly #timer: NodeJS.Timeout;

  /** Creates the sidecar if needed. Throws `LOCK_HELD`, and the errors of the file system. */
  static async acquire(
    sidecar: Sidecar,
    timeoutMs: number,
    name: string = 'lock',
  ): Promise<MirrorLock> {
    const path = sidecar.pathOf(name);
    for (const deadline = performance.now() + timeoutMs; ; await sleep(POLL_MS)) {
      try {
        sidecar.create();
        return new MirrorLock(path, openSync(path, 'wx'));
      } catch (error) {
        if (codeOf(error) !== 'EEXIST') throw error;
      }
      if (isAbandoned(path)) removeEntry(path);
      else if (performance.now() >= deadline)
        throw new QuorliteError('LOCK_HELD', `another process is using ${sidecar.file}`);
    }
  }

  private constructor(path: string, descriptor: number) {
    this.#path = path;
    this.#descriptor = descriptor;
    inheritOwner(path);
    this.#timer = setInterval(() => this.#touch(), TOUCH_MS).unref();
    try {
      writeSync(descriptor, `${process.pid} ${processSpace()}`);
    } catch {
      // On a full disk, the lock works by its time alone.
    }
  }

  #touch(): void {
    try {
      futimesSync(this.#descriptor, new Date(), new Date());
    } catch {
      // `expectHeld` notices if that costs the lock.
    }
  }

  /** False if another process took it for abandoned, as after a long pause, or the sidecar is gone. */
  get isHeld(): boolean {
    const current = statSync(this.#path, { bigint: true, throwIfNoEntry: false });
    return current?.ino === fstatSync(this.#descriptor, { bigint: true }).ino;
  }

  expectHeld(): void {
    if (!this.isHeld) throw new QuorliteError('LOCK_LOST', `the lock ${this.#path} was lost`);
  }

  release(): void {
    clearInterval(this.#timer);
    try {
      if (this.isHeld) removeEntry(this.#path);
    } finally {
      closeSync(this.#descriptor);
    }
  }
}

export async function withMirrorLock<T>(
  sidecar: Sidecar,
  timeoutMs: number,
  work: (lock: MirrorLock) => T | Promise<T>,
): Promise<T> {
  const lock = await MirrorLock.acquire(sidecar, timeoutMs);
  try {
    return await work(lock);
  } finally {
    lock.release();
  }
}

function isAbandoned(path: string): boolean {
  try {
    if (Math.abs(Date.now() - statSync(path).mtimeMs) > STALE_MS) return true;
    const [, pid, space] = /^(\d+) (.*)$/.exec(readFileSync(path, 'utf8')) ?? [];
    // Signal 0 only tests for the process.
    if (space === processSpace() && isPermitted('run')) process.kill(Number(pid), 0);
    return false;
  } catch (error) {
    return codeOf(error) === 'ESRCH';
  }
}

let space: string | undefined;

/** Equal for processes that can see each other's ids, as far as this one is allowed to find out. */
function processSpace(): string {
  try {
    requirePermission('read');
    space ??= `${hostName()} ${process.platform === 'linux' ? readlinkSync('/proc/self/ns/pid') : ''}`;
  } catch {
    space ??= `${Math.random()}`;
  }
  return space;
}
