/**
 * Storage format of a base (a full backup). The checkpoint's files are split into parts of up to
 * 8 MiB, one object each. A manifest is written last; its body is the state hash (text) and the
 * checkpoint's own manifest (blob).
 */
import type { SnapshotReader } from '../../storage/contract.ts';
import { QuorliteError } from '../../util/error.ts';
import { ByteReader, ByteWriter } from '../../wire/bytes.ts';
import { readAhead } from '../async-helpers.ts';
import type { BackupStore, Bytes } from '../stores/contract.ts';
import type { Codec } from './codec.ts';
import { type BaseHeader, damaged, getObject, putObject, type StoredObject } from './object.ts';
import { baseKey, partKey } from './object-keys.ts';

export const PART_BYTES: number = 8 * 1024 * 1024;
/** Bytes read from disk and compressed per event-loop tick. */
const READ_BYTES = 128 * 1024;
/** Parts fetched and decoded concurrently. */
const PARTS_AHEAD = 3;

export interface Base extends BaseHeader {
  readonly chain: string;
  readonly name: string;
}

/** The position of a part, as passed to `SnapshotReceiver.write`. */
export interface PartHeader {
  readonly file: number;
  readonly offset: number;
}

export interface BaseSource extends Pick<BaseHeader, 'takenAt' | 'crc' | 'piece'> {
  readonly snapshot: SnapshotReader;
  /** `databases.hash()` at the snapshot's index. */
  readonly hash: string;
  /** The size of the next part. */
  partBytes(): number;
  /** Awaited before each read. It yields to the node, and throws to abort the backup. */
  rest?(): Promise<void>;
}

export interface OpenBase {
  readonly hash: string;
  /** For `SnapshotStore.receive`. */
  readonly manifest: Uint8Array;
  /** Yields the parts in order. Throws `CORRUPT` with the key of a damaged part. */
  parts(): AsyncIterable<PartHeader & { readonly bytes: Bytes }>;
}

/** Stores a base under `name`, one part at a time. The caller closes the snapshot. */
export async function writeBase(
  store: Pick<BackupStore, 'put' | 'sha256'>,
  codec: Codec,
  chain: string,
  source: BaseSource,
  name: string,
): Promise<Base> {
  const { meta, files, manifest } = source.snapshot;
  const sizes = { parts: 0, bytes: 0, storedBytes: 0 };
  for (const [file, { bytes }] of files.entries()) {
    for (let offset = 0, end = 0; offset < bytes; offset = end) {
      end = Math.min(offset + source.partBytes(), bytes);
      const body = await codec.seal(readPart(source, { file, offset }, end));
      await putObject(store, partKey(chain, name, sizes.parts++), { file, offset }, body);
      sizes.bytes += end - offset;
      sizes.storedBytes += body.length;
    }
  }
  const { index, wall, engine } = meta;
  const { takenAt, crc, piece } = source;
  const header = { index, wall, crc, takenAt, piece, ...sizes, engine, keys: codec.sealsFor };
  const out = new ByteWriter();
  out.text(source.hash);
  out.blob(manifest);
  await putObject(store, baseKey(chain, name), header, await codec.seal(out.take() as Bytes));
  return { ...header, chain, name };
}

async function* readPart(
  source: BaseSource,
  { file, offset }: PartHeader,
  end: number,
): AsyncGenerator<Bytes> {
  for (let at = offset; at < end; at += READ_BYTES) {
    await source.rest?.();
    yield source.snapshot.read(file, at, Math.min(READ_BYTES, end - at)) as Bytes;
  }
}

/** Throws `FORBIDDEN` if the codec lacks the private key, or `CORRUPT`. */
export async function openBase(store: BackupStore, codec: Codec, base: Base): Promise<OpenBase> {
  requireKey(codec, base);
  const { key, body } = await required(store, baseKey(base.chain, base.name));
  return {
    ...readManifest(key, await codec.open(key, body)),
    parts: () =>
      readAhead(partKeys(base), PARTS_AHEAD, async (name) => {
        const part = await required<PartHeader>(store, name);
        return { ...part.header, bytes: await codec.open(name, part.body) };
      }),
  };
}

function readManifest(key: string, bytes: Bytes): Pick<OpenBase, 'hash' | 'manifest'> {
  const input = new ByteReader(bytes);
  try {
    return { hash: input.text(), manifest: input.blob() };
  } catch (error) {
    throw damaged(key, `cannot be read: ${(error as Error).message}`);
  }
}

/** Yields the parts and then the manifest, without decrypting them. Throws `CORRUPT`. */
export async function* storedBase(
  store: BackupStore,
  base: Base,
): AsyncGenerator<StoredObject<object>> {
  for (const key of partKeys(base)) yield await required(store, key);
  yield await required(store, baseKey(base.chain, base.name));
}

export function* partKeys({ chain, name, parts }: Base): Generator<string> {
  for (let part = 0; part < parts; part++) yield partKey(chain, name, part);
}

async function required<H>(store: BackupStore, key: string): Promise<StoredObject<H>> {
  const object = await getObject<H>(store, key);
  if (object === null) throw damaged(key, 'is missing');
  return object;
}

/** Throws `FORBIDDEN`. */
export function requireKey({ opensFor }: Codec, { keys }: Pick<Base, 'keys'>): void {
  if (keys.length === 0 || keys.some((key) => opensFor.includes(key))) return;
  const given =
    opensFor.length === 0 ? 'no private key was given' : `not to ${opensFor.join(', ')}`;
  throw new QuorliteError(
    'FORBIDDEN',
    `the backup is encrypted to the key ${keys.join(', ')}, ${given}`,
    {
      hint: 'pass the key file from quorlite backup keygen that contains this fingerprint',
    },
  );
}
