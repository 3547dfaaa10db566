/** Detects the locks of another SQLite, which the server runtimes cannot take. The result is false if it is unknown. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, constants, openSync, readFileSync, readlinkSync, statSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { codeOf, isOpenOnWindows } from '../runtime/servers/directory-entries.ts';
import { allVariables } from '../runtime/servers/system.ts';
import { isPermitted, requirePermission } from '../util/permissions.ts';
import { withoutHooks } from './file-calls/state.ts';

/** Linux lists all locks here. The first read in a while takes about 10 ms, and one directly after it is quick. */
const LOCKS = '/proc/locks';
/** In any other PID namespace, the list omits the locks of the processes outside it. */
const INITIAL_NAMESPACE = 'pid:[4026531836]';
/** Exits with 0 if the kernel has no lock on the file. Every `struct flock` starts with the type, and zeros mean the whole file. */
const QUERY = `open F, '<', shift or die; $lock = pack 's x62', F_WRLCK; fcntl F, F_GETLK, $lock or die;
exit(unpack('s', $lock) != F_UNLCK)`;
/** On macOS and the BSDs, this lock conflicts with POSIX locks. */
const O_EXLOCK = 0x20;

/** With `partial`, only the locks of this container can be seen. */
let linuxMethod: 'list' | 'perl' | 'partial' | undefined;

function methodOnLinux(): NonNullable<typeof linuxMethod> {
  return (linuxMethod ??= isListComplete() ? 'list' : isUnlocked('/dev/null') ? 'perl' : 'partial');
}

function isListComplete(): boolean {
  try {
    requirePermission('read', LOCKS);
    return readlinkSync('/proc/self/ns/pid') === INITIAL_NAMESPACE && statSync(LOCKS).isFile();
  } catch {
    return false;
  }
}

function query(path: string): [string, string[], { stdio: 'ignore'; env: NodeJS.ProcessEnv }] {
  requirePermission('run');
  const env = { PATH: allVariables()['PATH'] };
  return ['perl', ['-MFcntl', '-e', QUERY, '--', path], { stdio: 'ignore', env }];
}

/** False if the query fails. */
function isUnlocked(path: string): boolean {
  try {
    return spawnSync(...query(path)).status === 0;
  } catch {
    return false;
  }
}

/** False in a container without Perl. */
export function seesAllLocks(): boolean {
  return process.platform !== 'linux' || methodOnLinux() !== 'partial';
}

/** SQLite locks the bytes from 1 GiB on. Some file systems list another device than `stat` does, so only the inode counts. */
function lists(locks: string, inode: bigint): boolean {
  return new RegExp(`:${inode} 107374\\d{4} `).test(locks);
}

export function hasForeignLock(path: string, inode: bigint): boolean {
  try {
    if (process.platform === 'linux') {
      if (methodOnLinux() === 'perl') return !isUnlocked(path);
      return isPermitted('read', LOCKS) && lists(readFileSync(LOCKS, 'latin1'), inode);
    }
    if (process.platform !== 'win32')
      closeSync(openSync(path, constants.O_RDONLY | constants.O_NONBLOCK | O_EXLOCK));
    return false;
  } catch (error) {
    return codeOf(error) === 'EAGAIN';
  }
}

/** Whether another SQLite may be reading the file. On Windows, an idle connection counts too. */
export async function hasOtherReaders(path: string): Promise<boolean> {
  if (process.platform === 'win32') return withoutHooks(() => isOpenOnWindows(path));
  let asksKernel = false;
  try {
    const { ino } = statSync(path, { bigint: true });
    if (process.platform !== 'linux') return hasForeignLock(path, ino);
    asksKernel = methodOnLinux() === 'perl';
    if (asksKernel) return (await once(spawn(...query(path)), 'exit'))[0] !== 0;
    return isPermitted('read', LOCKS) && lists(await readFile(LOCKS, 'latin1'), ino);
  } catch {
    return asksKernel;
  }
}
