/** Separates other programs' reads of a mirror from its updates: in time if they finish soon, and otherwise by a new file. */
import { closeSync, fstatSync, openSync, readFileSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { HEADER } from '../../../../wasm/file-header.ts';
import {
  codeOf,
  hasSystemCode,
  removeEntry,
  renameEntry,
  syncDirectory,
} from '../../../runtime/servers/directory-entries.ts';
import { inheritOwner } from '../../../runtime/servers/file-owner.ts';
import { QuorliteError } from '../../../util/error.ts';
import { isPermitted } from '../../../util/permissions.ts';
import { hasOtherReaders, holdBackReaders, seesAllLocks } from '../foreign-locks.ts';
import { closeMirror, openMirror } from './kept-descriptors.ts';
import type { MirrorLock } from './lock.ts';
import { expectSpace, readAt, syncData, writeAt } from './page-io.ts';
import { copyPermissions, type Sidecar } from './sidecar.ts';
import { isMirrorHeader, retireHeader } from './stamp.ts';

/** How long an update waits for running reads. It is shorter than the flush after a signal, and than usual busy timeouts. */
const READER_WAIT_MS = 1500;
const POLL_MS = 20;
const MOUNTS = '/proc/self/mountinfo';

/**
 * Runs `write` while no other program reads `mirror`, which has the header `torn` until `write` replaces it. A reader takes
 * its lock before it reads the header, so it is either waited for, or fails. Returns false without a change if a read lasts
 * too long.
 */
export async function withoutReaders(
  { file }: Sidecar,
  lock: MirrorLock,
  mirror: number,
  torn: Uint8Array,
  write: () => Promise<void>,
): Promise<boolean> {
  // There, an idle connection counts as a reader, and prevents a new file too.
  if (process.platform === 'win32' && !(await readsFinish(file))) throw beingRead(file);
  const admitReaders = await holdBackReaders(file);
  try {
    const before = readAt(mirror, HEADER.bytes, 0);
    lock.expectHeld();
    writeAt(mirror, torn, 0);
    const isAlone = await readsFinish(file);
    lock.expectHeld();
    if (isAlone) await write();
    else writeAt(mirror, before, 0);
    return isAlone;
  } finally {
    await admitReaders();
  }
}

async function readsFinish(file: string): Promise<boolean> {
  for (const deadline = performance.now() + READER_WAIT_MS; ; await sleep(POLL_MS)) {
    const isLate = performance.now() >= deadline;
    if (!(await hasOtherReaders(file))) return true;
    if (isLate) return false;
  }
}

/**
 * Puts the file that `write` fills in the mirror's place. Running reads finish on the old file. Throws `LOCK_HELD` if a
 * reader prevents that.
 */
export async function replaceMirror(
  sidecar: Sidecar,
  lock: MirrorLock,
  pageCount: number,
  write: (descriptor: number) => Promise<void>,
): Promise<void> {
  const temporary = sidecar.pathOf('new');
  const replaced = statSync(sidecar.file, { throwIfNoEntry: false });
  expectSpace(sidecar.directory, pageCount);
  try {
    const descriptor = openSync(temporary, 'w', 0o644);
    try {
      if (replaced === undefined) inheritOwner(temporary);
      else copyPermissions(replaced, temporary);
      await write(descriptor);
      await syncData(descriptor);
    } finally {
      closeSync(descriptor);
    }
    await retiring(sidecar.file, () => moveIntoPlace(sidecar, lock, temporary));
  } finally {
    if (lock.isHeld) removeEntry(temporary);
  }
  sidecar.removeHolds();
}

async function moveIntoPlace(sidecar: Sidecar, lock: MirrorLock, temporary: string): Promise<void> {
  const { file } = sidecar;
  lock.expectHeld();
  sidecar.displaceJournals(null);
  try {
    renameEntry(temporary, file);
  } catch (error) {
    if (process.platform === 'win32' && codeOf(error) === 'EPERM') throw beingRead(file);
    // A file that is mounted by itself can only be overwritten.
    if (!seesAllLocks() && hasSystemCode(error, 'EBUSY', 'EXDEV')) throw mountedByItself(file);
    if (await hasOtherReaders(file)) throw beingRead(file);
    sidecar.replaceFile(temporary, null);
  }
  syncDirectory(dirname(file));
}

/** Connections keep a replaced file open, and would return its old rows forever. Their later reads fail instead. */
async function retiring(file: string, replace: () => Promise<void>): Promise<void> {
  const old = openToRetire(file);
  if (old === null) return replace();
  try {
    await replace();
    const header = readAt(old, HEADER.bytes, 0);
    // A hard link is a copy that must stay readable.
    if (fstatSync(old).nlink > 0 || !isMirrorHeader(header)) return;
    retireHeader(header);
    writeAt(old, header, 0);
  } finally {
    closeMirror(old);
  }
}

function openToRetire(file: string): number | null {
  try {
    // Windows does not replace an open file.
    return process.platform === 'win32' ? null : openMirror(file, 'r+');
  } catch (error) {
    if (hasSystemCode(error, 'ENOENT', 'EACCES')) return null;
    throw error;
  }
}

/** Throws for a file that could be updated neither between other programs' reads nor as a new file. */
export function expectReplaceable(file: string): void {
  if (!seesAllLocks() && isWritableMount(file)) throw mountedByItself(file);
}

/** False if it is unknown. */
function isWritableMount(file: string): boolean {
  const escaped = file.replace(
    /[ \t\n\\]/g,
    (one) => `\\${one.charCodeAt(0).toString(8).padStart(3, '0')}`,
  );
  try {
    return isPermitted('read', MOUNTS) && readFileSync(MOUNTS, 'utf8').includes(` ${escaped} rw`);
  } catch {
    return false;
  }
}

function mountedByItself(file: string): QuorliteError {
  return new QuorliteError(
    'STORAGE_FAILED',
    `${file} is mounted by itself, and the locks of its readers cannot be seen from here, so an update could give them wrong results`,
    {
      outcome: 'not-applied',
      hint: 'the file is unchanged; mount its directory instead, or install Perl (on Deno, permit running it)',
    },
  );
}

export function beingRead(file: string): QuorliteError {
  return new QuorliteError('LOCK_HELD', `another program is reading ${file}`, {
    hint: 'close it there; on Windows, on a full disk, or if it is mounted by itself, the file cannot be replaced meanwhile',
  });
}
