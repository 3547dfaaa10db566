/** `POST /v1/migrate`. */

import { withInvalidated } from '../../features/devices/sharing/client/invalidated.ts';
import { withDroppedTriggers } from '../../sql/dropped-triggers.ts';
import { integer, list, text } from '../../wire/json/shape.ts';
import type { Call } from '../context.ts';
import type { ApiResponse } from '../http-types.ts';
import { lockShape } from '../modules/locks.ts';
import {
  arraySchema,
  field,
  indexedResponse,
  indexedSchema,
  objectSchema,
  restartingTimeoutOf,
  timeoutShape,
} from '../responses.ts';
import { type AnyRoute, type BodyOf, bodyShape, route } from '../route.ts';
import { write } from '../write.ts';

const migrationShape = bodyShape(['id', 'name', 'sql'], {
  id: integer('Migration ID, which also determines the order', 0),
  name: text('Descriptive name', 1, 256),
  sql: text('SQL statements. Their hash is recorded, so do not edit an applied migration'),
});

const migrateBody = bodyShape(['migrations'], {
  migrations: list(
    migrationShape,
    'Migrations in ascending order of id. Applied ones are verified and skipped',
  ),
  lock: lockShape,
  timeoutMs: timeoutShape,
});

const migrateSchema = indexedSchema('MigrateAnswer', ['applied', 'current'], {
  applied: arraySchema([], { id: { type: 'integer' }, name: { type: 'string' } }),
  current: field('integer', 'ID of the latest applied migration; 0 if there is none'),
  droppedTriggers: arraySchema([], { name: { type: 'string' }, table: { type: 'string' } }),
  invalidated: objectSchema(
    ['tables', 'actions', 'problems'],
    {
      tables: field('boolean', 'Whether its tables do not fit, which stops pulls and all actions'),
      actions: { type: 'array', items: { type: 'string' } },
      problems: { type: 'array', items: { type: 'string' } },
    },
    'Present if the sharing definition does not fit the migrated schema',
  ),
});

/** Timeout multiplier, because migrations may rebuild tables. */
const TIMEOUT_FACTOR = 6;

async function migrate(call: Call<BodyOf<typeof migrateBody>>): Promise<ApiResponse> {
  const { migrations, lock } = call.body;
  const timeout = restartingTimeoutOf(call, call.body.timeoutMs, TIMEOUT_FACTOR);
  const { service } = call.api;
  const migrating = write(call, { op: 'migrate', migrations, lock }, timeout, 'migrated').then(
    ({ index, result: { applied, current } }) =>
      withDroppedTriggers({ index, applied, current }, migrations),
  );
  const client = call.api.client?.(service);
  const { index, ...result } = await (client ? withInvalidated(migrating, client) : migrating);
  return indexedResponse(call, JSON.stringify(result).slice(1, -1), index);
}

export const migrateRoutes: readonly AnyRoute[] = [
  route({
    method: 'POST',
    path: '/v1/migrate',
    summary:
      'Apply pending migrations in one log entry; a failed migration is rolled back and later ones are skipped',
    access: 'write',
    body: migrateBody,
    keyed: true,
    response: migrateSchema,
    handle: migrate,
  }),
];
