/** `GET /v1/log` and `GET /v1/log/search`: list and search the entries of this node's log. */
import type { NodeService } from '../../node/contract.ts';
import { searchNodeLog } from '../../node/reports/log-search.ts';
import { QuorliteError } from '../../util/error.ts';
import { integer, type JsonSchema, oneOf } from '../../wire/json/shape.ts';
import { inputShape } from '../../wire/json/values.ts';
import type { Call } from '../context.ts';
import type { ApiResponse } from '../http-types.ts';
import { entriesJson } from '../log-json.ts';
import {
  arraySchema,
  digits,
  field,
  indexedResponse,
  indexedSchema,
  objectSchema,
} from '../responses.ts';
import { type AnyRoute, route } from '../route.ts';

const MAX_ENTRIES = 500;
const DEFAULT_ENTRIES = 50;

const fromShape = integer('Index of the first log entry to return', 1);
const limitShape = integer('Maximum number of entries', 1, MAX_ENTRIES);
const valuesShape = oneOf('Whether to include parameter values', ['true', 'false'] as const);

const param = objectSchema(['type'], {
  type: { type: 'string', enum: ['null', 'integer', 'real', 'text', 'blob', 'ref'] },
  length: field('integer', 'Length of a string in UTF-16 code units, or of a blob in bytes'),
  value: {
    ...inputShape.schema,
    description: 'Included with values=true, unless the value is long',
  },
});
const params: JsonSchema = {
  oneOf: [
    { type: 'array', items: param },
    { type: 'object', additionalProperties: param },
  ],
};
const statement: JsonSchema = {
  sql: { type: 'string' },
  sqlLength: field('integer', 'Original length of the SQL; present if it was truncated'),
  params,
};

const COMMAND = {
  from: { type: 'string', enum: ['session', 'key', 'node'] },
  op: { type: ['string', 'null'] },
  long: field('boolean', 'A long write. Its first attempt, in an earlier entry, had no effect'),
  failed: field('string', 'The error code of a long write that failed on the leader'),
  ...statement,
  atomic: { type: 'boolean' },
  statementCount: { type: 'integer' },
  statements: arraySchema([], {
    ...statement,
    runs: field('integer', 'Number of parameter lists'),
  }),
  migrations: { type: 'array', items: { type: 'object' } },
  patch: { type: 'object', additionalProperties: { type: 'number' } },
};

const ENTRY = {
  index: { type: 'integer' },
  term: { type: 'integer' },
  kind: { type: 'string', enum: ['empty', 'commands', 'membership', 'level', 'engine'] },
  database: field(
    'string',
    'Absent for main. An entry that the token cannot see has the kind empty',
  ),
  engine: field('string', 'The new SQL engine'),
  bytes: field('integer', 'Size of the log record'),
  slow: { type: 'boolean' },
  wallMs: field(
    'number',
    'Timestamp used by SQL date functions, in milliseconds since the Unix epoch',
  ),
  commandCount: { type: 'integer' },
  commands: arraySchema(['from', 'op'], COMMAND, 'The first commands of the entry'),
  membership: { type: 'object' },
};

const logSchema = indexedSchema('LogAnswer', ['entries', 'first', 'last', 'commit', 'applied'], {
  entries: arraySchema(
    ['index', 'term', 'kind', 'bytes', 'slow'],
    ENTRY,
    'Entries in ascending order. Fewer than requested are returned if they are large',
  ),
  first: field('integer', 'Oldest index that is still in the log'),
  last: { type: 'integer' },
  commit: { type: 'integer' },
  applied: field('integer', 'Last index applied on this node'),
});

/** The fields of a `LogSearch`, apart from `values`. */
export const SEARCH_FIELDS = {
  contains: 'A string in the SQL. Case, quotes and white space are ignored',
  sinceMs: 'Earliest time, in milliseconds since the Unix epoch',
  untilMs: 'Latest time, in milliseconds since the Unix epoch',
  minIndex: 'Lowest log index',
  maxIndex: 'Highest log index',
  limit: 'Maximum number of entries, up to 1000. Default: 20',
} as const;

