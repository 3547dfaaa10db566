/** What slow queries and traces show of a statement: its text with `?` for every value, and no comments. */

/** Characters that are looked at, and that are shown. */
const MAX_READ = 20_000;
const MAX_SHOWN = 2000;

/** In SQLite's rules; whatever is open at the end of a text that was cut ends there. */
const KINDS = {
  blank: /(?:[ \t\n\f\r]|--[^\n]*|\/\*.*?(?:\*\/|$))+/,
  value: /x?(?:'[^']*(?:'|$))+|\.?\d(?:e[+-]\d|[\w.])*/,
  parameter: /\?\d*|[:@$][\w$\u0080-\uffff]+/,
  other: /"[^"]*"?|`[^`]*`?|\[[^\]]*\]?|[\w$\u0080-\uffff]+|./,
};
const TOKEN = new RegExp(
  Object.values(KINDS)
    .map(({ source }) => `(${source})`)
    .join('|'),
  'gis',
);

/** Statements that differ in their values, or in how many of them a list has, have one shape. */
export function shapeOf(sql: string): string {
  const shape = sql
    .slice(0, MAX_READ)
    .replace(TOKEN, (_, blank, _value, _parameter, other) => other ?? (blank ? ' ' : '?'))
    .replace(/\?(?: ?, ?\?)+/g, '?, …')
    .replace(/(\(\?(?:, …)?\))(?: ?, ?\1)+/g, '$1')
    .trim();
  return shape.length > MAX_SHOWN ? `${shape.slice(0, MAX_SHOWN).toWellFormed()}…` : shape;
}

/** A statement that can be compiled without knowing its parameters. */
export interface Unbound {
  /** Each parameter is a plain `?`. */
  sql: string;
  parameters: number;
}

/** The statements of a text, without comments. Those in the body of a trigger count, too. */
export function unboundStatements(text: string): Unbound[] {
  const statements: Unbound[] = [{ sql: '', parameters: 0 }];
  for (const [token, blank, , parameter] of text.slice(0, MAX_READ).matchAll(TOKEN)) {
    const last = statements.at(-1)!;
    if (parameter) last.parameters++;
    if (token === ';') statements.push({ sql: '', parameters: 0 });
    else if (blank) last.sql &&= `${last.sql} `;
    else last.sql += parameter ? '?' : token;
  }
  return statements.filter(({ sql }) => sql !== '');
}
