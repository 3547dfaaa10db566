/** Runs a module write for an HTTP route. */

import type { ModuleCall } from '../../wire/module-operation.ts';
import type { SqlValue } from '../../wire/value.ts';
import type { Call } from '../context.ts';
import { restartingTimeoutOf } from '../responses.ts';
import { write } from '../write.ts';

export interface Changed {
  readonly rows: readonly (readonly SqlValue[])[];
  readonly rowsAffected: number;
  readonly index: number;
}

/** Honours the request's `Idempotency-Key`. */
export async function change(
  call: Call<unknown>,
  { operation, params }: ModuleCall,
  timeoutMs?: number,
): Promise<Changed> {
  const request = { op: 'call', code: operation.code, params } as const;
  const { index, result } = await write(
    call,
    request,
    restartingTimeoutOf(call, timeoutMs),
    'statement',
  );
  return { rows: result.result.rows ?? [], rowsAffected: result.result.rowsAffected, index };
}
