/** `POST /v1/restore` and `POST /v1/backups/verify`. */
import type { RestoreRequest, VerifyRequest } from '../../node/restore-contract.ts';
import { type AnyRoute, route } from '../route.ts';
import { described, flag, integer, object, text } from '../shape.ts';
import { BACKUP_ROUTE, runSlowRequest } from './backups.ts';

const POINT = {
  at: text('Target time: ISO 8601 with a time zone, or a relative time such as "10m ago"'),
  index: integer('Target log index. The state includes this entry', 1),
  cluster: text('ID of the cluster whose backups to use'),
  key: text('Private key for encrypted backups'),
};

const VERIFIED = {
  cluster: { type: 'string' },
  index: { type: 'integer' },
  at: { type: 'string' },
  hash: { type: 'string' },
  verifiedIndex: {
    type: 'integer',
    description: 'Last log index at which the database hash was verified',
  },
  bytes: { type: 'integer' },
  entries: { type: 'integer' },
  warnings: { type: 'array', items: { type: 'string' } },
};

export const restoreRoutes: readonly AnyRoute[] = [
  route({
    ...BACKUP_ROUTE,
    method: 'POST',
    path: '/v1/backups/verify',
    summary: 'Verify a backup by replaying it and comparing the database hash',
    body: object<VerifyRequest>(POINT, []),
    bodyOptional: true,
    response: described('Verification', { type: 'object', properties: VERIFIED }),
    handle: (call) => runSlowRequest(call, { ...call.body, op: 'verify' }),
  }),
  route({
    ...BACKUP_ROUTE,
    method: 'POST',
    path: '/v1/restore',
    summary: 'Restore the database to a point in time; returns an undo point',
    body: object<RestoreRequest>(
      { ...POINT, dryRun: flag('Verify the backup without restoring it') },
      [],
    ),
    response: described('RestoreResult', {
      type: 'object',
      properties: {
        ...VERIFIED,
        appliedIndex: { type: ['integer', 'null'] },
        undo: {
          type: ['object', 'null'],
          description: 'Undo point: a request body that restores the replaced data',
        },
      },
    }),
    handle: (call) => runSlowRequest(call, { ...call.body, op: 'restore' }),
  }),
];
