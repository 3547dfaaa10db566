/** Runs one statement in the shell, as a read or a write, and prints its result. */

import type { Read } from '../../client/connection/rebuild-detection.ts';
import type { ConnectionState } from '../../client/connection/state.ts';
import type { Client, ExecuteResult } from '../../client/contract.ts';
import type { Consistency } from '../../node/contract.ts';
import { mayRead } from '../../sql/may-read.ts';
import { QuorliteError } from '../../util/error.ts';
import { jsonOf } from '../../wire/json/values.ts';
import type { SqlValue } from '../../wire/value.ts';
import type { Output } from '../output.ts';
import { formatRows, type ResultRows, type RowFormat } from './format.ts';
import type { Tally } from './tally.ts';

export interface ShellSettings {
  format: RowFormat;
  consistency: Consistency;
  timer: boolean;
  slow: boolean;
}

export interface Shell {
  readonly client: Client;
  readonly output: Output;
  readonly settings: ShellSettings;
  readonly state: ConnectionState;
  /** Timeout of each request. */
  readonly timeoutMs: number;
  readonly waitForLongWrites?: boolean | undefined;
  /** Set in a script, where writes are counted instead of reported individually. */
  readonly tally: Tally | null;
  /** The stack of running script files, outermost first. */
  readonly reading: readonly string[];
}

/** Runs one statement and prints its result. Rejects with its `QuorliteError`. */
export async function runStatement(
  shell: Shell,
  sql: string,
  signal?: AbortSignal | undefined,
): Promise<void> {
  const begin = performance.now();
  const { settings, output } = shell;
  const isPlainRead = mayRead(sql) && !shell.state.readsCounters(sql);
  const read = isPlainRead ? await tryRead(shell, sql, signal) : null;
  if (read !== null) await printRows(shell, read);
  else {
    const result = await write(shell, sql, signal);
    const onlyRead = mayRead(sql) && result.columns.length > 0 && result.rowsAffected === 0;
    await (onlyRead ? printRows : printWrite)(shell, result);
  }
  if (shell.tally !== null) shell.tally.statements++;
  if (settings.timer) {
    output.note(output.paintNote('dim', `${(performance.now() - begin).toFixed(1)} ms`));
  }
}

export function readRows(
  shell: Shell,
  sql: string,
  params: readonly SqlValue[] = [],
  signal?: AbortSignal | undefined,
): Promise<ResultRows> {
  const { consistency } = shell.settings;
  return shell.client.queryRaw(sql, params, {
    consistency,
    signal,
    timeoutMs: shell.timeoutMs,
    waitForLongWrites: shell.waitForLongWrites,
  });
}

/** Runs the shell's own queries about the schema, which must see every earlier write. */
export function schemaReader(
  { client, timeoutMs, waitForLongWrites }: Shell,
  signal: AbortSignal | undefined,
): Read {
  return async (sql) =>
    (await client.queryRaw(sql, [], { signal, timeoutMs, waitForLongWrites })).rows;
}

async function tryRead(
  shell: Shell,
  sql: string,
  signal: AbortSignal | undefined,
): Promise<ResultRows | null> {
  try {
    return await readRows(shell, sql, [], signal);
  } catch (error) {
    if (error instanceof QuorliteError && error.code === 'SQL_READ_ONLY') return null;
    throw error;
  }
}

async function write(
  { client, state, settings, timeoutMs, waitForLongWrites }: Shell,
  sql: string,
  signal: AbortSignal | undefined,
): Promise<ExecuteResult<SqlValue[]>> {
  const options = {
    format: 'arrays',
    signal,
    timeoutMs,
    waitForLongWrites,
    slow: settings.slow,
  } as const;
  if (!state.readsCounters(sql)) return state.track(sql, client.execute(sql, [], options));
  const [result] = await state.run([{ sql }], (all) => client.txn(all, options));
  return result!;
}

async function printRows({ settings, output }: Shell, result: ResultRows): Promise<void> {
  const painter = {
    heading: (text: string) => output.paint('strong', text),
    nullValue: (text: string) => output.paint('dim', text),
  };
  for (const line of formatRows(settings.format, result, painter)) await output.write(`${line}\n`);
}

/** Prints the result of a write, or adds it to the script's tally. */
export async function printWrite(shell: Shell, result: ExecuteResult<SqlValue[]>): Promise<void> {
  const { settings, output } = shell;
  const { rowsAffected, lastInsertRowid, index, columns } = result;
  if (columns.length > 0) {
    await printRows(shell, result);
  } else if (settings.format === 'json') {
    const rowid = jsonOf(lastInsertRowid);
    output.line(`{"rowsAffected":${rowsAffected},"lastInsertRowid":${rowid},"index":${index}}`);
  }
  if (shell.tally !== null) {
    shell.tally.writes++;
    shell.tally.rowsChanged += rowsAffected;
  } else if (settings.format === 'table' || settings.format === 'line') {
    const rows = rowsAffected === 1 ? '1 row' : `${rowsAffected} rows`;
    output.note(
      output.paintNote(
        'dim',
        `${rows} changed, ${index ? `log index ${index}` : 'not committed yet'}`,
      ),
    );
  }
}
