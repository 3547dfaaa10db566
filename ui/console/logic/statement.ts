/** A statement that the console writes: its values are sent as parameters, and shown in their places. */
import { sqlLiteral } from '../../../src/export/text/literals.ts';
import { fullText, type JsonValue } from '../../kit/values.ts';
import type { PageQuery } from './keyset.ts';

/** SQL and values, in their order. */
export type Statement = readonly (string | { readonly value: JsonValue })[];

/** Parts with something between them. */
export function joined(parts: readonly Statement[], between: string): Statement {
  return parts.flatMap((part, i) => (i === 0 ? part : [between, ...part]));
}

/** As it is sent. */
export function withParameters(statement: Statement): PageQuery {
  return {
    sql: statement.map((piece) => (typeof piece === 'string' ? piece : '?')).join(''),
    params: statement.flatMap((piece) => (typeof piece === 'string' ? [] : [piece.value])),
  };
}

/** As it is shown. */
export function withLiterals(statement: Statement): string {
  return statement
    .map((piece) => (typeof piece === 'string' ? piece : literalOf(piece.value)))
    .join('');
}

function literalOf(value: JsonValue): string {
  if (value === null || typeof value !== 'object') return sqlLiteral(value, false);
  return '$real' in value ? sqlLiteral(Number(value.$real), true) : fullText(value);
}
