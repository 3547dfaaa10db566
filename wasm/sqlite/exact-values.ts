/** Copies values between a statement and the encoding of `writeValue`. Unlike JavaScript values, it preserves invalid UTF-8. */

import type { ByteReader, ByteWriter } from '../../src/wire/bytes.ts';
import {
  readValue,
  TAG_BLOB,
  TAG_NULL,
  TAG_REAL,
  TAG_TEXT,
  writeValue,
} from '../../src/wire/value.ts';
import type { Connection, Statement } from '../engine.ts';
import { SQLITE, VALUE_TYPE } from './codes.ts';
import { plainError } from './errors.ts';
import { writeBytes, writeInteger } from './record.ts';
import { type CompiledStatement, type StatementOwner, TYPE_BIG_INTEGER } from './statement.ts';

/** Binds the next values of `input` to all parameters. */
export function bindExact(statement: Statement, input: ByteReader): void {
  for (let index = 1; index <= statement.parameterCount; index++) {
    const tag = input.bytes[input.at];
    if (tag === TAG_TEXT) {
      input.skip(1);
      const length = input.uint();
      input.skip(length);
      statement.bindTextBytes(index, input.bytes, input.at - length, input.at);
    } else if (tag === TAG_REAL) statement.bindReal(index, readValue(input) as number);
    else statement.bind(index, readValue(input));
  }
}

/** Appends a column of the current row. */
export function writeExact(
  out: ByteWriter,
  connection: Connection,
  statement: Statement,
  column: number,
): void {
  const { instance } = connection as unknown as StatementOwner;
  const cell = (statement as CompiledStatement).cell(column);
  const { i32, f64 } = instance;
  const at = cell >> 2;
  const type = i32[at];
  if (type === VALUE_TYPE.TEXT || type === VALUE_TYPE.BLOB) {
    const isText = type === VALUE_TYPE.TEXT;
    if (isText && i32[at + 2] === 0) throw plainError(SQLITE.NOMEM, 'out of memory');
    writeBytes(out, isText ? TAG_TEXT : TAG_BLOB, instance.u8, i32[at + 2]!, i32[at + 1]!);
  } else if (type === VALUE_TYPE.REAL) {
    out.u8(TAG_REAL);
    out.f64(f64[(cell >> 3) + 1]!);
  } else if (type === VALUE_TYPE.INTEGER) writeInteger(out, f64[(cell >> 3) + 1]!, false);
  else if (type === TYPE_BIG_INTEGER) writeValue(out, instance.int64(cell + 8));
  else out.u8(TAG_NULL);
}
