/**
 * Marks the SQL writes of a client whose `'localtime'` is not UTC. From feature level 8, a marked statement fails on every
 * replica if it converts to or from local time. No check before the log could tell, because the modifier may come from a
 * row, a default, a view or a trigger. Release 0.7 ignores the marks.
 */
import { ByteReader, type ByteWriter } from './bytes.ts';
import { LAYOUTS, Op, STEP_CODE, writeOperation } from './operation.ts';
import { decodeStep } from './transaction-steps.ts';

/** The mark among the flags of each operation, and of a statement in a step or a transcript. */
export const OUTSIDE_UTC = { execute: 64, txnOrBatch: 8, statement: 64 } as const;

export function takesTimeZoneMark(code: number): boolean {
  return code <= Op.migrate || code === STEP_CODE;
}

/** Marks the operation that `out` has from offset `at` to its end. */
export function markOutsideUtc(out: ByteWriter, at: number): void {
  const bytes = out.bytes.subarray(at, out.length);
  switch (bytes[0]) {
    case Op.execute:
      bytes[1]! |= OUTSIDE_UTC.execute;
      break;
    case Op.txn:
    case Op.batch:
      bytes[1]! |= OUTSIDE_UTC.txnOrBatch;
      break;
    case Op.migrate: {
      const body = LAYOUTS.migrate.read(new ByteReader(bytes, 1));
      out.length = at;
      writeOperation(out, { op: 'migrate', ...body, isOutsideUtc: true });
      break;
    }
    case STEP_CODE: {
      // The flags of a step precede its statement.
      const { statement } = decodeStep(bytes);
      if (statement) bytes[bytes.length - statement.length - 1]! |= OUTSIDE_UTC.statement;
    }
  }
}
