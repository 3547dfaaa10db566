/** How a tab runs its visitor's statements, how long it waits, and how many rows it shows. */

import type { Client, ExecuteResult } from '../../../src/client/contract.ts';
import { encodeBase64 } from '../../../src/wire/base64.ts';
import { asQuorliteError, type QuorliteError } from '../../../src/wire/error.ts';
import { mayRead } from '../../../src/wire/may-read.ts';
import { splitStatements } from '../../../src/wire/sql-statements.ts';
import type { SqlValue } from '../../../src/wire/value.ts';
import type { JsonValue } from '../../../ui/kit/values.ts';
import type { Answer, ReadLevel } from './protocol.ts';

const TIMEOUT_MS = 5000;
const ROWS = 200;

type Found = Partial<Omit<Answer, 'call' | 'sql' | 'tookMs'>>;

/** Runs a text; never rejects. `newest` is the index of this tab's newest write, which `session` reads must show. */
export async function runStatement(
  client: Client,
  { call, sql, level }: { readonly call: number; readonly sql: string; readonly level: ReadLevel },
  newest: number,
): Promise<Answer> {
  const begun = performance.now();
  const nothing = { columns: [], rows: [], rowsAffected: null, index: 0, error: '', why: '' };
  const found = await find(client, sql, level, newest).catch((error): Found => failed(error));
  return { call, sql, ...nothing, ...found, tookMs: performance.now() - begun };
}

async function find(client: Client, sql: string, level: ReadLevel, newest: number): Promise<Found> {
  const split = splitStatements(sql);
  const texts = split.rest === '' ? split.statements : [...split.statements, split.rest];
  if (texts.length === 0) return { error: 'There is no statement.' };
  if (texts.length > 1) return write(client, texts);
  if (!mayRead(texts[0]!)) return write(client, texts);
  try {
    return await read(client, texts[0]!, level, newest);
  } catch (error) {
    // A statement that begins like a read and writes, such as `WITH … INSERT`.
    if (asQuorliteError(error).code === 'SQL_READ_ONLY') return write(client, texts);
    throw error;
  }
}

async function read(client: Client, sql: string, level: ReadLevel, newest: number): Promise<Found> {
  const options = {
    consistency: level,
    timeoutMs: TIMEOUT_MS,
    ...(level === 'session' ? { minIndex: newest } : {}),
  };
  const { columns, rows, index, lagMs } = await client.queryRaw(sql, [], options);
  const lag = lagMs === null ? 'an unknown time' : `at most ${Math.ceil(lagMs)} ms`;
  const why = {
    linearizable: 'read after a quorum confirmed the leader',
    session:
      newest === 0
        ? 'this tab has written nothing yet'
        : `includes your last write, index ${newest}`,
    stale: `read locally, ${lag} behind the leader`,
  }[level];
  return { ...shown(columns, rows), index, why };
}

async function write(client: Client, texts: readonly string[]): Promise<Found> {
  const options = { timeoutMs: TIMEOUT_MS };
  if (texts.length === 1) {
    const result = await client.execute(texts[0]!, [], options);
    return { ...written(result), why: 'committed on a majority and applied' };
  }
  const { results, index } = await client.batch(texts.join(';\n'), options);
  const last = results[results.length - 1];
  const found = last !== undefined && 'rows' in last ? written(last) : {};
  return { ...found, index, why: 'one transaction, committed on a majority' };
}

function written({ columns, rows, rowsAffected, index }: ExecuteResult): Found {
  const names = columns.map(({ name }) => name);
  const table = rows.slice(0, ROWS).map((row) => names.map((name) => jsonValue(row[name] ?? null)));
  return { columns: names, rows: table, rowsAffected, index };
}

function shown(columns: readonly { readonly name: string }[], rows: readonly SqlValue[][]): Found {
  return {
    columns: columns.map(({ name }) => name),
    rows: rows.slice(0, ROWS).map((row) => row.map(jsonValue)),
  };
}

function failed(error: unknown): Found {
  const known = asQuorliteError(error);
  return {
    error: errorText(known),
    why: known.code === 'NO_QUORUM' ? 'this request needs a majority' : '',
  };
}

/** An error for people. */
export function errorText({ code, message, outcome, hint }: QuorliteError): string {
  const fate = outcome === 'unknown' ? ' The write may still be applied.' : '';
  return `${code}: ${message}.${fate}${hint === undefined ? '' : ` ${hint}.`}`;
}

/** A value that the page can show. */
function jsonValue(value: SqlValue): JsonValue {
  if (typeof value === 'bigint') return { $int: String(value) };
  if (value instanceof Uint8Array) return { $blob: encodeBase64(value) };
  if (typeof value === 'number' && !Number.isFinite(value)) return { $real: String(value) };
  return value;
}