const MATCHED_STATEMENT = {
  sql: { type: 'string' },
  values: { type: 'string' },
  changes: arraySchema(
    ['action', 'table'],
    {
      action: { enum: ['delete', 'update', 'drop'] },
      table: { type: 'string' },
      where: { type: 'string' },
    },
    'What a table restore needs to undo the statement',
  ),
  long: { type: 'boolean' },
  failed: { type: 'string' },
};

export const MATCHES: JsonSchema = arraySchema(
  ['index', 'wallMs', 'statements', 'statementCount'],
  {
    index: { type: 'integer' },
    wallMs: { type: 'number' },
    statements: arraySchema([], MATCHED_STATEMENT, 'The first statements that match'),
    statementCount: field('integer', 'Number of all statements in the entry'),
    backup: field('string', 'The backup in which the entry was found'),
  },
  'The newest entries that match, in ascending order',
);

const searchSchema = indexedSchema('LogSearchAnswer', ['matches', 'next', 'first'], {
  matches: MATCHES,
  next: field(
    ['integer', 'null'],
    'The maxIndex that continues the search; null if it is complete',
  ),
  first: field('integer', 'Oldest index that is still in the log'),
});

function logOf({ api: { service } }: Call): NonNullable<NodeService['log']> {
  if (service.log === undefined) {
    throw new QuorliteError('NOT_SUPPORTED', 'this node does not support log inspection');
  }
  return service.log.bind(service);
}

function wantsValues(call: Call): boolean {
  return valuesShape.read(named(call, 'values') ?? 'false', ['values']) === 'true';
}

function searchLog(call: Call): ApiResponse {
  function number(name: keyof typeof SEARCH_FIELDS): number | undefined {
    const text = named(call, name);
    return text === undefined ? text : integer(name, 0).read(digits(text), [name]);
  }
  const { applied, ...found } = searchNodeLog(logOf(call), {
    contains: named(call, 'contains'),
    sinceMs: number('sinceMs'),
    untilMs: number('untilMs'),
    minIndex: number('minIndex'),
    maxIndex: number('maxIndex'),
    limit: number('limit'),
    values: wantsValues(call),
  });
  return indexedResponse(call, JSON.stringify(found).slice(1, -1), applied);
}

function readLog(call: Call): ApiResponse {
  const log = logOf(call);
  const from = named(call, 'from');
  const limit = named(call, 'limit') ?? String(DEFAULT_ENTRIES);
  const values = wantsValues(call);
  const page = log({
    from: from === undefined ? undefined : fromShape.read(digits(from), ['from']),
    limit: limitShape.read(digits(limit), ['limit']),
  });
  const { entries, first, last, commit, applied } = page;
  const shown = entriesJson(entries, from === undefined, values);
  const position = `"first":${first},"last":${last},"commit":${commit},"applied":${applied}`;
  return indexedResponse(call, `"entries":${shown},${position}`, applied);
}

function named(call: Call, name: string): string | undefined {
  return call.query?.get(name) ?? undefined;
}

export const logRoutes: readonly AnyRoute[] = [
  route({
    method: 'GET',
    path: '/v1/log',
    summary: 'List log entries of this node, by default the most recent ones',
    access: 'observe',
    confirmsToken: true,
    query: {
      from: 'Index of the first log entry to return',
      limit: `Maximum number of entries, up to ${MAX_ENTRIES}. Default: ${DEFAULT_ENTRIES}`,
      values: 'If true, include parameter values as well as their types',
    },
    response: logSchema,
    handle: readLog,
  }),
  route({
    method: 'GET',
    path: '/v1/log/search',
    summary: 'Search the committed writes in the log of this node, from the newest backwards',
    access: 'observe',
    confirmsToken: true,
    query: { ...SEARCH_FIELDS, values: 'If true, include parameter values' },
    response: searchSchema,
    handle: searchLog,
  }),
];
