/**
 * `/v1/transactions`: interactive transactions. The leader holds their state, so each request may
 * go to any node.
 */

import { bytesToHex } from '@noble/hashes/utils.js';
import type { WriteRequest } from '../../node/contract.ts';
import { operationBytes } from '../../node/writes/encode-command.ts';
import { amendError, badRequest, type QuorliteError } from '../../util/error.ts';
import { flag, integer, oneOf, text } from '../../wire/json/shape.ts';
import { paramsShape, sqlShape } from '../../wire/json/values.ts';
import { COMMIT_CODE, FLAG_DISTINCT, FLAG_SLOW, STEP_CODE } from '../../wire/operation.ts';
import type { CommandOutcome, StatementResult } from '../../wire/result.ts';
import {
  beginOf,
  encodeStatement,
  MODES,
  type Step,
  stepResponseOf,
  writeStep,
} from '../../wire/transaction-steps.ts';
import { chargeRows } from '../charged-response.ts';
import type { Call } from '../context.ts';
import type { ApiResponse } from '../http-types.ts';
import { rowsText } from '../json/rows.ts';
import { lockShape } from '../modules/locks.ts';
import { executeSchema, txnSchema } from '../openapi/schemas.ts';
import {
  field,
  indexedResponse,
  indexedSchema,
  restartingTimeoutOf,
  TIMEOUT_QUERY,
  timeoutQuery,
  timeoutShape,
  untilDone,
} from '../responses.ts';
import { type AnyRoute, type BodyOf, bodyShape, route } from '../route.ts';
import { keyOf, submit } from '../write.ts';
import { formatShape, refuseOversized, resultsText, statementFields } from './sql.ts';

/** A statement without a `sequence` gets a random number above this. */
const SEQUENCE_MAX = 2 ** 32;

const STATEMENT_FIELDS = {
  sequence: integer(
    'Sequence number of the statement. A retry with the same number returns the result without executing it again',
    1,
    SEQUENCE_MAX,
  ),
  format: formatShape,
  timeoutMs: timeoutShape,
};

const beginBody = bodyShape([], {
  mode: oneOf(
    'When to take the write lock: at the first write (deferred, the default unless the token has another), immediately, or never (readonly). A concurrent transaction writes without the lock, and its commit can fail with CONFLICT',
    MODES,
  ),
  lock: lockShape,
  slow: flag('Allow long-running statements on a leader that has no worker threads'),
  timeoutMs: timeoutShape,
});
const statementBody = bodyShape(['sql'], {
  sql: sqlShape,
  params: paramsShape,
  ...STATEMENT_FIELDS,
});
const scriptBody = bodyShape(['sql'], {
  sql: text('SQL statements, separated by semicolons', 1),
  ...STATEMENT_FIELDS,
});
const commitBody = bodyShape([], { timeoutMs: timeoutShape });

async function begin(call: Call<BodyOf<typeof beginBody>>): Promise<ApiResponse> {
  const { mode, lock, slow } = call.body;
  const id = randomHex(12);
  const step = { ...beginOf(mode, slow ? FLAG_SLOW : 0), id, ticket: 0, number: 0, lock };
  const { ticket } = await sendStep(call, step, call.body.timeoutMs, false);
  return indexedResponse(call, `"id":"${id}-${ticket}"`, 0);
}

async function execute(call: Call<BodyOf<typeof statementBody>>): Promise<ApiResponse> {
  const result = (await run(call, 'statement'))[0]!;
  const rows = rowsText(result.columns ?? [], result.rows ?? [], call.body.format, 'not-applied');
  return indexedResponse(call, statementFields(result, rows), 0);
}

async function batch(call: Call<BodyOf<typeof scriptBody>>): Promise<ApiResponse> {
  return indexedResponse(call, resultsText(await run(call, 'script'), call.body.format), 0);
}

async function commit(call: Call<BodyOf<typeof commitBody>>): Promise<ApiResponse> {
  const operation = encoded(COMMIT_CODE, stepOf(call, 'commit'));
  const key = await keyOf(call, operation);
  const timeout = restartingTimeoutOf(call, call.body.timeoutMs);
  call.outcome = 'unknown';
  const outcome = await send(call, { code: COMMIT_CODE, operation, key, ...timeout });
  if (outcome.ok) return indexedResponse(call, `"id":"${call.path['id']}"`, outcome.index);
  // The leader did not know the transaction, so an earlier request may have committed it.
  if (key === undefined && outcome.index > 0 && outcome.error.code === 'TRANSACTION_ENDED') {
    const hint =
      'if this was the first commit attempt, nothing was applied; send an Idempotency-Key with commits to get a definite outcome';
    throw amendError(outcome.error, { outcome: 'unknown', retryable: false, hint });
  }
  throw outcome.error;
}

