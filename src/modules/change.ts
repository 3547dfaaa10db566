/** How a route asks for an operation of a module that writes. */
import { timeoutOf } from '../api/answer.ts';
import type { Call } from '../api/context.ts';
import { write } from '../api/write.ts';
import type { ModuleCall } from '../wire/module-operation.ts';
import type { SqlValue } from '../wire/value.ts';

/** What an operation answered, and the index of its entry. */
export interface Changed {
  readonly rows: readonly (readonly SqlValue[])[];
  readonly rowsAffected: number;
  readonly index: number;
}

/** Asks for a change as the caller did, once however often the request comes with its key. */
export async function change(
  call: Call<unknown>,
  { operation, params }: ModuleCall,
  timeoutMs?: number,
): Promise<Changed> {
  const asked = { op: 'call', code: operation.code, params } as const;
  const { index, result } = await write(call, asked, timeoutOf(call, timeoutMs), 'statement');
  return { rows: result.result.rows ?? [], rowsAffected: result.result.rowsAffected, index };
}
