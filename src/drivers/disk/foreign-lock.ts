/** Detects the POSIX locks of another SQLite, which the server runtimes cannot take. */
import { closeSync, constants, openSync, readFileSync } from 'node:fs';
import { codeOf } from '../../runtime/servers/directory-entries.ts';

/** On macOS and the BSDs, this lock conflicts with POSIX locks. */
const O_EXLOCK = 0x20;

/** False if it is unknown. It takes about 10 ms on Linux, so call it only if a journal or WAL suggests another program. */
export function hasForeignLock(path: string, inode: bigint): boolean {
  try {
    // SQLite locks the bytes from 1 GiB on. Some file systems list another device than `stat` does.
    if (process.platform === 'linux')
      return new RegExp(`:${inode} 107374\\d{4} `).test(readFileSync('/proc/locks', 'latin1'));
    if (process.platform !== 'win32')
      closeSync(openSync(path, constants.O_RDONLY | constants.O_NONBLOCK | O_EXLOCK));
    return false;
  } catch (error) {
    return codeOf(error) === 'EAGAIN';
  }
}
