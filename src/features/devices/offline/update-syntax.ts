/** The assignments of an UPDATE or an upsert. Invalid SQL gives some outline, and fails when it runs. */
import type { Token } from '../../../sql/tokenizer.ts';
import { nameOf } from './insert-syntax.ts';

const END_OF_ASSIGNMENTS = /^(FROM|WHERE|RETURNING|ORDER|LIMIT|ON)$/;

export interface Assignment {
  /** In lower case. Several columns can share a row value or a subquery. */
  readonly columns: readonly string[];
  readonly value: readonly Token[];
}

export function assignmentsOf(sql: string, tokens: readonly Token[]): Assignment[] {
  const items: Token[][] = [];
  let isInside = false;
  for (const [at, token] of tokens.entries()) {
    const word = token.depth === 0 ? token.word : '';
    if (word === 'SET') isInside = true;
    else if (END_OF_ASSIGNMENTS.test(word) && tokens[at - 1]?.word !== 'DISTINCT') isInside = false;
    if (word === 'SET' || (isInside && word === ',')) items.push([]);
    else if (isInside) items.at(-1)!.push(token);
  }
  return items.map((item) => {
    const equals = item.findIndex(({ word }) => word === '=' || word === '==');
    const names = item.slice(0, equals).filter(({ word }) => !/^[(,)]$/.test(word));
    return { columns: names.map((name) => nameOf(sql, name)), value: item.slice(equals + 1) };
  });
}

/** The table that an INSERT or UPDATE writes, in lower case; '' for another statement. */
export function targetOf(sql: string, tokens: readonly Token[]): string {
  let at = tokens.findIndex(({ word, depth }) => depth === 0 && /^(INTO|UPDATE)$/.test(word)) + 1;
  if (at === 0) return '';
  if (tokens[at]?.word === 'OR') at += 2;
  if (tokens[at + 1]?.word === '.') at += 2;
  return nameOf(sql, tokens[at]);
}
