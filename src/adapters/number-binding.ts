/**
 * Binds whole numbers as the cluster setting `numberBinding` says. D1 and Prisma's own adapters bind every number as
 * REAL. Older clusters keep INTEGER, because the REAL 42 does not match the '42' that they stored in TEXT columns.
 */
import type { NumberBinding } from '../wire/number-binding.ts';
import type { AnyClient, Connection } from './connection.ts';

/** Each client reads the setting once, however many adapters use it. */
const BINDINGS = new WeakMap<AnyClient, NumberBinding>();

export function hasWholeNumber(params: readonly unknown[]): boolean {
  return params.some(isWhole);
}

/** The cluster's binding. It is a promise only until the client has read it, so that later calls keep their order. */
export function bindingOf(connection: Connection): NumberBinding | Promise<NumberBinding> {
  return BINDINGS.get(connection.client) ?? readBinding(connection);
}

/** The parameters with their whole numbers and booleans in this binding. */
export function bindNumbers(params: readonly unknown[], as: NumberBinding): readonly unknown[] {
  if (as === 'integer') return params;
  return params.map((value) => (isWhole(value) ? { $real: Number(value) } : value));
}

function isWhole(value: unknown): boolean {
  return typeof value === 'boolean' || Number.isSafeInteger(value);
}

async function readBinding({ client, options }: Connection): Promise<NumberBinding> {
  const { consistency, timeoutMs } = options;
  for (let hasRead = false; ; hasRead = true) {
    const { numbers = 'integer', waiting } = await client.status({ timeoutMs });
    if (numbers !== null && (hasRead || !waiting)) {
      BINDINGS.set(client, numbers);
      return numbers;
    }
    // The node is still catching up. An adapter that accepts stale reads must also work offline.
    const level = numbers === null ? 'linearizable' : consistency;
    await client.queryRaw('SELECT 1', [], { consistency: level, timeoutMs });
  }
}
