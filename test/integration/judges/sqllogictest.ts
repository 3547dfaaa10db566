/**
 * A runner for SQLite's sqllogictest (https://sqlite.org/sqllogictest) that uses a node's client.
 * The suite's thousands of files are not in this repository; `sqllogictest.test.ts` takes a
 * checkout of them.
 */
import { createHash } from 'node:crypto';
import type { Client } from '../../../src/client/contract.ts';
import type { SqlValue } from '../../../src/wire/value.ts';

/** One statement or query of a file. */
export interface Record {
  /** 1-based. */
  readonly line: number;
  readonly sql: string;
  /** For a statement: whether it must succeed. */
  readonly succeeds: boolean;
  /** For a query: the column types (`I`, `R`, `T`), the sort mode and the expected result. */
  readonly query: { readonly types: string; readonly sort: string; readonly result: string } | null;
}

export interface Difference {
  readonly line: number;
  readonly sql: string;
  readonly got: string;
  readonly expected: string;
}

/** The records of a file that are for SQLite. */
export function parseRecords(text: string): Record[] {
  const records: Record[] = [];
  const lines = text.replaceAll('\r', '').split('\n');
  let at = 0;
  let isForOthers = false;
  function until(end: (line: string) => boolean): string {
    const from = at;
    while (at < lines.length && !end(lines[at]!)) at++;
    return lines.slice(from, at).join('\n');
  }
  while (at < lines.length) {
    const line = at + 1;
    const [word, first = '', sort = 'nosort'] = lines[at++]!.replace(/#.*/, '').trim().split(/\s+/);
    if (word === 'halt') {
      if (!isForOthers) break;
      isForOthers = false;
    }
    if (word === 'skipif' || word === 'onlyif') {
      isForOthers ||= (first === 'sqlite') === (word === 'skipif');
      continue;
    }
    if (word !== 'statement' && word !== 'query') continue;
    const sql = until((each) => each === '' || each === '----');
    if (lines[at] === '----') at++;
    const result = until((each) => each === '');
    const query = word === 'query' ? { types: first, sort, result } : null;
    if (!isForOthers) records.push({ line, sql, succeeds: first !== 'error', query });
    isForOthers = false;
  }
  return records;
}

/** Runs the records in order and returns the differences. */
export async function judge(client: Client, records: readonly Record[]): Promise<Difference[]> {
  const differences: Difference[] = [];
  for (const { line, sql, succeeds, query } of records) {
    const expected = query?.result ?? (succeeds ? 'ok' : 'error');
    const got = await (query ? answer(client, sql, query) : outcome(client, sql, succeeds));
    if (got !== expected) differences.push({ line, sql, got, expected });
  }
  return differences;
}

async function outcome(client: Client, sql: string, succeeds: boolean): Promise<string> {
  try {
    await client.execute(sql);
    return 'ok';
  } catch (error) {
    return succeeds ? String(error) : 'error';
  }
}

async function answer(
  client: Client,
  sql: string,
  { types, sort, result }: NonNullable<Record['query']>,
): Promise<string> {
  let rows: string[][];
  try {
    const raw = await client.queryRaw(sql, [], { consistency: 'stale' });
    rows = raw.rows.map((row) => row.map((value, column) => textOf(value, types[column]!)));
  } catch (error) {
    return String(error);
  }
  if (sort === 'rowsort') rows.sort(compareRows);
  const values = rows.flat();
  if (sort === 'valuesort') values.sort(compareTexts);
  if (!/^\d+ values hashing to \w+$/.test(result)) return values.join('\n');
  const hash = createHash('md5');
  for (const value of values) hash.update(`${value}\n`);
  return `${values.length} values hashing to ${hash.digest('hex')}`;
}

/** Formats a value as sqllogictest does. */
function textOf(value: SqlValue, type: string): string {
  if (value === null) return 'NULL';
  if (type === 'I') return String(typeof value === 'bigint' ? value : Math.trunc(numberOf(value)));
  if (type === 'R') return realText(numberOf(value));
  const text = value instanceof Uint8Array ? new TextDecoder().decode(value) : String(value);
  return text === '' ? '(empty)' : text.replace(/[^ -~]/g, '@');
}

/** Formats with three decimals and at most sixteen significant digits. */
function realText(value: number): string {
  return Math.abs(value) < 1e15 ? value.toFixed(3) : `${Number(value.toPrecision(16))}.000`;
}

/** Parses the numeric prefix of a string, as SQLite does. */
function numberOf(value: SqlValue): number {
  return typeof value === 'number' ? value : Number.parseFloat(String(value)) || 0;
}

function compareTexts(one: string, other: string): number {
  return one < other ? -1 : one > other ? 1 : 0;
}

function compareRows(one: readonly string[], other: readonly string[]): number {
  const at = one.findIndex((value, column) => value !== other[column]);
  return at < 0 ? 0 : compareTexts(one[at]!, other[at]!);
}
