/** Warns about the limits that a database exceeds. */

import type { Databases, ListDatabasesOptions } from '../../client/modules/databases.ts';
import { formatBytes } from '../../config/units.ts';
import type { QuorliteError } from '../../util/error.ts';
import { type DatabaseInfo, type ExceededLimit, MAIN } from '../../wire/databases.ts';
import { type Target, withClient, withoutDatabase } from './connection.ts';
import { reasonOf } from './errors.ts';
import type { Output } from './output.ts';

const EFFECTS: { readonly [N in ExceededLimit['limit']]: string } = {
  maxBytes: 'it cannot grow',
  schemaSteps: 'each load of its schema delays the whole node',
  cacheBytes: 'entries are evicted',
  topicBytes: 'the oldest events are dropped',
  changeBytes: 'the oldest changes are dropped',
  counters: 'new counters are refused',
  locks: 'new locks are refused',
  keys: 'new idempotency keys are refused',
};

export function describeExcess(excess: ExceededLimit): string {
  const { limit, used, allowed } = excess;
  const format = limit.endsWith('Bytes') ? formatBytes : String;
  return `${limit}: ${limit === 'schemaSteps' ? 'at least ' : ''}${format(used)} of ${format(allowed)}`;
}

export function warnOfExcess(output: Output, { name, exceeded = [] }: DatabaseInfo): void {
  for (const excess of exceeded)
    output.note(`${name} exceeds ${describeExcess(excess)}, so ${EFFECTS[excess.limit]}`, 'warn');
}

/** Lists databases, with `exceeded` if the token may check their limits. */
export function listChecked(
  databases: Databases,
  options: ListDatabasesOptions,
): Promise<DatabaseInfo[]> {
  return databases.list({ ...options, checkLimits: true }).catch((error: QuorliteError) => {
    if (error.code !== 'FORBIDDEN') throw error;
    return databases.list(options);
  });
}

/** Checks one database, or with null all. It follows an operation that has succeeded, so it never rejects. */
export async function checkLimits(
  output: Output,
  target: Target,
  name: string | null = target.database ?? MAIN,
): Promise<void> {
  const only = name === null ? {} : { prefix: name, limit: 1 };
  try {
    const listed = await withClient(withoutDatabase(target), ({ databases }, { timeoutMs }) =>
      databases.list({ ...only, checkLimits: true, timeoutMs }),
    );
    for (const info of listed) warnOfExcess(output, info);
  } catch (error) {
    output.note(`the limits were not checked: ${reasonOf(error)}`, 'warn');
  }
}
