/**
 * How every object of a backup is laid out, and when it is refused as damaged or too new. One line of text, then the body:
 *
 *     quorlite-backup FORMAT CRC32C-OF-THE-JSON {"key":…,"sha256":…,…}
 *
 * The line is never encrypted, and holds nothing of the data: servers list, continue, prune and check backups that they cannot read.
 */
import { crc32c } from '../../wire/crc32c.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { QuorliteError } from '../../wire/error.ts';
import { join, sha256 } from '../bytes.ts';
import type { BackupStore, Bytes } from '../stores/contract.ts';

/** Number of the format that this release writes and reads. */
export const BACKUP_FORMAT = 1;
const MAX_LINE_BYTES = 2048;

type Fields = { readonly [name: string]: (value: unknown) => boolean };
const isCount = Number.isSafeInteger;
const isTime = Number.isFinite;
const isText = (value: unknown): boolean => typeof value === 'string';
const areTexts = (value: unknown): boolean => Array.isArray(value) && value.every(isText);

/** What readers go on with of a line, by the place of its object (`names.ts`). */
const FIELDS: readonly (readonly [RegExp, Fields])[] = [
  [
    /\/base\//,
    {
      index: isCount,
      piece: isCount,
      parts: isCount,
      wall: isTime,
      takenAt: isTime,
      keys: areTexts,
    },
  ],
  [/\/parts\//, { file: isCount, offset: isCount }],
  [/\/log\//, { first: isCount, index: isCount, wall: isTime }],
  [/\/head$/, { base: isText, piece: isCount }],
  [/^newest$/, { chain: isText }],
];

/** A place in the log. */
export interface Position {
  readonly index: LogIndex;
  /** The log's clock there, milliseconds since 1970. */
  readonly wall: number;
  /** The entry's checksum, which tells two histories apart; 0 when unknown. */
  readonly crc: number;
}

/** What the line of a piece says; the position is that of its last entry. */
export interface PieceHeader extends Position {
  readonly first: LogIndex;
}

/** What the line of a base's manifest says. */
export interface BaseHeader extends Position {
  /** The writer's clock when it was cut. */
  readonly takenAt: number;
  /** First index of the piece from which the log behind it is followed: at most `index` + 1. */
  readonly piece: LogIndex;
  readonly parts: number;
  /** Of its files, and of its parts as they are stored. */
  readonly bytes: number;
  readonly storedBytes: number;
  readonly engine: string;
  /** Fingerprints of the keys that open it; none: it is not encrypted. */
  readonly keys: readonly string[];
}

/** What the head of a chain says. */
export interface HeadHeader {
  readonly base: string;
  /** First index of a piece that is there; 0 when none is. */
  readonly piece: LogIndex;
}

/** An object that has passed its checksums. */
export interface StoredObject<H> {
  readonly key: string;
  readonly header: H;
  readonly body: Bytes;
  /** Line and body. */
  readonly bytes: Bytes;
}

/** The bytes to store under `key`. */
export async function encodeObject(
  key: string,
  header: object,
  body: Bytes = new Uint8Array(0),
  hash: typeof sha256 = sha256,
): Promise<Bytes> {
  const json = JSON.stringify({ key, sha256: await hash(body), ...header });
  const line = `quorlite-backup ${BACKUP_FORMAT} ${checksum(json)} ${json}\n`;
  return join([new TextEncoder().encode(line), body]);
}

/** Writes an object, over whatever has its key. */
export async function putObject(
  store: Pick<BackupStore, 'put' | 'sha256'>,
  key: string,
  header: object,
  body?: Bytes,
): Promise<void> {
  await store.put(key, await encodeObject(key, header, body, store.sha256));
}

/** Null when there is none. Throws `CORRUPT`, `NOT_SUPPORTED`. */
export async function getObject<H>(
  store: BackupStore,
  key: string,
): Promise<StoredObject<H> | null> {
  const bytes = await store.get(key);
  if (bytes === null) return null;
  const { header, hash } = decodeLine<H>(key, bytes);
  const body = bytes.subarray(bytes.indexOf(10) + 1);
  if ((await (store.sha256 ?? sha256)(body)) !== hash) throw damaged(key, 'fails its checksum');
  return { key, header, body, bytes };
}

/** The same of its line alone. */
export async function getHeader<H>(store: BackupStore, key: string): Promise<H | null> {
  const bytes = await store.get(key, MAX_LINE_BYTES);
  return bytes === null ? null : decodeLine<H>(key, bytes).header;
}

function decodeLine<H>(key: string, bytes: Bytes): { header: H; hash: string } {
  const text = new TextDecoder().decode(bytes.subarray(0, MAX_LINE_BYTES));
  const [, format, sum, json] = /^quorlite-backup ([1-9]\d*) (\w+) (\{.*\})\n/.exec(text) ?? [];
  if (json === undefined || sum !== checksum(json)) throw damaged(key, 'has no valid first line');
  if (Number(format) !== BACKUP_FORMAT) {
    throw new QuorliteError('NOT_SUPPORTED', `${key} has the backup format ${format}`, {
      hint: 'use the newer Quorlite release that wrote it',
    });
  }
  const { key: own, sha256: hash, ...header } = fieldsOf(key, json);
  if (own !== key) throw damaged(key, 'was written under another name');
  const fields = FIELDS.find(([place]) => place.test(key))?.[1] ?? {};
  for (const [name, isRight] of Object.entries(fields))
    if (!isRight(header[name])) throw damaged(key, `has no ${name} in its first line`);
  return { header: header as H, hash: hash as string };
}

function fieldsOf(key: string, json: string): { readonly [name: string]: unknown } {
  try {
    return JSON.parse(json);
  } catch {
    throw damaged(key, 'has no valid first line');
  }
}

function checksum(json: string): string {
  return crc32c(new TextEncoder().encode(json)).toString(16);
}

/** A `CORRUPT` that names the object. */
export function damaged(key: string, problem: string): QuorliteError {
  return new QuorliteError('CORRUPT', `the backup is damaged: ${key} ${problem}`);
}

/** Null in the place of what is damaged; `problems` gets the sentence. */
export async function unlessDamaged<T>(read: Promise<T>, problems?: string[]): Promise<T | null> {
  try {
    return await read;
  } catch (error) {
    if (!(error instanceof QuorliteError) || error.code !== 'CORRUPT') throw error;
    problems?.push(error.message);
    return null;
  }
}
