/** Span attributes shared by clients and nodes, following OpenTelemetry's database conventions. */

import type { QueryRequest, WriteRequest } from '../node/contract.ts';
import { statementOf } from '../node/reports/statement-text.ts';
import { shapeOf } from '../sql/shape.ts';
import type { QuorliteError } from '../util/error.ts';
import type { SpanAttributes } from './contract.ts';

/** The fields of a response that spans record. */
export interface TracedResponse {
  readonly index?: number;
  readonly rows?: readonly unknown[];
}

/** Gives the attributes of a request once its error, or null, is known. */
export type Describe = (error: QuorliteError | null) => SpanAttributes;

export function readAttributes({
  call,
  sql,
  consistency,
}: Pick<QueryRequest, 'call' | 'sql' | 'consistency'>): Describe {
  return (error) => ({
    'db.query.text': call ? undefined : shapeOf(sql, error === null),
    'quorlite.consistency': typeof consistency === 'string' ? consistency : 'maxLagMs',
  });
}

/** Reads the operation immediately, because its buffer is reused. */
export function writeAttributes(request: Pick<WriteRequest, 'operation'>): Describe {
  const texts = statementOf(request, true, String)?.texts;
  return (error) => ({
    'db.query.text': texts?.map((sql) => shapeOf(sql, error === null)).join('; '),
  });
}

/** Only an error's code is recorded, because its message may quote values. */
export function responseAttributes(
  operation: string,
  error: QuorliteError | null,
  response: TracedResponse | null,
): SpanAttributes {
  return {
    'db.system.name': 'quorlite',
    'db.operation.name': operation,
    'db.response.returned_rows': response?.rows?.length,
    'quorlite.index': response?.index || undefined,
    'error.type': error?.code,
  };
}
