/** Makes the file at a path that of a database, without reading the database. */
import { chmodSync, statSync, utimesSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { HEADER, headerField } from '../../../../wasm/file-header.ts';
import { codeOf, removeEntry } from '../../../runtime/servers/directory-entries.ts';
import { createDirectories, inheritOwner } from '../../../runtime/servers/file-owner.ts';
import type { LogIndex } from '../../../wire/entry.ts';
import type { Origin } from '../../../wire/position.ts';
import { paddedMarker } from './encrypted-copy.ts';
import { overwriteFile } from './in-place.ts';
import { Journal } from './journal.ts';
import { type MirrorLock, withMirrorLock } from './lock.ts';
import { copyPermissions, journalBeside, type Sidecar, stateOf } from './sidecar.ts';
import {
  editHeader,
  hasData,
  inspect,
  markerText,
  PLACEHOLDER,
  placeOf,
  stampHeader,
  writeStart,
} from './stamp.ts';

export interface MirroredFile extends Origin {
  readonly path: string;
  /** The name of its database. */
  readonly name: string;
  /** With encryption at rest, the file is a marker and an encrypted copy. */
  readonly isEncrypted: boolean;
  /** The recorded permission bits, which a new file gets. */
  readonly mode?: number | undefined;
}

/** `index` is that of the encrypted copy that follows it. */
export function markerOf(
  { path, name, cluster, database, isEncrypted }: MirroredFile,
  index: LogIndex = 0,
): string {
  return markerText({ cluster, database, index, place: placeOf(path) }, name, isEncrypted);
}

/** The mirror must stay writable. */
export function mirrorMode(recorded: number = 0o644): number {
  return (recorded & 0o777) | 0o600;
}

function writeMarker(path: string, file: MirroredFile, flag: 'w' | 'wx'): void {
  const mode = mirrorMode(file.mode);
  writeFileSync(path, markerOf(file), { flag, mode });
  inheritOwner(path);
  try {
    if (file.mode !== undefined) chmodSync(path, mode);
  } catch {
    // Some file systems have no modes. The umask can only have removed permissions.
  }
}

/** Creates the marker and its directory, unless there is a file. */
export function createMarker(file: MirroredFile): void {
  createDirectories(dirname(file.path));
  try {
    writeMarker(file.path, file, 'wx');
  } catch (error) {
    if (codeOf(error) !== 'EEXIST') throw error;
  }
}

/**
 * Replaces the file with the marker. With `keeps`, or if it has a journal, the file moves into the sidecar under `label`,
 * and its new path is returned. With `nothing`, not even a journal is kept. The caller holds the lock. `isInPlace` comes
 * from `withCopy`.
 */
export function placeMarker(
  sidecar: Sidecar,
  file: MirroredFile,
  keeps: boolean | 'nothing',
  label: string = timeLabel(),
  isInPlace: boolean = false,
): string | null {
  const { path, name, cluster, database } = file;
  const isKept = keeps !== 'nothing' && (keeps || journalBeside(path));
  const keptName = isKept ? `original-${label}.db` : null;
  if (isInPlace) overwriteFile(sidecar, markerOf(file), keptName);
  else {
    const marker = sidecar.pathOf('marker');
    const replaced = statSync(path, { throwIfNoEntry: false });
    writeMarker(marker, file, 'w');
    if (replaced !== undefined) copyPermissions(replaced, marker);
    sidecar.replaceFile(marker, keptName);
  }
  const kept = keptName && ([keptName, stateOf(sidecar.pathOf(keptName))] as const);
  sidecar.writeRecord({
    cluster,
    id: database,
    database: name,
    kept: kept || sidecar.readRecord()?.kept,
  });
  return keptName && sidecar.pathOf(keptName);
}

/** Creates the placeholder and its directory, unless there is a file. */
export function createPlaceholder(path: string): void {
  createDirectories(dirname(path));
  try {
    writeFileSync(path, PLACEHOLDER, { flag: 'wx' });
    inheritOwner(path);
  } catch (error) {
    if (codeOf(error) !== 'EEXIST') throw error;
  }
}

/** Replaces the file with the placeholder. If it has data, it moves into the sidecar, and its name there is returned. The caller holds the lock. */
export function placePlaceholder(sidecar: Sidecar): string | null {
  const { file } = sidecar;
  const isKept = hasData(inspect(file)) || journalBeside(file);
  const keptName = isKept ? `original-${timeLabel()}.db` : null;
  const placeholder = sidecar.pathOf('marker');
  writeFileSync(placeholder, PLACEHOLDER);
  copyPermissions(statSync(file), placeholder);
  sidecar.replaceFile(placeholder, keptName);
  return keptName;
}

/** Keeps the file in its sidecar, and leaves nothing at its path. Returns its new path. */
export function setAsideFile(sidecar: Sidecar): string {
  const keptName = `original-${timeLabel()}.db`;
  sidecar.keepFile(keptName);
  removeEntry(sidecar.file);
  sidecar.removeRecord();
  sidecar.markWal(false);
  sidecar.markTimeline(undefined);
  return sidecar.pathOf(keptName);
}

function timeLabel(): string {
  return new Date().toISOString().replace(/\D/g, '');
}

/** Gives a mirror or marker to another database with the same content, or tells it its new path. */
export async function restamp(
  sidecar: Sidecar,
  lock: MirrorLock,
  file: MirroredFile,
  index?: LogIndex,
): Promise<void> {
  const { path, name, cluster, database } = file;
  await new Journal(sidecar, lock).recover();
  const found = inspect(path);
  if (found.stamp === undefined || !hasData(found))
    return void placeMarker(sidecar, file, found.kind === 'ordinary');
  const record = sidecar.readRecord();
  const isUntouched = record?.state === stateOf(path);
  const stamp = { cluster, database, index: index ?? found.stamp.index, place: placeOf(path) };
  const { atime, mtime } = statSync(path);
  sidecar.removeRecord();
  if (found.kind === 'marker')
    writeStart(path, paddedMarker(markerOf({ ...file, isEncrypted: true }, stamp.index)));
  else
    editHeader(path, (header) =>
      stampHeader(header, stamp, headerField(header, HEADER.changeCounter)),
    );
  keepTimes(path, atime, mtime);
  const isKnown = (known?: LogIndex): boolean => isUntouched && known === found.stamp.index;
  const content = isKnown(record?.content?.index)
    ? { ...record!.content!, index: stamp.index }
    : undefined;
  const copyIndex = isKnown(record?.copyIndex) ? stamp.index : undefined;
  sidecar.writeRecord({
    cluster,
    id: database,
    database: name,
    content,
    copyIndex,
    kept: record?.kept,
  });
}

/** For a write that leaves the data as it was, because programs prune their backups by age. */
export function keepTimes(path: string, atime: Date, mtime: Date): void {
  try {
    utimesSync(path, atime, mtime);
  } catch {
    // Only the owner can set them.
  }
}

/** Gives a mirror that has just been downloaded the time of its data. */
export function restoreTime(
  sidecar: Sidecar,
  modifiedAt: number,
  timeoutMs: number,
): Promise<void> {
  return withMirrorLock(sidecar, timeoutMs, () => {
    const record = sidecar.readRecord();
    if (record?.state !== stateOf(sidecar.file)) return;
    keepTimes(sidecar.file, new Date(), new Date(modifiedAt));
    sidecar.writeRecord(record);
  });
}
