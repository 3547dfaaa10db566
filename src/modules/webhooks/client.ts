/** The client of `db.webhooks`. */

import type { ModuleCalls } from '../../client/module-calls.ts';
import type { CallOptions } from '../../client/statements.ts';
import type { SqlInput } from '../../wire/value.ts';
import { DELETE, LIST, SET } from './operations.ts';

/** The configuration of a webhook. */
export interface WebhookTarget {
  /** The `http` or `https` URL that receives the changes. It must not contain a user name or password. */
  readonly url: string;
  /**
   * The secret that signs each request: `whsec_` followed by a base64 key of at least 18 bytes, or any other string of
   * at least 16 characters. The cluster never returns it.
   */
  readonly secret: string;
  /** The tables whose changes are sent. Default: all tables. */
  readonly tables?: readonly string[] | undefined;
  /**
   * The event `id` or log index to resume after, or 0 for all retained changes. By default, a new webhook sends only
   * new changes and an existing webhook keeps its position.
   */
  readonly after?: string | number | undefined;
}

/** A webhook and its delivery status, as listed by `Webhooks.list`. */
export interface WebhookEntry {
  /** The webhook name. */
  readonly name: string;
  /** The scheme, host and port of the URL. */
  readonly origin: string;
  /** The tables whose changes are sent, or null for all tables. */
  readonly tables: readonly string[] | null;
  /** The feed position up to which the receiver has accepted all events. */
  readonly after: string;
  /** The number of failed attempts since the last success. */
  readonly failures: number;
  /** The reason for the last failure, or null. */
  readonly error: string | null;
}

/**
 * Webhook management, available as `db.webhooks`. The leader posts the change feed to each webhook in order and at
 * least once. All methods require the `admin` right.
 */
export interface Webhooks {
  /**
   * Creates a webhook, or updates the webhook with this name. Returns the log index of the change.
   *
   * @example
   * await db.webhooks.set('search', { url: 'https://search.example/hook', secret, tables: ['products'] });
   */
  set(
    name: string,
    target: WebhookTarget,
    options?: CallOptions,
  ): Promise<{ readonly index: number }>;
  /** Deletes a webhook. Returns false if it does not exist. */
  delete(name: string, options?: CallOptions): Promise<boolean>;
  /** Lists all webhooks, ordered by name. */
  list(options?: CallOptions): Promise<WebhookEntry[]>;
}

/** The arguments of `SET`. */
export function targetParams(
  name: string,
  { url, secret, tables, after }: WebhookTarget,
): SqlInput[] {
  return [name, url, secret, JSON.stringify(tables), after?.toString()].map((one) => one ?? null);
}

export function createWebhooks({ write }: ModuleCalls): Webhooks {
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
