/** Registry of the modules' HTTP routes. */

import type { AnyRoute } from '../api/route.ts';
import type { Shape } from '../api/shape.ts';
import type { CallStatement } from '../wire/operation.ts';
import { cachePart, cacheRoutes } from './cache/routes.ts';
import { changeRoutes } from './changes/routes.ts';
import { counterPart, counterRoutes } from './counters/routes.ts';
import { lockCondition, lockRoutes } from './locks/routes.ts';
import { tokenRoutes } from './tokens/routes.ts';
import { groupRoutes, receiptPart } from './topics/group-routes.ts';
import { topicPart, topicRoutes } from './topics/routes.ts';
import type { ModulePart } from './transaction-parts.ts';
import { webhookRoutes } from './webhooks/routes.ts';

export const moduleRoutes: readonly AnyRoute[] = [
  ...counterRoutes,
  ...cacheRoutes,
  ...lockRoutes,
  ...topicRoutes,
  ...groupRoutes,
  ...changeRoutes,
  ...webhookRoutes,
  ...tokenRoutes,
];

/** Preconditions of `POST /v1/txn`, by body field. */
export const MODULE_CONDITIONS: { readonly [field: string]: Shape<CallStatement> } = {
  lock: lockCondition,
};

/** Module operations allowed in a transaction, by the field that identifies each. */
export const MODULE_PARTS: { readonly [field: string]: Shape<ModulePart> } = {
  counter: counterPart,
  cache: cachePart,
  receipt: receiptPart,
  topic: topicPart,
};
