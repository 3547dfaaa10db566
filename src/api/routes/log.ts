/** `GET /v1/log`: the newest entries of this node's log, and how many a request gets. */
import { QuorliteError } from '../../wire/error.ts';
import { answerAt, digits, POSITION_SCHEMA } from '../answer.ts';
import type { Call } from '../context.ts';
import { inputShape } from '../json/values.ts';
import { entriesJson } from '../log-json.ts';
import type { Answer } from '../messages.ts';
import { type AnyRoute, route } from '../route.ts';
import { described, integer, type JsonSchema, oneOf } from '../shape.ts';

const MAX_ENTRIES = 500;
const DEFAULT_ENTRIES = 50;

const fromShape = integer('index of the first entry', 1);
const limitShape = integer('most entries', 1, MAX_ENTRIES);
const valuesShape = oneOf('whether values of parameters are shown', ['true', 'false'] as const);

const param: JsonSchema = {
  type: 'object',
  required: ['type'],
  properties: {
    type: { type: 'string', enum: ['null', 'integer', 'real', 'text', 'blob', 'ref'] },
    length: { type: 'integer', description: 'of a text (UTF-16 units) or a blob (bytes)' },
    value: { ...inputShape.schema, description: 'with values=true, unless it is long' },
  },
};
const params: JsonSchema = {
  oneOf: [
    { type: 'array', items: param },
    { type: 'object', additionalProperties: param },
  ],
};
const statement: JsonSchema = {
  sql: { type: 'string' },
  sqlLength: { type: 'integer', description: 'there when the text was cut' },
  params,
};

const logAnswer = described('LogAnswer', {
  type: 'object',
  required: ['entries', 'first', 'last', 'commit', 'applied', 'index', 'history'],
  properties: {
    entries: {
      type: 'array',
      description: 'ascending; fewer than asked for when they are large',
      items: {
        type: 'object',
        required: ['index', 'term', 'kind', 'bytes', 'slow'],
        properties: {
          index: { type: 'integer' },
          term: { type: 'integer' },
          kind: { type: 'string', enum: ['empty', 'commands', 'membership', 'level'] },
          bytes: { type: 'integer', description: 'of the whole record' },
          slow: { type: 'boolean' },
          wallMs: { type: 'number', description: 'the time that SQL saw, ms since 1970' },
          commandCount: { type: 'integer' },
          commands: {
            type: 'array',
            description: 'the first of them',
            items: {
              type: 'object',
              required: ['from', 'op'],
              properties: {
                from: { type: 'string', enum: ['session', 'key', 'node'] },
                op: { type: ['string', 'null'] },
                ...statement,
                atomic: { type: 'boolean' },
                statementCount: { type: 'integer' },
                statements: {
                  type: 'array',
                  items: {
                    type: 'object',
                    properties: {
                      ...statement,
                      runs: { type: 'integer', description: 'how many parameter lists there are' },
                    },
                  },
                },
                migrations: { type: 'array', items: { type: 'object' } },
                patch: { type: 'object', additionalProperties: { type: 'number' } },
              },
            },
          },
          membership: { type: 'object' },
        },
      },
    },
    first: { type: 'integer', description: 'first index that is still in the log' },
    last: { type: 'integer' },
    commit: { type: 'integer' },
    applied: { type: 'integer', description: 'on this node' },
    ...POSITION_SCHEMA,
  },
});

function readLog(call: Call): Answer {
  const { service } = call.api;
  if (service.log === undefined) {
    throw new QuorliteError('NOT_SUPPORTED', 'the log of this node cannot be looked into');
  }
  const from = named(call, 'from');
  const limit = named(call, 'limit') ?? String(DEFAULT_ENTRIES);
  const values = valuesShape.read(named(call, 'values') ?? 'false', ['values']) === 'true';
  const page = service.log({
    from: from === undefined ? undefined : fromShape.read(digits(from), ['from']),
    limit: limitShape.read(digits(limit), ['limit']),
  });
  const { entries, first, last, commit, applied } = page;
  const shown = entriesJson(entries, from === undefined, values);
  const position = `"first":${first},"last":${last},"commit":${commit},"applied":${applied}`;
  return answerAt(call, `"entries":${shown},${position}`, applied);
}

function named(call: Call, name: string): string | undefined {
  return call.query?.get(name) ?? undefined;
}

/** The route of the log. */
export const logRoutes: readonly AnyRoute[] = [
  route({
    method: 'GET',
    path: '/v1/log',
    summary: 'Entries of the log of this node, the newest ones unless from says otherwise',
    access: 'read',
    query: {
      from: 'index of the first entry',
      limit: `most entries, ${DEFAULT_ENTRIES} unless said, ${MAX_ENTRIES} at most`,
      values: '"true": with the values of parameters, not only their types',
    },
    answer: logAnswer,
    handle: readLog,
  }),
];
