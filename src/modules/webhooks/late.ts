/** Which operations the calls of `db.webhooks` stand for. */
import type { ModuleCalls } from '../../client/module-calls.ts';
import type { SqlInput } from '../../wire/value.ts';
import type { Webhooks, WebhookTarget } from './client.ts';
import { DELETE, LIST, SET } from './operations.ts';

/** The arguments of `SET`. */
export function targetParams(
  name: string,
  { url, secret, tables, after }: WebhookTarget,
): SqlInput[] {
  return [name, url, secret, JSON.stringify(tables), after?.toString()].map((one) => one ?? null);
}

/** See `Webhooks`. */
export function webhookCalls(write: ModuleCalls['write']): Webhooks {
  return {
    async set(name, target, options) {
      const { index } = await write(
        { operation: SET, params: targetParams(name, target) },
        options,
      );
      return { index };
    },
    async delete(name, options) {
      return (await write({ operation: DELETE, params: [name] }, options)).rowsAffected > 0;
    },
    async list(options) {
      const { rows } = await write({ operation: LIST, params: [] }, options);
      return JSON.parse(rows![0]![0] as string);
    },
  };
}
