/** For tests in which root uses the database of another user. */
import { lstatSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/** The user and group id of that user. */
export const SERVER = 65534;

/** Root of a user namespace may have no other ids. */
export const CAN_CHANGE_OWNERS: boolean =
  process.platform === 'linux' &&
  process.geteuid?.() === 0 &&
  !/^\s*0\s+\d+\s+1\s*$/.test(readFileSync('/proc/self/uid_map', 'utf8'));

/** The entries below `directory` that belong to another user or group. */
export function notOwnedByServer(directory: string): string[] {
  return readdirSync(directory, { recursive: true, encoding: 'utf8' }).filter((name) => {
    const stats = lstatSync(join(directory, name), { throwIfNoEntry: false });
    return stats !== undefined && (stats.uid !== SERVER || stats.gid !== SERVER);
  });
}
