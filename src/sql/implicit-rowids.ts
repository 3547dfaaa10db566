/** Finds the rowids that no column aliases, and the schema objects that depend on them. A plain dump loses such rowids. */
import { contentTableOf, fullTextOption } from './full-text.ts';
import { foldCase } from './names.ts';
import { Tokens, tokensOf, unquoted } from './tokenizer.ts';

export function isRowidName(name: string): boolean {
  return /^(?:rowid|_rowid_|oid)$/i.test(name);
}

/** Whether a CREATE TABLE statement has neither an INTEGER PRIMARY KEY nor WITHOUT ROWID. */
export function hasImplicitRowid(sql: string): boolean {
  const items: string[][] = [[]];
  for (const { word, depth } of tokensOf(sql)) {
    if (depth === 0 && word === 'WITHOUT' && items[0]!.length > 0) return false;
    if (depth === 1 && word === ',') items.push([]);
    else if (depth > 0) items.at(-1)!.push(word);
  }
  const key = items.find((words) => words.includes('PRIMARY'));
  if (key === undefined) return true;
  const after = key.slice(key.indexOf('PRIMARY') + 2);
  if (after[0] !== '(') return !isInteger(key) || after[0] === 'DESC';
  if (after.slice(0, after.indexOf(')')).includes(',')) return true;
  return !isInteger(items.find(([name = '']) => unquoted(name) === unquoted(after[1] ?? '')) ?? []);
}

/** Whether a column's whole type is INTEGER. */
function isInteger([, type = '', next = 'NULL']: readonly string[]): boolean {
  const constraint = /^(?:CONSTRAINT|PRIMARY|NOT|NULL|UNIQUE|CHECK|DEFAULT|COLLATE|REFERENCES)$/;
  return unquoted(type) === 'INTEGER' && constraint.test(next);
}

/** Whether the object with this kind and SQL may use the rowids of `table`. */
export function usesRowidsOf(table: string, kind: string, sql: string): boolean {
  if (kind === 'virtual') {
    const key = fullTextOption(sql, 'content_rowid') ?? 'rowid';
    return isRowidName(key) && contentTableOf(sql) === foldCase(table);
  }
  if ((kind !== 'view' && kind !== 'trigger') || !/\b_?(?:row|o)id_?\b/i.test(sql)) return false;
  const names: string[] = [];
  for (const tokens = new Tokens(sql); tokens.token !== '';) {
    // The columns of an INSERT are written, not read.
    if (names.at(-2) === 'into' && tokens.token === '(') tokens.pass(')');
    names.push(foldCase(tokens.name()));
  }
  return names.includes(foldCase(table)) && names.some(isRowidName);
}
