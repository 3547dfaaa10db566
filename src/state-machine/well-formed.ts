/** Whether the bytes of an operation are one. It may have a hundred thousand texts, of which nobody needs a string. */
import { ByteReader, refuseNoUtf8 } from '../wire/bytes.ts';
import {
  type DecodedStatement,
  Op,
  readOperation,
  readStatement,
  readTransaction,
} from '../wire/operation.ts';
import { readParams } from '../wire/value.ts';

/** Texts of so many bytes are looked at faster by others. */
const LONG_TEXT = 1024;

/** Throws `BAD_REQUEST` where `decodeOperation` would. */
export function refuseMalformed(body: Uint8Array): void {
  if (body[0] === Op.txn) callsOf(body);
  else readOperation(new Look(body));
}

/** The statements of a transaction, of which only operations of modules have their texts and values. Throws `BAD_REQUEST`. */
export function callsOf(body: Uint8Array): readonly DecodedStatement[] {
  const look = new Look(body, 1);
  const { statements } = readTransaction(look, () => {
    const { at } = look;
    const statement = readStatement(look, () => void readParams(look));
    return statement.call ? readStatement(new ByteReader(body, at)) : statement;
  });
  look.finish();
  return statements;
}

/** Where the statement of a transaction ends that begins at `at`. Throws `BAD_REQUEST`. */
export function endOfEncoded(bytes: Uint8Array, at: number, end: number): number {
  const look = new Look(bytes, at, end);
  readStatement(look);
  return look.at;
}

/** Takes texts for empty that can be decoded. */
class Look extends ByteReader {
  override text(): string {
    const length = this.uint();
    const from = this.at;
    this.skip(length);
    if (length >= LONG_TEXT || !isAscii(this.bytes, from, this.at)) {
      refuseNoUtf8(this.bytes.subarray(from, this.at));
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
