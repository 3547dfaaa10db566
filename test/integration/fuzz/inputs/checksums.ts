/** Mutators that repair checksums and lengths afterwards, so that the input reaches the decoder. */
import { crc32c } from '../../../../src/util/crc32c.ts';
import { ENTRY_HEADER_BYTES } from '../../../../src/wire/entry.ts';
import { mutateBytes } from '../harness/mutate.ts';
import type { Mutator } from '../harness/target.ts';

export function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
}

/** Mutates, then lets `seal` repair a header of `headerBytes` bytes. */
export function sealing(
  headerBytes: number,
  seal: (bytes: Uint8Array, view: DataView) => void,
): Mutator {
  return (valid, random) => {
    const bytes = mutateBytes(valid, random);
    if (bytes.length >= headerBytes) seal(bytes, viewOf(bytes));
    return bytes;
  };
}

/** For an entry of the log. */
export const SEALED_ENTRY: Mutator = sealing(ENTRY_HEADER_BYTES, (bytes, view) => {
  view.setUint32(0, bytes.length, true);
  view.setUint32(4, crc32c(bytes, 8), true);
});

/** For an identity or a manifest: magic, version, length and checksum of the payload. */
export const SEALED_FILE: Mutator = sealing(16, (bytes, view) => {
  view.setUint32(8, bytes.length - 16, true);
  view.setUint32(12, crc32c(bytes, 16), true);
});
