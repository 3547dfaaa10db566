/**
 * Recognizes what is at a database file's path (decision 0060).
 *
 * A mirror is a SQLite file with write version 3, which every SQLite treats as read-only. The 20 reserved bytes of its
 * header hold a stamp. A marker is a short text in the place of a database that has not been downloaded, or is encrypted.
 * In that case, an encrypted copy follows it (`encrypted-copy.ts`).
 */

import { createHash } from 'node:crypto';
import { existsSync, readSync, statSync, writeSync } from 'node:fs';
import { HEADER, headerField, setHeaderField } from '../../../../wasm/file-header.ts';
import type { Position } from '../../../wire/position.ts';
import { withoutHooks } from '../file-calls/state.ts';
import { SIDECAR_SUFFIX, SIDECAR_TAG } from './file-names.ts';
import { closeMirror, MIRROR_VERSION, openMirror } from './kept-descriptors.ts';

const SQLITE_MAGIC = 'SQLite format 3\0';
const MARKER_MAGIC = 'Quorlite marker 1\n';
const NOT_DOWNLOADED = `The data of this file is in a Quorlite cluster, and has not been downloaded yet.
The application downloads it when it opens the file. To do that now, run: npx quorlite file fetch FILE
`;
/** Its first line is part of the format. */
const ENCRYPTED = `Encrypted.
This file belongs to a Quorlite database. It has no data if this text is all that it contains.
To make it an ordinary SQLite file, set QUORLITE_ENCRYPTION_KEY and run: npx quorlite file release FILE
`;
/** The file of a database without a mirror. No SQLite opens it, as it would an empty file. All of it is part of the format. */
export const PLACEHOLDER = `Quorlite placeholder 1

The data of this file is in a Quorlite cluster, and is not mirrored here.
To make this file a mirror, stop the application, and run: npx quorlite file fetch FILE
`;
/** SQLite does not read a file with a read version above 2. A retired file is whole, but another one has replaced it. */
const READ_VERSION = { usual: 1, torn: 3, retired: 4 } as const;
const STAMP = { cluster: 72, database: 78, index: 82, place: 88, end: 92 } as const;
const HEAD_BYTES = 1024;
/** The size of a marker is never a multiple of this. */
export const LEAST_PAGE_BYTES = 512;

/** The position of a file's content. Drivers keep only the `shortClusterId` of a cluster. */
export interface Stamp extends Position {
  /** See `placeOf`. */
  readonly place: string;
}

export type Found =
  /** `empty` includes the placeholder. `ordinary` is any other file with content, whether or not it is a database. */
  | { readonly kind: 'missing' | 'empty' | 'ordinary'; readonly stamp?: undefined }
  | {
      readonly kind: 'marker';
      readonly stamp: Stamp;
      readonly database: string;
      readonly isEncrypted: boolean;
    }
  /** It is torn while an update is running, and after a crash during one. */
  | { readonly kind: 'mirror'; readonly stamp: Stamp; readonly isTorn: boolean };

export function hasEncryptedCopy(found: Found): boolean {
  return found.kind === 'marker' && found.stamp.index > 0;
}

/** Whether its download is running, or was interrupted. */
export function isBareMarker(found: Found): boolean {
  return found.kind === 'marker' && !hasEncryptedCopy(found);
}

export function hasData(found: Found): boolean {
  return found.kind === 'ordinary' || found.kind === 'mirror' || hasEncryptedCopy(found);
}

/** The part of a cluster's id that fits into a stamp. */
export function shortClusterId(id: string): string {
  return id.slice(-2 * (STAMP.database - STAMP.cluster));
}

/** A hash of a real path. It tells a mirror from a copy of it elsewhere. */
export function placeOf(path: string): string {
  const digits = 2 * (STAMP.end - STAMP.place);
  return createHash('sha256').update(path).digest('hex').slice(0, digits);
}

/**
 * Like `inspect`, for a file that a native SQLite in this process may be using. Closing a descriptor would release its
 * locks, so a database without a sidecar is not opened, and counts as ordinary.
 */
export function glance(path: string): Found {
  return inspect(path, existsSync(`${path}${SIDECAR_SUFFIX}/${SIDECAR_TAG}`));
}

/** A file that cannot be read is `ordinary`. */
export function inspect(path: string, opensDatabases: boolean = true): Found {
  let head: Buffer;
  try {
    const stats = withoutHooks(() => statSync(path));
    if (!stats.isFile()) return { kind: 'ordinary' };
    // SQLite treats a file of one byte as empty.
    if (stats.size <= 1) return { kind: 'empty' };
    if (!opensDatabases && stats.size % LEAST_PAGE_BYTES === 0) return { kind: 'ordinary' };
    head = readStart(path, HEAD_BYTES);
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    return { kind: code === 'ENOENT' || code === 'ENOTDIR' ? 'missing' : 'ordinary' };
  }
  if (head.toString('latin1').startsWith(PLACEHOLDER)) return { kind: 'empty' };
  if (!isMirrorHeader(head)) return readMarker(head.toString('latin1')) ?? { kind: 'ordinary' };
  const isTorn = head[HEADER.readVersion] === READ_VERSION.torn;
  return { kind: 'mirror', stamp: readStamp(head.subarray(STAMP.cluster)), isTorn };
}

