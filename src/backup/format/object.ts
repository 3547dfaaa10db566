/**
 * Format of every backup object: one header line, then the body.
 *
 *     quorlite-backup FORMAT CRC32C-OF-THE-JSON {"key":…,"sha256":…,…}
 *
 * The header is never encrypted and contains no user data. Nodes can therefore list, continue,
 * prune and check backups that they cannot decrypt.
 */
import { crc32c } from '../../util/crc32c.ts';
import { QuorliteError } from '../../util/error.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { join, sha256 } from '../bytes.ts';
import type { BackupStore, Bytes } from '../stores/contract.ts';

export const BACKUP_FORMAT = 1;
const MAX_LINE_BYTES = 2048;

type Fields = { readonly [name: string]: (value: unknown) => boolean };
const isCount = Number.isSafeInteger;
const isTime = Number.isFinite;
const isString = (value: unknown): boolean => typeof value === 'string';
const isStringArray = (value: unknown): boolean => Array.isArray(value) && value.every(isString);

/** The header fields that readers depend on, by key pattern (see `object-keys.ts`). */
const FIELDS: readonly (readonly [RegExp, Fields])[] = [
  [
    /\/base\//,
    {
      index: isCount,
      piece: isCount,
      parts: isCount,
      wall: isTime,
      takenAt: isTime,
      keys: isStringArray,
    },
  ],
  [/\/parts\//, { file: isCount, offset: isCount }],
  [
    /\/log\//,
    {
      first: isCount,
      index: isCount,
      wall: isTime,
      keys: (value) => value === undefined || isStringArray(value),
    },
  ],
  [/\/head$/, { base: isString, piece: isCount }],
  [/^newest$/, { chain: isString }],
  [/^gaps\//, { problem: isString, foundAt: isTime }],
  [/^undo\//, { index: isCount }],
];

export interface Position {
  readonly index: LogIndex;
  /** The log's clock at the entry, in milliseconds since 1970. */
  readonly wall: number;
  /** The entry's checksum, which distinguishes diverged histories; 0 if unknown. */
  readonly crc: number;
}

/** Header of a log piece. The position is that of its last entry. */
export interface PieceHeader extends Position {
  readonly first: LogIndex;
  /** The time that leaders have spent applying entries since the newest base. It only schedules the next base. */
  readonly replayMs?: number;
  /** Fingerprints of the keys that decrypt the piece, if they differ from those of the chain's bases. */
  readonly keys?: readonly string[];
}

/** Header of a base's manifest. */
export interface BaseHeader extends Position {
  /** The writer's clock when the checkpoint was taken. */
  readonly takenAt: number;
  /** First index of the piece where the log after this base starts; at most `index` + 1. */
  readonly piece: LogIndex;
  readonly parts: number;
  /** Total size of the checkpoint's files, and of the stored parts. */
  readonly bytes: number;
  readonly storedBytes: number;
  readonly engine: string;
  /** Fingerprints of the keys that decrypt the base; empty if it is not encrypted. */
  readonly keys: readonly string[];
}

export interface HeadHeader {
  readonly base: string;
  /** First index of a piece that is known to exist; 0 if there is none. */
  readonly piece: LogIndex;
}

/** An object whose checksums have been verified. */
export interface StoredObject<H> {
  readonly key: string;
  readonly header: H;
  readonly body: Bytes;
  /** Header line and body. */
  readonly bytes: Bytes;
}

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

/** Writes an object, overwriting any with the same key. */
export async function putObject(
  store: Pick<BackupStore, 'put' | 'sha256'>,
  key: string,
  header: object,
  body?: Bytes,
): Promise<void> {
  await store.put(key, await encodeObject(key, header, body, store.sha256));
}

/** Returns null if the object does not exist. Throws `CORRUPT`, `NOT_SUPPORTED`. */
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

/** Like `getObject`, but reads only the header. */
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
  const fields = FIELDS.find(([pattern]) => pattern.test(key))?.[1] ?? {};
  for (const [name, isValid] of Object.entries(fields))
    if (!isValid(header[name])) throw damaged(key, `has no ${name} in its first line`);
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

/** `damageIn` reads the key from this message. */
export function damaged(key: string, problem: string): QuorliteError {
  return new QuorliteError('CORRUPT', `the backup is damaged: ${key} ${problem}`);
}

export function isDamage(error: unknown): error is QuorliteError {
  return error instanceof QuorliteError && error.code === 'CORRUPT';
}

/** Resolves to null on `CORRUPT`, and appends the error's message to `problems`. */
export async function unlessDamaged<T>(read: Promise<T>, problems?: string[]): Promise<T | null> {
  try {
    return await read;
  } catch (error) {
    if (!isDamage(error)) throw error;
    problems?.push(error.message);
    return null;
  }
}
