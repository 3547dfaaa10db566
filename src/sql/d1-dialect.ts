/** Translates statements that were written for Cloudflare D1. Each statement keeps its position, for results and errors. */
import { badRequest } from '../util/error.ts';
import { withD1Marker } from './d1-marker.ts';
import { hasQuotesInValues, requoteValues } from './double-quotes.ts';
import { endOfStatement } from './statements.ts';
import { firstTokens, skipBlank } from './tokenizer.ts';

/** A statement without an effect or a result, which reads and writes both accept. */
export const NO_OP = 'PRAGMA shrink_memory;';

/** As in `PRAGMA main . optimize ( - 1 )`. */
const PRAGMA_TOKENS_MAX = 8;
const PRAGMA_VALUE = /^(?:= (?:[+-] )?\S+|\( (?:[+-] )?\S+ \))$/;

/** Throws `BAD_REQUEST`. */
export function checkDialect(dialect: unknown): void {
  if (dialect === undefined || dialect === 'd1' || dialect === 'quorlite') return;
  throw badRequest("dialect must be 'd1' or 'quorlite'");
}

/** Translates the statements of one transaction. */
export function fromD1(statements: readonly string[]): string[] {
  const pragmas = statements.map(pragmaOf);
  const lastOrdinary = pragmas.lastIndexOf(null);
  return statements.map((sql, position) => {
    const pragma = pragmas[position];
    if (!pragma) return withD1Marker(withPlainValues(sql));
    // D1 runs every call in a transaction. There, SQLite ignores the first of these, and the second ends with the commit.
    const isIgnored =
      pragma.name === 'FOREIGN_KEYS' ||
      (pragma.name === 'DEFER_FOREIGN_KEYS' && position > lastOrdinary);
    return isIgnored && pragma.hasValue ? NO_OP : sql;
  });
}

/** `PRAGMA optimize` cannot be part of a transaction. It is only advice, and the leader updates statistics by itself. */
export function withoutOptimize(sql: string): string {
  return pragmaOf(sql)?.name === 'OPTIMIZE' ? NO_OP : sql;
}

/** The statements of a script, each with the comments and white space before it. */
export function splitScript(script: string): string[] {
  const statements: string[] = [];
  for (let from = 0; skipBlank(script, from, true) < script.length;) {
    const end = endOfStatement(script, from);
    statements.push(script.slice(from, end));
    from = end;
  }
  return statements;
}

/** Returns null if other tokens follow the PRAGMA, so that they are never skipped with it. */
function pragmaOf(sql: string): { readonly name: string; readonly hasValue: boolean } | null {
  if (firstTokens(sql, 0, 1)[0] !== 'PRAGMA') return null;
  const words = firstTokens(sql, 0, PRAGMA_TOKENS_MAX + 1);
  const [name = '', ...rest] = words.slice(words[1] === 'MAIN' && words[2] === '.' ? 3 : 1);
  if (rest.length > 0 && !PRAGMA_VALUE.test(rest.join(' '))) return null;
  return { name, hasValue: rest.length > 0 };
}

/** A node would compile such an INSERT twice, and SQLite needs much more memory for rows that are not constant. */
function withPlainValues(sql: string): string {
  const statement = sql.slice(skipBlank(sql, 0, true));
  if (!hasQuotesInValues(statement)) return sql;
  for (const steps = requoteValues(statement); ;) {
    const step = steps.next();
    if (step.done) return step.value;
  }
}
