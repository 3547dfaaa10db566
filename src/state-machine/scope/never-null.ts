/** Recognizes the usual expressions of triggers that cannot be NULL: timestamps, counters, and copies of required columns. */
import { unquoted } from '../../sql/tokenizer.ts';
import { listOf, split, type Words } from './write-syntax.ts';

/** Whether a column cannot be NULL. `qualifier` is '' if the column has none. */
export type IsRequired = (qualifier: string, column: string) => boolean;

const LITERAL = /^(x?'|\.?\d|(true|false|current_(date|time|timestamp))$)/;
/** Functions that never return NULL, and those that do only for a NULL argument. */
const TOTAL = /^(jsonb?_(object|array)|random|randomblob|hex|quote|typeof|concat)$/;
const STRICT = /^(abs|length|lower|upper|round|trim|cast)$/;
const OF_TIME = /^(date|time|datetime|julianday|unixepoch|strftime)$/;
/** It bounds the recursion, so that no result depends on the size of a runtime's stack. */
const MAX_WORDS = 1000;

/** Returns false if in doubt. It disregards arithmetic on infinite values. */
export function isNeverNull(expression: Words, isRequired: IsRequired): boolean {
  if (expression.length > MAX_WORDS) return false;
  // A sign has an empty operand before it.
  const operands = split(expression, '+', '-', '*', '||').filter(({ length }) => length > 0);
  return operands.every((operand) => hasValue(operand, isRequired));
}

function hasValue(operand: Words, isRequired: IsRequired): boolean {
  const [first = '', second, third = ''] = operand;
  if (operand.length === 1) return LITERAL.test(first) || isRequired('', unquoted(first));
  if (operand.length === 3 && second === '.') return isRequired(unquoted(first), unquoted(third));
  const items = listOf(first === '(' ? operand : operand.slice(1));
  if (items === null) return false;
  if (TOTAL.test(first) || isCount(operand)) return true;
  if (OF_TIME.test(first)) return items.flat().every((word) => LITERAL.test(word));
  const known = items.map((item) => isNeverNull(split(item, 'as')[0]!, isRequired));
  if (first === 'coalesce' || first === 'ifnull') return known.includes(true);
  return (first === '(' || STRICT.test(first)) && !known.includes(false);
}

/** Whether it is a subquery that always returns one count. */
function isCount(operand: Words): boolean {
  const mayBeEmpty = operand.some((word) =>
    /^(group|having|limit|union|except|intersect)$/.test(word),
  );
  return operand.slice(0, 7).join(' ') === '( select count ( * ) from' && !mayBeEmpty;
}
