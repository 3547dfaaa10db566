/**
 * `db.run()`: tries a statement as a read, and runs it as a write if the node reports that it
 * writes.
 */

import { mayRead } from '../sql/may-read.ts';
import type { QuorliteError } from '../util/error.ts';
import type { Params } from '../wire/value.ts';
import { checkOptions, EXECUTE_OPTIONS, statementText } from './call-options.ts';
import type {
  Client,
  ExecuteOptions,
  FreshnessOptions,
  IntegerMode,
  Query,
  RunOptions,
} from './contract.ts';
import { wantsArrays } from './results.ts';
import { toObjects } from './rows.ts';

const OPTIONS: readonly string[] = ['consistency', 'minIndex', ...EXECUTE_OPTIONS];

export function createRun(
  queryRaw: Client['queryRaw'],
  execute: Client['execute'],
  integers: IntegerMode,
): Client['run'] {
  return async <T>(text: Query<T>, params?: Params, options?: RunOptions) => {
    checkOptions('run', options, OPTIONS);
    try {
      if (mayRead(statementText(text, params).sql)) {
        const arrays = wantsArrays(options);
        const { columns, rows, index } = await queryRaw(text, params, options && forRead(options));
        return {
          rowsAffected: 0,
          lastInsertRowid: integers === 'bigint' ? 0n : 0,
          rows: arrays ? (rows as T[]) : toObjects<T>(columns, rows, 'auto', options?.decode),
          columns,
          index,
          wrote: false,
        };
      }
    } catch (error) {
      if ((error as QuorliteError).code !== 'SQL_READ_ONLY') throw error;
    }
    return { ...(await execute<T>(text, params, options && forWrite(options))), wrote: true };
  };
}

/** The options of `run` that `queryRaw` takes. */
export function forRead(options: RunOptions): FreshnessOptions {
  const { signal, timeoutMs, waitForLongWrites, consistency, minIndex } = options;
  return { signal, timeoutMs, waitForLongWrites, consistency, minIndex };
}

/** The options of `run` that `execute` takes. */
function forWrite(options: RunOptions): ExecuteOptions {
  const { signal, timeoutMs, waitForLongWrites, format, decode, slow, lock } = options;
  return { signal, timeoutMs, waitForLongWrites, format, decode, slow, lock };
}
