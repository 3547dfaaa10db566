/** Keeps a file in place while another SQLite has it open in WAL mode. That one would commit to the file that is moved aside. */
import { type BigIntStats, constants, existsSync, lstatSync, readdirSync, statSync } from 'node:fs';
import { HEADER, WAL_VERSION } from '../../../../../wasm/file-header.ts';
import { QuorliteError } from '../../../../util/error.ts';
import { requirePermission } from '../../../../util/permissions.ts';
import { hasOtherReaders, seesAllLocks } from '../../foreign-locks.ts';
import { closeMirror, openMirror } from '../../mirror/kept-descriptors.ts';
import { readAt } from '../../mirror/page-io.ts';

const SQLITE_BUSY = 5;
/** Linux has a link for each descriptor here, whose permissions show how the file was opened. */
const DESCRIPTORS = '/proc/self/fd';

/** Throws an error with `SQLITE_BUSY`. In WAL mode, even an idle connection holds a lock on the file. */
export async function expectNoWalUser(path: string): Promise<void> {
  if (!isInWalMode(path)) return;
  if (ownsWal(path))
    throw busy(
      `a native SQLite in this process has ${path} open in WAL mode`,
      'close that connection first, or open it through the driver too',
    );
  if (await hasOtherReaders(path))
    throw busy(`another program has ${path} open in WAL mode`, 'stop that program, and try again');
  // The last connection removes this file when it closes.
  if (!existsSync(`${path}-wal`) || seesAllLocks()) return;
  throw busy(
    `${path}-wal exists, so a program whose locks cannot be seen from here may have the file open in WAL mode`,
    'install Perl (on Deno, permit running it), or stop all programs that use the file, and run PRAGMA wal_checkpoint on it with the sqlite3 shell',
  );
}

/**
 * Whether this process has the WAL open for writing, which the driver never does. Locks cannot tell, because the driver's
 * look at the file has released those of this process. False if it is unknown.
 */
function ownsWal(path: string): boolean {
  try {
    const wal = statSync(`${path}-wal`, { bigint: true });
    requirePermission('read', DESCRIPTORS);
    return readdirSync(DESCRIPTORS).some((name) => writesTo(`${DESCRIPTORS}/${name}`, wal));
  } catch {
    return false;
  }
}

function writesTo(link: string, file: BigIntStats): boolean {
  try {
    if ((lstatSync(link).mode & constants.S_IWUSR) === 0) return false;
    const { dev, ino } = statSync(link, { bigint: true });
    return dev === file.dev && ino === file.ino;
  } catch {
    // The descriptor was closed meanwhile.
    return false;
  }
}

function busy(finding: string, remedy: string): QuorliteError {
  return new QuorliteError(
    'BAD_REQUEST',
    `${finding}, and its later writes would not reach the cluster`,
    {
      sqliteCode: 'SQLITE_BUSY',
      sqliteErrno: SQLITE_BUSY,
      outcome: 'not-applied',
      hint: `the file is unchanged; ${remedy}`,
    },
  );
}

function isInWalMode(path: string): boolean {
  try {
    const descriptor = openMirror(path, 'r');
    try {
      return readAt(descriptor, 1, HEADER.writeVersion)[0] === WAL_VERSION;
    } finally {
      closeMirror(descriptor);
    }
  } catch {
    // The import has its own error for a file that cannot be read.
    return false;
  }
}
