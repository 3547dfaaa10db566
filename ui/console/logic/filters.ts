/** Which filters the table browser has, and when a typed value is a number, a blob or a text. */
import type { JsonValue } from '../../kit/values.ts';
import { type Cell, faultOf, parameterOf, preferredKind } from './cells.ts';
import { quote } from './keyset.ts';
import { joined, type Statement } from './statement.ts';

const COMPARISONS = { '=': '=', '≠': 'IS NOT', '<': '<', '≤': '<=', '>': '>', '≥': '>=' } as const;

/** All, as they are offered. */
export const OPERATORS = [
  '=',
  '≠',
  '<',
  '≤',
  '>',
  '≥',
  'contains',
  'is NULL',
  'is not NULL',
] as const;

/** One of them. */
export type Operator = (typeof OPERATORS)[number];

/** What a column must hold. */
export interface Filter {
  readonly column: { readonly name: string; readonly type: string };
  readonly operator: Operator;
  readonly text: string;
}

/** Whether it compares with something. */
export function takesValue(operator: Operator): operator is keyof typeof COMPARISONS | 'contains' {
  return !operator.endsWith('NULL');
}

/** The condition that all of them hold; empty for none. */
export function conditionOf(filters: readonly Filter[]): Statement {
  return joined(filters.map(termOf), ' AND ');
}

function termOf({ column, operator, text }: Filter): Statement {
  const name = quote(column.name);
  if (!takesValue(operator)) return [`${name} ${operator.toUpperCase()}`];
  if (operator === 'contains') return [`instr(lower(${name}), lower(`, { value: text }, '))'];
  const value = preferredKind(column.type) === 'text' ? text : guessed(text);
  return [`${name} ${COMPARISONS[operator]} `, { value }];
}

function guessed(text: string): JsonValue {
  const [, isBlob, quoted] = /^(x?)'(.*)'$/is.exec(text) ?? [];
  const readings: Cell[] =
    quoted === undefined
      ? [
          { kind: 'integer', text },
          { kind: 'real', text },
        ]
      : [{ kind: isBlob ? 'blob' : 'text', text: quoted }];
  const reading = readings.find((cell) => faultOf(cell) === '');
  return reading ? parameterOf(reading) : text;
}
