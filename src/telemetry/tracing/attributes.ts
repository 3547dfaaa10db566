/** The attributes that spans of clients and nodes share, as OpenTelemetry's conventions for databases name them. */

import type { QueryRequest, WriteRequest } from '../../node/contract.ts';
import type { QuorliteError } from '../../wire/error.ts';
import { shapeOf } from '../sql-shape.ts';
import { statementOf } from '../statement-text.ts';
import type { SpanAttributes } from './contract.ts';

/** What an answer may tell. */
export interface Answered {
  readonly index?: number;
  readonly rows?: readonly unknown[];
}

/** What a read asks for. */
export function readAttributes({
  call,
  sql,
  consistency,
}: Pick<QueryRequest, 'call' | 'sql' | 'consistency'>): SpanAttributes {
  return {
    'db.query.text': call ? undefined : shapeOf(sql),
    'quorlite.consistency': typeof consistency === 'string' ? consistency : 'maxLagMs',
  };
}

/** What a write asks for. */
export function writeAttributes(request: Pick<WriteRequest, 'operation'>): SpanAttributes {
  const texts = statementOf(request, true, String)?.texts;
  return { 'db.query.text': texts?.map(shapeOf).join('; ') };
}

/** What came of a request. Of an error only the code is told: its message may quote values. */
export function answerAttributes(
  operation: string,
  error: QuorliteError | null,
  answer: Answered | null,
): SpanAttributes {
  return {
    'db.system.name': 'quorlite',
    'db.operation.name': operation,
    'db.response.returned_rows': answer?.rows?.length,
    'quorlite.index': answer?.index || undefined,
    'error.type': error?.code,
  };
}
