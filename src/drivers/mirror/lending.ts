/**
 * During `quorlite file edit`, an ordinary file is lent to another program, and the mirror is parked in the sidecar. The
 * lender holds the mirror's lock throughout, so the next holder that finds a parked mirror knows that the edit has died.
 */
import { existsSync, linkSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import {
  removeEntry,
  renameEntry,
  syncDirectory,
} from '../../runtime/servers/directory-entries.ts';
import type { Sidecar } from './sidecar.ts';
import { type Found, inspect } from './stamp.ts';

const PARKED_FILE = 'parked';
/** Has the `identityOf` the lent file. */
const IDENTITY_FILE = 'lent';

export function isLent(sidecar: Sidecar): boolean {
  return existsSync(sidecar.pathOf(PARKED_FILE));
}

export function inspectParked(sidecar: Sidecar): Found {
  return inspect(sidecar.pathOf(PARKED_FILE));
}

/** Puts the file `ordinary` in the mirror's place. */
export function lend(sidecar: Sidecar, ordinary: string): void {
  const parked = sidecar.pathOf(PARKED_FILE);
  writeFileSync(sidecar.pathOf(IDENTITY_FILE), identityOf(ordinary));
  try {
    // The path never lacks a file, unless the file system has no hard links.
    linkSync(sidecar.file, parked);
  } catch {
    renameEntry(sidecar.file, parked);
  }
  syncDirectory(sidecar.directory);
  renameEntry(ordinary, sidecar.file);
}

/** Puts the mirror back, and removes the lent file with its journals. A program that still has that open cannot reach the mirror. */
export function takeBack(sidecar: Sidecar): void {
  if (isLent(sidecar)) sidecar.replaceFile(sidecar.pathOf(PARKED_FILE), null);
  for (const name of ['new', IDENTITY_FILE]) removeEntry(sidecar.pathOf(name));
}

/** Anyone may have replaced the file since the edit died, so it is kept, unless it is the decrypted copy that was lent. */
export function endAbandonedEdit(sidecar: Sidecar): void {
  if (!isLent(sidecar)) return;
  const identity = sidecar.pathOf(IDENTITY_FILE);
  const isSame =
    existsSync(identity) && readFileSync(identity, 'utf8') === identityOf(sidecar.file);
  if (!isSame || inspectParked(sidecar).kind !== 'marker')
    sidecar.replaceFile(sidecar.pathOf(PARKED_FILE), `original-edit-${Date.now()}.db`);
  takeBack(sidecar);
}

function identityOf(path: string): string {
  const stats = statSync(path, { bigint: true, throwIfNoEntry: false });
  return `${stats?.ino} ${stats?.birthtimeNs}`;
}
