/** What metrics and traces call a request, and when it failed. No name comes from a client, so the number of series is bounded. */

import { moduleOperation } from '../modules/operations.ts';
import type { QueryRequest, WriteRequest } from '../node/contract.ts';
import { COMMIT_CODE, Op, STEP_CODE } from '../wire/operation.ts';

/** `write` for SQL and settings, `transaction` and `commit` for the steps of one, `session`, or the name of a module's operation. */
export function writeName({ operation, code }: Pick<WriteRequest, 'operation' | 'code'>): string {
  const first = typeof operation === 'function' ? code : operation[0];
  if (first === undefined || first < Op.openSession) return 'write';
  if (first === STEP_CODE) return 'transaction';
  if (first === COMMIT_CODE) return 'commit';
  return first <= Op.closeSession ? 'session' : (moduleOperation(first)?.name ?? 'write');
}

/** `query`, `live`, or the name of a module's operation. */
export function readName({ call, sql }: Pick<QueryRequest, 'call' | 'sql'>): string {
  if (!call || sql === 'query.cached') return 'query';
  return moduleOperation(sql)?.name ?? 'live';
}

/** Whether a read waits for news as long as it was asked to, so that its duration says nothing about the node. */
export function waitsForNews(name: string): boolean {
  return name === 'live' || name === 'locks.turn' || moduleOperation(name)?.listens === true;
}
