/** Bounds the memory of decoding a client's bytes: an empty blob takes two bytes, and 200 once decoded. */

import { QuorliteError } from '../util/error.ts';
import { ByteReader } from './bytes.ts';

/** Enough for the most parameters that SQLite accepts, even if all are blobs. */
export const STATEMENT_OVERHEAD_BYTES: number = 8 * 1024 * 1024;
/** No byte of input adds more than this to `overhead`. */
export const MAX_OVERHEAD_PER_BYTE = 128;

const SLOT_BYTES = 8;
/** A string, and the statement or field that it may name. */
const TEXT_BYTES = 64;
const VALUE_TEXT_BYTES = 16;
const BLOB_BYTES = 200;

/** A reader that throws `ENTRY_TOO_LARGE` when the decoded values would take too much memory. */
export class MeteredReader extends ByteReader {
  /** Estimated memory of what was decoded, apart from the contents of strings and blobs. */
  overhead = 0;
  readonly #maxOverhead: number;

  constructor(maxOverhead: number, bytes: Uint8Array, start?: number, end?: number) {
    super(bytes, start, end);
    this.#maxOverhead = maxOverhead;
  }

  /** Every value begins with a tag byte. */
  override u8(): number {
    if ((this.overhead += SLOT_BYTES) > this.#maxOverhead) throw tooManyValues(this.#maxOverhead);
    return super.u8();
  }

  override text(): string {
    this.overhead += TEXT_BYTES;
    return super.text();
  }

  override wholeText(): string {
    this.overhead += VALUE_TEXT_BYTES;
    return super.wholeText();
  }

  override blob(): Uint8Array {
    this.overhead += BLOB_BYTES;
    return super.blob();
  }
}

export function tooManyValues(maxBytes: number): QuorliteError {
  return new QuorliteError(
    'ENTRY_TOO_LARGE',
    `the request has too many values: they would take more than ${maxBytes} bytes of memory`,
    { hint: 'send them in several requests' },
  );
}
