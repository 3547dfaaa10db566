/** `db.webhooks`: what admins call. */
import { latePart } from '../../client/at-hand.ts';
import type { CallOptions } from '../../client/contract.ts';
import type { ModuleCalls } from '../../client/module-calls.ts';

/** Where changes are sent, and which. */
export interface WebhookTarget {
  readonly url: string;
  /** Signs each request: 16 characters or more, or `whsec_` and bytes in base64. It is never shown again. */
  readonly secret: string;
  /** Absent: all. */
  readonly tables?: readonly string[] | undefined;
  /** The `id` of an event or an index of the log, 0 for all that is kept. Absent: a new webhook begins now, another stays where it is. */
  readonly after?: string | number | undefined;
}

/** A webhook in a list. */
export interface WebhookEntry {
  readonly name: string;
  /** Scheme, host and port of its URL. */
  readonly origin: string;
  readonly tables: readonly string[] | null;
  /** Its receiver has taken everything up to here. */
  readonly after: string;
  /** Attempts that failed since the last success, and why the last one did. */
  readonly failures: number;
  readonly error: string | null;
}

/** The change feed for receivers that hold no connection: the leader posts it to them, in order and at least once. */
export interface Webhooks {
  /**
   * Makes a webhook, or changes the one with this name.
   *
   * @example
   * await db.webhooks.set('search', { url: 'https://search.example/hook', secret, tables: ['products'] });
   */
  set(
    name: string,
    target: WebhookTarget,
    options?: CallOptions,
  ): Promise<{ readonly index: number }>;
  /** False when there was none. */
  delete(name: string, options?: CallOptions): Promise<boolean>;
  /** All of them, by their names. */
  list(options?: CallOptions): Promise<WebhookEntry[]>;
}

/** See `Webhooks`. Few clients use them: their code is loaded with the first call. */
export function createWebhooks({ write }: ModuleCalls): Webhooks {
  const late = async (): Promise<Webhooks> =>
    (await latePart('webhooks', () => import('./late.ts'))).webhookCalls(write);
  return {
    set: async (...args) => (await late()).set(...args),
    delete: async (...args) => (await late()).delete(...args),
    list: async (...args) => (await late()).list(...args),
  };
}
