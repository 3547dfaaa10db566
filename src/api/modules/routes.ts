/** Registry of the modules' HTTP routes. */

import type { Shape } from '../../wire/json/shape.ts';
import type { ModulePart } from '../../wire/modules/transaction-parts.ts';
import type { AnyRoute } from '../route.ts';
import { cachePart, cacheRoutes } from './cache.ts';
import { changeRoutes } from './changes/routes.ts';
import { counterPart, counterRoutes } from './counters.ts';
import { databaseRoutes } from './databases.ts';
import { lockRoutes } from './locks.ts';
import { tokenRoutes } from './tokens.ts';
import { groupRoutes, receiptPart } from './topics/group-routes.ts';
import { topicPart, topicRoutes } from './topics/routes.ts';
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
  ...databaseRoutes,
];

/** Module operations allowed in a transaction, by the field that identifies each. */
export const MODULE_PARTS: { readonly [field: string]: Shape<ModulePart> } = {
  counter: counterPart,
  cache: cachePart,
  receipt: receiptPart,
  topic: topicPart,
};
