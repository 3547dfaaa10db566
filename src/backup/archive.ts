import { QuorliteError } from '../wire/error.ts';
import { storedBase } from './format/base.ts';
import { readChain } from './format/catalog.ts';
import { storedPieces } from './format/log.ts';
import { headKey } from './format/names.ts';
import { encodeObject, type HeadHeader } from './format/object.ts';
import type { BackupStore } from './stores/contract.ts';

const BLOCK_BYTES = 512;

/**
 * Yields a tar file of a chain's newest base and the log after it. Objects are copied as stored, so
 * they stay encrypted, and the unpacked file is a valid backup directory.
 * Throws `NOT_FOUND`, or `CORRUPT` at a damaged object.
 */
export async function* archiveOf(
  store: BackupStore,
  name: string,
): AsyncGenerator<Uint8Array, void> {
  const chain = await readChain(store, name);
  if (chain === null) {
    throw new QuorliteError(
      'NOT_FOUND',
      `there is no backup ${JSON.stringify(name.slice(0, 64))}`,
      {
        hint: 'run quorlite backup list to see the backup names',
      },
    );
  }
  const { writtenAt, tail, end } = chain;
  const base = chain.bases.at(-1)!;
  // The head comes first, so that a truncated file is recognized as missing log pieces.
  const head: HeadHeader = { base: base.name, piece: tail?.first ?? 0 };
  yield* member(headKey(name), await encodeObject(headKey(name), head), writtenAt);
  for await (const { key, bytes } of storedBase(store, base)) yield* member(key, bytes, writtenAt);
  for await (const { key, bytes, header } of storedPieces(store, base)) {
    yield* member(key, bytes, writtenAt);
    if (header.index >= end.index) break;
  }
  yield new Uint8Array(2 * BLOCK_BYTES);
}

/** One POSIX ustar member. Keys are ASCII and fit its 100-byte name field. */
function member(key: string, bytes: Uint8Array, wallMs: number): Uint8Array[] {
  const header = new Uint8Array(BLOCK_BYTES);
  const write = (at: number, text: string): void => header.set(new TextEncoder().encode(text), at);
  const octal = (value: number, digits: number): string =>
    `${value.toString(8).padStart(digits, '0')}\0`;
  write(0, key);
  write(100, octal(0o600, 7) + octal(0, 7) + octal(0, 7));
  write(124, octal(bytes.length, 11) + octal(Math.floor(wallMs / 1000), 11));
  write(148, '        0');
  write(257, 'ustar\u000000');
  const checksum = header.reduce((sum, byte) => sum + byte, 0);
  write(148, octal(checksum, 6));
  return [header, bytes, new Uint8Array(-bytes.length & (BLOCK_BYTES - 1))];
}
