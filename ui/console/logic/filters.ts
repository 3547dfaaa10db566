/** The table browser's filters and their SQL conditions. */
import type { JsonValue } from '../../kit/values.ts';
import { type Cell, parameterOf, preferredKind, validationError } from './cells.ts';
import { quote } from './keyset.ts';
import { joined, type Statement } from './statement.ts';

const COMPARISONS = { '=': '=', '≠': 'IS NOT', '<': '<', '≤': '<=', '>': '>', '≥': '>=' } as const;

/** In menu order. */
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

export type Operator = (typeof OPERATORS)[number];

export interface Filter {
  readonly column: { readonly name: string; readonly type: string };
  readonly operator: Operator;
  readonly text: string;
}

export function takesValue(operator: Operator): operator is keyof typeof COMPARISONS | 'contains' {
  return !operator.endsWith('NULL');
}

/** Joins the filters with AND. The result is empty without filters. */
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
  const reading = readings.find((cell) => validationError(cell) === '');
  return reading ? parameterOf(reading) : text;
}
