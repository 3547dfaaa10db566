/** Sends the SQL parts of a script to the cluster, as single statements or atomic batches. */

import type {
  AsArrays,
  BatchResult,
  Client,
  ExecuteResult,
  WriteOptions,
} from '../../../client/contract.ts';
import { statementsOf } from '../../../sql/statements.ts';
import { amendError, QuorliteError } from '../../../util/error.ts';
import type { SqlValue } from '../../../wire/value.ts';
import { UsageError } from '../usage.ts';
import { UNDO } from './batching-splitter.ts';
import { checkEntrySize } from './entry-size.ts';
import { isHumanFormat } from './format.ts';
import { printWrite, runStatement, type Shell } from './runner.ts';
import type { ScriptPart } from './script-splitter.ts';
import { Tally } from './tally.ts';

/** A batch gets one additional timeout per this many characters. */
const CHARS_PER_TIMEOUT = 1024 * 1024;

export async function runSql(
  shell: Shell,
  part: ScriptPart,
  signal?: AbortSignal | undefined,
): Promise<void> {
  if (part.error !== undefined) throw part.error;
  if (part.kind === 'batch') await runBatch(shell, part, signal);
  else await runStatement(shell, part.text, signal);
}

/** The error for a dot command in a transaction, whose statements have not run yet. */
export function notInTransaction(): UsageError {
  return new UsageError(
    'this dot command is not allowed inside a transaction; nothing in the transaction has been applied',
    'put this line before BEGIN or after COMMIT',
  );
}

/** Runs an atomic batch. Outside a script, it prints one summary. */
async function runBatch(
  shell: Shell,
  { text, added }: ScriptPart,
  signal: AbortSignal | undefined,
): Promise<void> {
  const { client, connection, output, settings } = shell;
  await checkEntrySize(shell, text, signal);
  const timeoutMs = Math.ceil(shell.timeoutMs * (1 + text.length / CHARS_PER_TIMEOUT));
  const options = { ...connection.writeOptions(signal), timeoutMs };
  let index = 0;
  async function send(
    _: unknown,
    pragmas: readonly string[],
  ): Promise<ExecuteResult<SqlValue[]>[]> {
    const prefix = pragmas.map((pragma) => `${pragma};`).join('');
    const response = await sendBatch(client, prefix + text, options).catch((error: unknown) => {
      if (!(error instanceof QuorliteError) || error.offset === undefined) throw error;
      throw amendError(error, { offset: error.offset - prefix.length });
    });
    index = response.index;
    // An atomic batch that succeeds has no failures among its results.
    return response.results as ExecuteResult<SqlValue[]>[];
  }
  const statements = statementsOf(text);
  const results = await connection.state.run(statements, send).catch((error: unknown) => {
    // Programs need the results. For a person, it is enough to know that the batch was applied.
    if (!isHumanFormat(settings.format) || !isAppliedWithoutResults(error)) throw error;
    return null;
  });
  if (results === null)
    return output.note('applied, but the connection was lost before the results arrived');
  const tally = shell.tally ?? new Tally();
  let isUndone = false;
  for (const [position, result] of results.entries()) {
    if (added?.has(position)) continue;
    const { sql } = statements[position]!;
    if (sql === UNDO.begin || sql === UNDO.rollback) {
      isUndone = sql === UNDO.begin;
      continue;
    }
    await printWrite({ ...shell, tally: isUndone ? new Tally() : tally }, result);
    tally.statements++;
  }
  if (shell.tally !== null || !isHumanFormat(settings.format)) return;
  output.note(`${tally}, log index ${index}`, 'dim');
}

async function sendBatch(
  client: Client,
  text: string,
  options: AsArrays<WriteOptions>,
): Promise<BatchResult<SqlValue[]>> {
  try {
    return await client.batch(text, options);
  } catch (error) {
    if (!hasSavepoint(error)) throw error;
    return runInteractively(client, text, options);
  }
}

function hasSavepoint(error: unknown): boolean {
  const { code, message } = error as QuorliteError;
  return code === 'SQL_NOT_ALLOWED' && message.startsWith('SAVEPOINT is not allowed');
}

/** Savepoints need an interactive transaction. */
async function runInteractively(
  client: Client,
  text: string,
  { format, ...options }: AsArrays<WriteOptions>,
): Promise<BatchResult<SqlValue[]>> {
  const transaction = await client.begin({ ...options, mode: 'immediate' });
  try {
    const { results } = await transaction.batch(text, { format });
    return { results, ...(await transaction.commit()) };
  } finally {
    await transaction.rollback();
  }
}

function isAppliedWithoutResults(error: unknown): boolean {
  return (
    error instanceof QuorliteError &&
    error.code === 'RESULT_NOT_KEPT' &&
    error.outcome === 'applied'
  );
}
