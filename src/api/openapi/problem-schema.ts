/** The OpenAPI schema of errors. */
import { CONSTRAINT_KINDS } from '../../wire/constraint.ts';
import { described, type Shape } from '../shape.ts';

export const problemShape: Shape<unknown> = described('Problem', {
  type: 'object',
  required: ['type', 'title', 'status', 'code', 'detail', 'outcome', 'retryable'],
  properties: {
    type: { type: 'string', description: 'The error code as a URN' },
    title: { type: 'string' },
    status: { type: 'integer' },
    code: { type: 'string', description: 'Stable error code. Match on this field, not on detail' },
    detail: { type: 'string' },
    outcome: {
      type: 'string',
      enum: ['not-applied', 'applied', 'unknown'],
      description: 'Whether the write was applied; unknown if the node cannot determine it',
    },
    retryable: { type: 'boolean', description: 'Whether the same request may succeed later' },
    leader: { type: 'string', description: 'URL or node ID of the leader' },
    statement: { type: 'integer', description: 'Zero-based position of the statement that failed' },
    offset: {
      type: 'integer',
      description: 'Position of the error in the SQL, in UTF-16 code units',
    },
    sqliteCode: {
      type: 'string',
      description: 'Name of the SQLite result code, such as SQLITE_CONSTRAINT_UNIQUE',
    },
    sqliteErrno: { type: 'integer', description: "SQLite's extended result code, such as 2067" },
    constraint: {
      type: 'object',
      description: 'The violated constraint',
      required: ['kind'],
      properties: {
        kind: { type: 'string', enum: CONSTRAINT_KINDS },
        table: { type: 'string' },
        columns: { type: 'array', items: { type: 'string' } },
        name: { type: 'string', description: 'Name of the CHECK constraint or expression index' },
      },
    },
    hint: { type: 'string', description: 'Suggested remedy' },
    cause: { type: 'object', properties: { code: { type: 'string' }, detail: { type: 'string' } } },
  },
});