async function rollback(call: Call<undefined>): Promise<ApiResponse> {
  await sendStep(call, stepOf(call, 'rollback'), timeoutQuery(call), true);
  return indexedResponse(call, `"id":"${call.path['id']}"`, 0);
}

async function run(
  call: Call<BodyOf<typeof statementBody>>,
  action: Step['action'],
): Promise<readonly StatementResult[]> {
  const { sql, params, sequence, format, timeoutMs } = call.body;
  const step = {
    ...stepOf(call, action),
    number: sequence ?? SEQUENCE_MAX + 1 + Number.parseInt(randomHex(6), 16),
    flags: format === 'objects' ? FLAG_DISTINCT : 0,
    statement: encodeStatement(sql, params),
  };
  const { results } = await sendStep(call, step, timeoutMs, sequence !== undefined);
  await refuseOversized(call, results, format, 'applied')?.catch(async (error: QuorliteError) => {
    // The statement has run, so a later commit would apply it despite the error.
    await sendStep(call, stepOf(call, 'rollback'), timeoutMs, true);
    const message = `${error.message}; the transaction was rolled back`;
    throw amendError(error, { message, outcome: 'not-applied' });
  });
  return results;
}

/**
 * Sends a step. A step without a response may have run, so the transaction is rolled back unless
 * the client can safely retry.
 */
async function sendStep(
  call: Call<unknown>,
  step: Step,
  requestedMs: number | undefined,
  isRepeatable: boolean,
): Promise<{ ticket: number; results: readonly StatementResult[] }> {
  const timeout = restartingTimeoutOf(call, requestedMs);
  const request = { code: STEP_CODE, operation: encoded(STEP_CODE, step), ...timeout };
  const outcome = await send(call, request).catch(
    (error: QuorliteError) => ({ ok: false, error }) as const,
  );
  if (!outcome.ok) {
    const operation = encoded(STEP_CODE, { ...step, action: 'rollback', statement: undefined });
    if (!isRepeatable) call.api.service.write({ ...request, operation }, () => {});
    throw isRepeatable ? outcome.error : amendError(outcome.error, { outcome: 'not-applied' });
  }
  const parts = outcome.result.type === 'statements' ? outcome.result.results : [];
  const { ticket, results } = stepResponseOf(parts);
  if ('code' in results) throw results;
  for (const { rows } of results) chargeRows(call, rows, 'not-applied');
  return { ticket, results };
}

function send(call: Call<unknown>, request: WriteRequest): Promise<CommandOutcome> {
  return untilDone(call, (resolve) => submit(call, request, resolve));
}

function stepOf({ path }: Call<unknown>, action: Step['action']): Step {
  const [, id, ticket] = /^([\da-f]{24})-(\d{1,15})$/.exec(path['id'] ?? '') ?? [];
  if (id !== undefined) return { action, id, ticket: Number(ticket), number: 0, flags: 0 };
  throw badRequest('invalid transaction ID', 'use the id returned by POST /v1/transactions');
}

function encoded(code: number, step: Step): Uint8Array {
  return operationBytes((out) => writeStep(out, code, step));
}

function randomHex(bytes: number): string {
  return bytesToHex(crypto.getRandomValues(new Uint8Array(bytes)));
}

const transactionSchema = indexedSchema('TransactionAnswer', ['id'], {
  id: field('string', 'Transaction ID'),
});

const PATH = '/v1/transactions';

/** A token without the `write` right gets read-only transactions. */
export const transactionRoutes: readonly AnyRoute[] = [
  route({
    method: 'POST',
    path: PATH,
    summary: 'Begin an interactive transaction',
    access: 'read',
    body: beginBody,
    bodyOptional: true,
    response: transactionSchema,
    handle: begin,
  }),
  route({
    method: 'POST',
    path: `${PATH}/:id/execute`,
    summary: 'Execute one read or write statement in a transaction',
    access: 'read',
    body: statementBody,
    response: executeSchema,
    handle: execute,
  }),
  route({
    method: 'POST',
    path: `${PATH}/:id/batch`,
    summary: 'Execute a SQL script in a transaction, stopping at the first error',
    access: 'read',
    body: scriptBody,
    response: txnSchema,
    handle: batch,
  }),
  route({
    method: 'POST',
    path: `${PATH}/:id/commit`,
    summary: 'Commit a transaction',
    access: 'read',
    body: commitBody,
    bodyOptional: true,
    keyed: true,
    response: transactionSchema,
    handle: commit,
  }),
  route({
    method: 'DELETE',
    path: `${PATH}/:id`,
    summary: 'Roll back a transaction if it is still open',
    access: 'read',
    query: TIMEOUT_QUERY,
    response: transactionSchema,
    handle: rollback,
  }),
];
