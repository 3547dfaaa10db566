import { type EncodedTexts, SQL_TEXT } from '../wire/bytes.ts';
import { encodeLongText, LONG_TEXT_UNITS } from '../wire/long-text.ts';
import type { Operation } from '../wire/operation.ts';
import type { Params } from '../wire/value.ts';
import { type Clock, Slice, workInTurns } from './turns.ts';

export interface LongTexts {
  readonly encoded: EncodedTexts;
  /** Total size of the encoded strings and of the blob values. */
  readonly bytes: number;
}

/**
 * Encodes an operation's long SQL and string values ahead of the write. Throws `BAD_REQUEST` for
 * SQL that `writeOperation` would reject.
 */
export async function encodeLongTexts(clock: Clock, operation: Operation): Promise<LongTexts> {
  const encoded = new Map<string, readonly Uint8Array[]>();
  const slice = new Slice(clock);
  let bytes = 0;
  for (const text of textsOf(operation)) {
    if (text instanceof Uint8Array) bytes += text.length;
    if (typeof text !== 'string' || text.length < LONG_TEXT_UNITS) continue;
    const pieces = await workInTurns(encodeLongText(text, SQL_TEXT), slice);
    encoded.set(text, pieces);
    for (const { length } of pieces) bytes += length;
  }
  if (encoded.size > 0) await slice.next();
  return { encoded, bytes };
}

function* textsOf(operation: Operation): Iterable<unknown> {
  switch (operation.op) {
    case 'migrate':
      for (const { sql } of operation.migrations) yield sql;
      return;
    case 'batch':
      yield operation.sql;
      return;
    case 'execute':
      yield operation.sql;
      yield* valuesOf(operation.params);
      return;
    case 'txn':
      for (const { sql, params, many } of operation.statements) {
        yield sql;
        yield* valuesOf(params);
        for (const list of many ?? []) yield* valuesOf(list);
      }
      return;
    case 'call':
      yield* valuesOf(operation.params);
      return;
    case 'openSession':
    case 'closeSession':
    case 'tick':
    case 'settings':
      return;
    default:
      operation satisfies never;
  }
}

/** Skips malformed strings. `writeOperation` rejects them, and can name the parameter. */
function* valuesOf(params: Params<unknown> = []): Iterable<unknown> {
  for (const value of Object.values(params)) {
    if (typeof value !== 'string' || (value.length >= LONG_TEXT_UNITS && value.isWellFormed())) {
      yield value;
    }
  }
}
