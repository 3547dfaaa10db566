/**
 * The directory lock on Linux, where Node.js and Bun have no call for file locks. It has three parts:
 *
 * 1. An abstract socket, named after the directory's device and inode. Such names are local to a network namespace, and
 *    Bun's are one byte shorter than those of Node.js and Deno. Release 0.7 without `flock(1)` has no other lock.
 * 2. A lock on the lock file. Deno has a call for it. Elsewhere, `flock(1)` takes it through an inherited descriptor,
 *    and the lock belongs to the open file, which this process holds.
 * 3. Without `flock(1)`, a socket in the directory (`lock-socket.ts`), which every process looks for. Other processes
 *    create none, because a socket makes `fs.cp` of the directory fail. They record in the lock file where they run.
 *
 * A process announces itself, by its socket or its record, before it looks for the others.
 */
import { spawnSync } from 'node:child_process';
import { closeSync } from 'node:fs';
import { QuorliteError } from '../../util/error.ts';
import { isPermitted } from '../../util/permissions.ts';
import { inheritOwner } from './file-owner.ts';
import {
  directoryId,
  type FolderLock,
  forgetPlace,
  inUse,
  lockFileOf,
  mayBeInUse,
  readHolder,
  writeHolder,
} from './lock-holder.ts';
import { bindLockSocket, findOtherSocket, listenOn, mayUseLockSockets } from './lock-socket.ts';
import { openSync, readFileSync, readlinkSync } from './unhooked-fs.ts';

/** The exit status of `flock -n` when the lock is held. */
const FLOCK_CONFLICT = 1;

/**
 * Length of the abstract socket's name after its leading zero. Release 0.7 may run on Node.js 20, which pads names to the
 * kernel's 108 bytes, so only a full-length name is the same for all. Bun allows one byte less.
 */
const NAME_CHARS = 'bun' in process.versions ? 106 : 107;

/** `isFileLocked`: the caller holds the lock on the lock file. */
export function lockOnLinux(path: string, isFileLocked: boolean): FolderLock {
  const releases: (() => void)[] = [];
  function release(): void {
    for (const step of releases.splice(0).reverse()) {
      try {
        step();
      } catch {
        // A descriptor is freed even if its close fails. The other parts must still be released.
      }
    }
  }
  try {
    if (isPermitted('net')) {
      const server = listenOn(`\0${abstractName(path).padEnd(NAME_CHARS, '-')}`);
      if (server === null) throw inUse(path);
      releases.push(() => server.close());
    }

    const fd = openSync(lockFileOf(path), 'a+', 0o600);
    releases.push(() => closeSync(fd));
    inheritOwner(lockFileOf(path));
    const hasFileLock = isFileLocked || flock(fd, path);
    const needsSocket = isFileLocked ? isFlockMissing() : !hasFileLock;
    const socket = needsSocket ? bindLockSocket(path) : null;
    if (socket !== null) releases.push(socket.close);
    else if (!hasFileLock) throw cannotLock(path);

    const previous = readHolder(path);
    if (!hasFileLock && mayHoldFileLock(path, previous.place))
      throw mayBeInUse(path, lockFileOf(path), 'install flock (package util-linux)');
    if (socket === null) writeHolder(fd, ownPlace(path));
    const other = findOtherSocket(path, socket);
    if (other !== null) {
      if (socket === null) writeHolder(fd, [], previous.pid);
      if (other.isListening) throw inUse(path);
      throw mayBeInUse(path, other.path, 'allow threads, and on Deno run with -A');
    }
    if (socket === null) releases.push(() => forgetPlace(fd));
    else writeHolder(fd);
    return { release };
  } catch (error) {
    release();
    throw error;
  }
}

function abstractName(path: string): string {
  return `quorlite-lock-${directoryId(path)}-`;
}

/** Returns false if the program is missing or fails. Throws if another process has the lock. */
function flock(fd: number, path: string): boolean {
  const { status } = spawnSync('flock', ['-n', '-x', '3'], {
    stdio: ['ignore', 'ignore', 'ignore', fd],
  });
  if (status === FLOCK_CONFLICT) throw inUse(path);
  return status === 0;
}

/** Whether Node.js and Bun on this system would be unable to check a file lock. False if unknown. */
function isFlockMissing(): boolean {
  return mayUseLockSockets() && Boolean(spawnSync('flock', { stdio: 'ignore' }).error);
}

/** The directory, the boot of the machine, and the network namespace of the abstract socket. Each is '' if unknown. */
function ownPlace(path: string): string[] {
  const boot = fromProc('/proc/sys/kernel/random/boot_id', (file) => readFileSync(file, 'utf8'));
  const network = isPermitted('net') ? fromProc('/proc/self/ns/net', readlinkSync) : '';
  return [directoryId(path), boot.trim(), network];
}

/** Whether the process that recorded `place` may still run. The record of a copy, or of an earlier boot, is obsolete. */
function mayHoldFileLock(path: string, [directory, boot, network]: readonly string[]): boolean {
  const [ownDirectory, ownBoot, ownNetwork] = ownPlace(path);
  if (directory !== ownDirectory || (boot && ownBoot && boot !== ownBoot)) return false;
  if (!network || network !== ownNetwork) return true;
  // The holder's abstract socket would be listed beside that of this process.
  const sockets = fromProc('/proc/net/unix', (file) => readFileSync(file, 'latin1'));
  return sockets.split('\n').filter((line) => line.includes(abstractName(path))).length !== 1;
}

function fromProc(file: string, read: (file: string) => string): string {
  try {
    return isPermitted('read', file) ? read(file) : '';
  } catch {
    return '';
  }
}

function cannotLock(path: string): QuorliteError {
  return new QuorliteError(
    'NOT_SUPPORTED',
    `${path} cannot be locked: the program flock is missing or failed, and no socket can be created there`,
    { hint: 'install flock (package util-linux), and add it to PATH' },
  );
}
