/**
 * Which operations webhooks have. All are for admins and go through the log, the list too. They hold secrets: observers and the page of
 * the log get nothing of their arguments.
 */
import type { ModuleOperation } from '../../wire/module-operation.ts';

/** Name, URL, secret, tables (JSON; null: all), after (null: where it is, for a new one now). */
export const SET: ModuleOperation = { code: 80, name: 'webhooks.set', since: 2, role: 'admin' };
/** Name. */
export const DELETE: ModuleOperation = {
  code: 81,
  name: 'webhooks.delete',
  since: 2,
  role: 'admin',
};
/** One value: all `WebhookEntry`s as JSON. */
export const LIST: ModuleOperation = { code: 82, name: 'webhooks.list', since: 2, role: 'admin' };
/** What the leader says of a delivery: name, the webhook's turn before it, the position after it, what went wrong or null. */
export const TRIED: ModuleOperation = { code: 83, name: 'webhooks.tried', since: 2, role: 'admin' };

/** All of them. */
export const WEBHOOK_OPERATIONS: readonly ModuleOperation[] = [SET, DELETE, LIST, TRIED];
