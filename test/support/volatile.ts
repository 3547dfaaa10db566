/** Volatile caches in a virtual cluster. */

import type { QueryRequest, WriteRequest } from '../../src/node/contract.ts';
import type { QuorliteError } from '../../src/util/error.ts';
import { type CacheChange, cacheCall, GET, ofKind } from '../../src/wire/modules/cache.ts';
import { writeOperation } from '../../src/wire/operation.ts';
import type { CommandOutcome } from '../../src/wire/result.ts';
import type { VirtualCluster } from './virtual-cluster.ts';

/** A change to the cache `c`, which is volatile by default. */
export type Change = Partial<CacheChange> & { readonly volatile?: boolean };
/** A value as JSON, and a version. */
export type Row = readonly [value: string | null, version: number];

/** The request for a change. It returns the previous value. */
export function changeRequest(change: Change, timeoutMs = 20_000): WriteRequest {
  const whole = { cache: 'c', volatile: true, ...change };
  const {
    operation: { code },
    params,
  } = cacheCall(whole, true);
  return { operation: (out) => writeOperation(out, { op: 'call', code, params }), code, timeoutMs };
}

/** The request for some keys of the volatile cache `c`. */
export function getRequest(
  keys: readonly string[],
  more: Partial<QueryRequest> = {},
): QueryRequest {
  const sql = ofKind(GET, true).name;
  return {
    sql,
    call: true,
    params: ['c', ...keys],
    consistency: 'linearizable',
    timeoutMs: 20_000,
    ...more,
  };
}

/** Returns the row of a change's outcome, or throws its error. */
export function rowOf(outcome: CommandOutcome): Row {
  if (!outcome.ok) throw outcome.error;
  if (outcome.result.type !== 'statement')
    throw new Error(`a cache answered ${outcome.result.type}`);
  return outcome.result.result.rows![0] as unknown as Row;
}

/** Runs a change to completion. */
export function change(
  cluster: VirtualCluster,
  id: number,
  what: Change,
  more: Partial<WriteRequest> = {},
): Row {
  const outcomes: CommandOutcome[] = [];
  cluster
    .opened(id)
    .service.write({ ...changeRequest(what), ...more }, (one) => outcomes.push(one));
  cluster.until(() => outcomes.length > 0, 30_000, 'no outcome of a write');
  return rowOf(outcomes[0]!);
}

/** The values of the keys, with null for a missing key. */
export function valuesAt(
  cluster: VirtualCluster,
  id: number,
  keys: readonly string[],
  more: Partial<QueryRequest> = {},
): unknown[] {
  const answers: (QuorliteError | unknown[])[] = [];
  cluster.opened(id).service.query(getRequest(keys, more), (error, result) => {
    answers.push(error ?? result!.rows.map(([value]) => JSON.parse(value as string)));
  });
  cluster.until(() => answers.length > 0, 30_000, 'no answer to a read');
  if (answers[0] instanceof Error) throw answers[0];
  return answers[0]!;
}

/** The metric `quorlite_volatile_NAME` of each running node. */
export function gauges(cluster: VirtualCluster, name: string): number[] {
  return cluster.alive.map(
    ({ service }) =>
      service.metrics().find((one) => one.name === `quorlite_volatile_${name}`)!.value,
  );
}
