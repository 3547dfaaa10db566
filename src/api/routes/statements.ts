/** `/v1/statements`: lists and cancels the running statements of the cluster. */

import type { StatementList, StatementsRequest } from '../../node/statements-contract.ts';
import { MODES } from '../../wire/transaction-steps.ts';
import type { Call } from '../context.ts';
import {
  arraySchema,
  field,
  jsonResponse,
  responseSchema,
  resultOf,
  TIMEOUT_QUERY,
  timeoutOf,
  timeoutQuery,
} from '../responses.ts';
import { type AnyRoute, route } from '../route.ts';

const statementSchema = responseSchema(
  'RunningStatement',
  ['id', 'node', 'kind', 'state', 'token', 'ageMs', 'sql'],
  {
    id: field('string', 'Statement ID, such as 2-9f3a1c07'),
    node: field('integer', 'ID of the node that runs it; 0 for an observer'),
    kind: {
      type: 'string',
      enum: ['read', 'stream', 'transaction', 'write', 'restore', 'verify', 'search', 'import'],
    },
    state: {
      type: 'string',
      enum: ['running', 'waiting', 'idle', 'committed'],
      description: 'A committed write cannot be cancelled',
    },
    token: field(['string', 'null'], 'Name of the token of the caller'),
    database: field('string', 'Name of the database; absent for main'),
    ageMs: { type: 'integer' },
    sql: field('string', 'Start of the SQL, with ? for every value'),
    mode: { enum: MODES, description: 'The mode of a transaction' },
    waitingWriters: field(
      'integer',
      'Number of writers that wait, if the statement holds the write lock',
    ),
    phase: field('string', 'Progress of a restore, verification, search or import, for display'),
    migration: {
      type: 'object',
      description: 'Name of a migration, and the position of its running statement',
      required: ['name'],
      properties: {
        name: { type: 'string' },
        statement: { type: 'integer' },
        statements: { type: 'integer' },
      },
    },
    progress: {
      type: 'object',
      description: 'Steps that a long write has used, and its budget',
      properties: { steps: { type: 'integer' }, maxSteps: { type: 'integer' } },
    },
  },
);

const listSchema = responseSchema('StatementList', ['statements', 'missing'], {
  statements: { type: 'array', items: statementSchema, description: 'Oldest first' },
  missing: arraySchema(
    [],
    { node: { type: 'integer' }, reason: { type: 'string' } },
    'Nodes whose statements are missing from the list, completely or in part',
  ),
});

function ask(call: Call, request: StatementsRequest): Promise<StatementList> {
  const timeoutMs = timeoutOf(call, timeoutQuery(call));
  return resultOf(call, (done) => void call.api.service.statements(request, timeoutMs, done));
}

export const statementRoutes: readonly AnyRoute[] = [
  route({
    method: 'GET',
    path: '/v1/statements',
    summary: 'List the long reads, streams, transactions and long writes of all nodes',
    access: 'admin',
    query: TIMEOUT_QUERY,
    response: listSchema,
    handle: async (call) => jsonResponse(call.api, await ask(call, {})),
  }),
  route({
    method: 'DELETE',
    path: '/v1/statements/:id',
    summary: 'Cancel a running statement, or roll back a transaction',
    access: 'admin',
    query: TIMEOUT_QUERY,
    response: statementSchema,
    async handle(call) {
      const { statements } = await ask(call, { cancel: call.path['id'] ?? '' });
      return jsonResponse(call.api, statements[0]);
    },
  }),
];
