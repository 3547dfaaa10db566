/**
 * Keeps hidden rowids out of offline writes. The rowid of a table without an INTEGER PRIMARY KEY differs between the device
 * and the cluster, so a write may look one up, but never passes one.
 */
import { type Token, tokensOf } from '../../../../sql/tokenizer.ts';
import { QuorliteError } from '../../../../util/error.ts';
import type { Statement } from '../../../../wire/operation.ts';
import { decodeOutcome, encodeOutcome, type StatementResult } from '../../../../wire/result.ts';
import { nameOf } from '../insert-syntax.ts';
import type { Schema } from '../schema.ts';
import { targetOf } from '../update-syntax.ts';
import { paramsOf } from '../write-forms.ts';

/** The provisional `lastInsertRowid` of a row without a primary key. SQLite assigns no negative rowids. */
export const PENDING_ROWID: number = Number.MIN_SAFE_INTEGER;

const ROWID = /\b(rowid|_rowid_|oid)\b/i;
/** The uses that compare no rowid with a value of the write. `#` stands for a rowid, and tokens are joined by spaces. */
const LOOKUPS = [
  /# (IN|=|IS) \( SELECT # FROM /g,
  /(?<=(WHERE|AND|ON) )# = (#|LAST_INSERT_ROWID \( \))(?= (\)|AND|WHERE|ORDER|LIMIT|RETURNING)|$)/g,
  /(?<=ORDER BY ([^()#]+ , )?)#(?= (\)|,|ASC|DESC|LIMIT|RETURNING)|$)/g,
  / RETURNING .*/g,
];

/** Throws `NOT_SUPPORTED`. */
export function refuseHiddenRowids(schema: Schema, statements: readonly Statement[]): void {
  for (const { sql } of statements) {
    const table = passesRowid(schema, sql) ?? readsRowidInView(schema, sql);
    if (table !== undefined) throw hiddenRowid(`a rowid of ${table}`);
  }
  const isPending = (value: unknown): boolean =>
    typeof value !== 'object' && Number(value) === PENDING_ROWID;
  const inText = statements.some(({ sql }) => sql.includes(`${PENDING_ROWID}`));
  if (inText || paramsOf(statements).some(isPending))
    throw hiddenRowid('the lastInsertRowid of a pending row');
}

/** Returns the table. */
function passesRowid(schema: Schema, sql: string): string | undefined {
  if (!ROWID.test(sql)) return undefined;
  const tokens = [...tokensOf(sql)];
  const { columns } = schema.access(sql);
  const read = columns?.flatMap(([table, column]) => (column === 'rowid' ? [table] : [])) ?? [];
  const tables = [...read, targetOf(sql, tokens)].filter((table) => hidesRowid(schema, table));
  const isRowid = (token: Token | undefined): boolean =>
    token?.word[0] !== "'" &&
    tables.some((table) => schema.table(table).rowidNames.includes(nameOf(sql, token)));
  const listed = safelyListed(schema, sql);
  const words = tokens.flatMap((token, at) => {
    if (
      token.word === '.'
        ? isRowid(tokens[at + 1])
        : tokens[at + 1]?.word === '.' && isRowid(tokens[at + 2])
    )
      return [];
    if (isRowid(token) && !listed.includes(token.from)) return ['#'];
    return [/^['"`[]/.test(token.word) ? 'X' : token.word];
  });
  // Another part of a compound SELECT could supply a value.
  const lookups = words.some((word) => /^(UNION|EXCEPT|INTERSECT)$/.test(word)) ? [] : LOOKUPS;
  const rest = lookups.reduce((text, lookup) => text.replace(lookup, ' '), words.join(' '));
  return rest.includes('#') ? tables[0] : undefined;
}

/** The offsets of the rowids in an INSERT that takes them from `last_insert_rowid()`, or from other rows. */
function safelyListed(schema: Schema, sql: string): number[] {
  const insert = schema.insert(sql);
  const place = insert ? schema.rowidPlace(insert) : -1;
  if (insert === null || place < 0) return [];
  const values = schema.expressions(insert, insert.columns?.[place] ?? '') ?? [];
  if (values.length === 0 || !values.every(isRowidCopy)) return [];
  const columnList = insert.tokens.filter(
    ({ from, depth }) => from < insert.sourceAt && depth === 1,
  );
  return [...columnList.slice(-2 * insert.columns!.length), ...values.flat()].map(
    ({ from }) => from,
  );
}

export function isRowidCopy(value: readonly Token[]): boolean {
  return /^(LAST_INSERT_ROWID\(\)|(\w+\.)?ROWID)$/.test(value.map(({ word }) => word).join(''));
}

/** A view can return a rowid under another name. */
function readsRowidInView(schema: Schema, sql: string): string | undefined {
  return schema
    .access(sql)
    .columns?.find(
      ([table, column, within]) =>
        column === 'rowid' && schema.typeOf(within) === 'view' && hidesRowid(schema, table),
    )?.[0];
}

function hidesRowid(schema: Schema, table: string): boolean {
  if (!/^(table|virtual)$/.test(schema.typeOf(table) ?? '')) return false;
  return schema.table(table).id === undefined;
}

/** Replaces the `lastInsertRowid` of each row that has no other key, because an application would take it for the row's id. */
export function withPendingRowids(
  schema: Schema,
  statements: readonly Statement[],
  encoded: Uint8Array,
): Uint8Array {
  const lacksKey = statements.map(({ sql }) => {
    const table = schema.insert(sql)?.table ?? '';
    return hidesRowid(schema, table) && schema.table(table).primaryKey.length === 0;
  });
  const outcome = lacksKey.includes(true) ? decodeOutcome(encoded) : null;
  if (!outcome?.ok) return encoded;
  const replaced = (result: StatementResult, at: number): StatementResult =>
    lacksKey[at] && result.rowsAffected ? { ...result, lastInsertRowid: PENDING_ROWID } : result;
  const { result } = outcome;
  if (result.type === 'statement')
    return encodeOutcome({ ...outcome, result: { ...result, result: replaced(result.result, 0) } });
  if (result.type !== 'statements') return encoded;
  const results = (result.results as StatementResult[]).map(replaced);
  return encodeOutcome({ ...outcome, result: { ...result, results } });
}

function hiddenRowid(what: string): QuorliteError {
  return new QuorliteError(
    'NOT_SUPPORTED',
    `the write was not queued: it uses ${what}, which may name another row in the cluster`,
    {
      hint: 'give the table a primary key that you pass, such as crypto.randomUUID(), and address rows by that; or write with node.online',
    },
  );
}