/** Whether a regular file starts as a SQLite database does. One that cannot be read may be a database. */
export function isSqliteFile(path: string): boolean {
  try {
    return readStart(path, SQLITE_MAGIC.length).toString() === SQLITE_MAGIC;
  } catch {
    return existsSync(path);
  }
}

export function isMirrorHeader(bytes: Uint8Array): boolean {
  const start = String.fromCharCode(...bytes.subarray(0, SQLITE_MAGIC.length));
  return start === SQLITE_MAGIC && bytes[HEADER.writeVersion] === MIRROR_VERSION;
}

function readStamp(bytes: Buffer): Stamp {
  const field = (from: number, to: number): string =>
    bytes.toString('hex', from - STAMP.cluster, to - STAMP.cluster);
  return {
    cluster: field(STAMP.cluster, STAMP.database),
    database: Number.parseInt(field(STAMP.database, STAMP.index), 16),
    index: Number.parseInt(field(STAMP.index, STAMP.place), 16),
    place: field(STAMP.place, STAMP.end),
  };
}

function stampText({ cluster, database, index, place }: Stamp): string {
  const digits = (value: number, bytes: number): string =>
    value.toString(16).padStart(2 * bytes, '0');
  const numbers =
    digits(database, STAMP.index - STAMP.database) + digits(index, STAMP.place - STAMP.index);
  return cluster + numbers + place;
}

/** Makes page 1 of a database that of its mirror. A new `counter` makes open readers drop their caches. */
export function stampHeader(page: Uint8Array, stamp: Stamp, counter: number): void {
  page[HEADER.writeVersion] = MIRROR_VERSION;
  page.set(Buffer.from(stampText(stamp), 'hex'), STAMP.cluster);
  setHeaderField(page, HEADER.changeCounter, counter);
  setHeaderField(page, HEADER.validFor, counter);
}

/** The header with which SQLite refuses to read the file until it has `page`. A reader caches it, so its counter differs. */
export function tornHeader(page: Uint8Array): Uint8Array {
  const header = new Uint8Array(page.subarray(0, HEADER.bytes));
  header[HEADER.readVersion] = READ_VERSION.torn;
  setHeaderField(header, HEADER.changeCounter, headerField(page, HEADER.changeCounter) - 1);
  return header;
}

/** Makes the next read of each connection fail. A copy that the application is making remains valid (`clearStamp`). */
export function retireHeader(header: Uint8Array): void {
  if (header[HEADER.readVersion] !== READ_VERSION.usual) return;
  const counter = headerField(header, HEADER.changeCounter) + 1;
  header[HEADER.readVersion] = READ_VERSION.retired;
  setHeaderField(header, HEADER.changeCounter, counter);
  setHeaderField(header, HEADER.validFor, counter);
}

/** Makes the header of a mirror that of an ordinary file. */
export function clearStamp(header: Uint8Array): void {
  header[HEADER.writeVersion] = 1;
  if (header[HEADER.readVersion] === READ_VERSION.retired)
    header[HEADER.readVersion] = READ_VERSION.usual;
  header.fill(0, STAMP.cluster, STAMP.end);
}

function readStart(path: string, length: number): Buffer {
  const bytes = Buffer.alloc(length);
  withFile(path, 'r', (descriptor) => readSync(descriptor, bytes, 0, length, 0));
  return bytes;
}

/** Replaces the start of a file in place. */
export function writeStart(path: string, bytes: Uint8Array): void {
  withFile(path, 'r+', (descriptor) => writeSync(descriptor, bytes, 0, bytes.length, 0));
}

/** Changes the header of a mirror in place. A single small write is atomic. */
export function editHeader(path: string, edit: (header: Uint8Array) => void): void {
  withFile(path, 'r+', (descriptor) => {
    const header = new Uint8Array(HEADER.bytes);
    readSync(descriptor, header, 0, header.length, 0);
    edit(header);
    writeSync(descriptor, header, 0, header.length, 0);
  });
}

export function markerText(stamp: Stamp, database: string, isEncrypted: boolean): string {
  const explanation = isEncrypted ? ENCRYPTED : NOT_DOWNLOADED;
  return `${MARKER_MAGIC}${stampText(stamp)} ${database}\n\n${explanation}`;
}

function readMarker(text: string): Found | null {
  if (!text.startsWith(MARKER_MAGIC)) return null;
  const [, stamp, database] = /^([0-9a-f]{40}) (\S+)\n/.exec(text.slice(MARKER_MAGIC.length)) ?? [];
  if (stamp === undefined || database === undefined) return null;
  const isEncrypted = text.includes('\n\nEncrypted.\n');
  return { kind: 'marker', stamp: readStamp(Buffer.from(stamp, 'hex')), database, isEncrypted };
}

function withFile(path: string, flags: 'r' | 'r+', use: (descriptor: number) => void): void {
  const descriptor = openMirror(path, flags);
  try {
    use(descriptor);
  } finally {
    closeMirror(descriptor);
  }
}

/** Whether the file has as many pages as its header says. */
export function isWholeDatabase(path: string): boolean {
  const size = statSync(path, { throwIfNoEntry: false })?.size ?? 0;
  if (size < LEAST_PAGE_BYTES) return false;
  const head = readStart(path, HEADER.bytes);
  // A page size of 1 means 65,536.
  const stored = head.readUInt16BE(HEADER.pageSize);
  const pageBytes = stored === 1 ? 65_536 : stored;
  return size === pageBytes * head.readUInt32BE(HEADER.pageCount);
}
