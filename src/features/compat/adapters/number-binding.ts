/**
 * Binds whole numbers as the cluster setting `numberBinding` says. D1 and Prisma's own adapters bind every number as
 * REAL. Older clusters keep INTEGER, because the REAL 42 does not match the '42' that they stored in TEXT columns.
 */

import type { Client } from '../../../client/contract.ts';
import { DRIVER, type Driver } from '../../../client/driver.ts';
import type { CallOptions, FreshnessOptions } from '../../../client/statements.ts';
import {
  isWholeNumber,
  type NumberBinding,
  type WholeNumber,
} from '../../../wire/number-binding.ts';

/** The part of an adapter's `Connection` that reads the setting. */
interface BindingSource {
  readonly client: Pick<Client, 'status' | 'queryRaw'>;
  readonly options: FreshnessOptions & CallOptions;
}

type Binding = NumberBinding | 'deferred';

/** Each client reads the setting once, however many adapters use it. */
const BINDINGS = new WeakMap<object, NumberBinding>();

export function hasWholeNumber(params: readonly unknown[]): boolean {
  return params.some(isWhole);
}

/** The cluster's binding. It is a promise only until the client has read it, so that later calls keep their order. */
export function bindingOf(connection: BindingSource): NumberBinding | Promise<NumberBinding> {
  return BINDINGS.get(connection.client) ?? readBinding(connection);
}

/** Like `bindingOf`, for a statement outside a transaction. A short-lived client leaves the choice to its driver. */
export function bindingOfCall(connection: BindingSource): Binding | Promise<Binding> {
  const driver = (connection.client as { readonly [DRIVER]?: Driver })[DRIVER];
  return driver?.convertsParams?.() ? 'deferred' : bindingOf(connection);
}

/** The parameters with their whole numbers and booleans in this binding. */
export function bindNumbers(params: readonly unknown[], as: Binding): readonly unknown[] {
  if (as === 'integer') return params;
  if (as === 'deferred') return params.map((value) => (isWhole(value) ? deferred(value) : value));
  return params.map((value) => (isWhole(value) ? { $real: Number(value) } : value));
}

/** Binds deferred numbers, for statements that turn out to need a transaction. */
export async function bindDeferred<S extends { readonly params: readonly unknown[] }>(
  connection: BindingSource,
  statements: readonly S[],
): Promise<readonly S[]> {
  const hasDeferred = statements.some(({ params }) => params.some(isWholeNumber));
  if (!hasDeferred || (await bindingOf(connection)) === 'real') return statements;
  return statements.map((one) => ({
    ...one,
    params: one.params.map((value) => (isWholeNumber(value) ? value.$real : value)),
  }));
}

function deferred(value: unknown): WholeNumber {
  return { $real: Number(value), followsBinding: true };
}

function isWhole(value: unknown): boolean {
  return typeof value === 'boolean' || Number.isSafeInteger(value);
}

async function readBinding({ client, options }: BindingSource): Promise<NumberBinding> {
  const { consistency, timeoutMs } = options;
  for (let hasRead = false; ; hasRead = true) {
    const { numbers, waiting } = await client.status({ timeoutMs });
    if (numbers !== null && (hasRead || !waiting)) {
      BINDINGS.set(client, numbers);
      return numbers;
    }
    // The node is still catching up. An adapter that accepts stale reads must also work offline.
    const level = numbers === null ? 'linearizable' : consistency;
    await client.queryRaw('SELECT 1', [], { consistency: level, timeoutMs });
  }
}
