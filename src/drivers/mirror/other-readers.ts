/** Finds the SQLite connections of other programs that are using a file. Only Linux shows their locks. */
import { statSync } from 'node:fs';
import { readFile } from 'node:fs/promises';

/** The first of the bytes that SQLite locks. */
const LOCK_BYTE = 0x40000000;

/** The first call in a while takes about 10 ms, and one directly after it is quick. */
export async function hasOtherReaders(path: string): Promise<boolean> {
  try {
    const locks = await readFile('/proc/locks', 'latin1');
    // A layered file system can show another device here, so only the inode is compared.
    const { ino } = statSync(path, { bigint: true });
    const starts = locks.matchAll(new RegExp(`:${ino} (\\d+) `, 'g'));
    return [...starts].some(([, start]) => Number(start) >= LOCK_BYTE);
  } catch {
    return false;
  }
}
