/**
 * Checks that an operation is well-formed without creating its strings, of which it may have a
 * hundred thousand.
 */
import { ByteReader, refuseInvalidUtf8 } from '../../wire/bytes.ts';
import { HELD_LOCK } from '../../wire/held-lock.ts';
import { HOLD } from '../../wire/modules/locks/fencing.ts';
import { type DecodedStatement, lockOffset, Op } from '../../wire/operation.ts';
import { readOperation, readStatement, readTransaction } from '../../wire/operation-reader.ts';
import { readParams } from '../../wire/value.ts';
import { type Features, featureOperationAt } from '../features.ts';

/** From this size on, the platform's decoder is faster than a loop. */
const LONG_TEXT = 1024;

/** Throws `BAD_REQUEST` where `decodeOperation` would. */
export function refuseMalformed(features: Features, body: Uint8Array): void {
  const operation = featureOperationAt(features, body, 0);
  if (operation?.refuseMalformed) operation.refuseMalformed(body);
  else if (body[0] === Op.txn) callsOf(body);
  else readOperation(new ValidatingReader(body));
}

/**
 * The statements of a transaction. Only module operations have their strings and values decoded.
 * For a `batch` or `migrate` with a lock, the result is the check of that lock. Throws `BAD_REQUEST`.
 */
export function callsOf(body: Uint8Array): readonly DecodedStatement[] {
  const lockAt = lockOffset(body, 0);
  if (lockAt > 0) {
    const { key, token } = HELD_LOCK.read(new ByteReader(body, lockAt));
    const params = [key, token];
    return [{ sql: HOLD.name, params, many: undefined, expect: undefined, call: true }];
  }
  const reader = new ValidatingReader(body, 1);
  const { statements } = readTransaction(reader, () => {
    const { at } = reader;
    const statement = readStatement(reader, () => void readParams(reader));
    return statement.call ? readStatement(new ByteReader(body, at)) : statement;
  });
  reader.finish();
  return statements;
}

/** The end of the encoded transaction statement that begins at `at`. Throws `BAD_REQUEST`. */
export function endOfEncoded(bytes: Uint8Array, at: number, end: number): number {
  const reader = new ValidatingReader(bytes, at, end);
  readStatement(reader);
  return reader.at;
}

/** A reader that validates strings and returns them as empty. */
export class ValidatingReader extends ByteReader {
  override text(): string {
    const length = this.uint();
    const from = this.at;
    this.skip(length);
    if (length >= LONG_TEXT || !isAscii(this.bytes, from, this.at)) {
      refuseInvalidUtf8(this.bytes.subarray(from, this.at));
    }
    return '';
  }

  override wholeText(): string {
    return this.text();
  }
}

function isAscii(bytes: Uint8Array, from: number, to: number): boolean {
  for (let i = from; i < to; i++) if (bytes[i]! > 127) return false;
  return true;
}
