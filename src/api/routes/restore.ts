/** `/v1/restore` and `/v1/backups/verify`, for admins. */
import type { RestoreRequest, VerifyRequest } from '../../node/restore-contract.ts';
import { type AnyRoute, route } from '../route.ts';
import { described, flag, integer, object, text } from '../shape.ts';
import { answerSlowly, BACKUP_ROUTE } from './backups.ts';

const POINT = {
  at: text('the last state up to this time: ISO 8601 with its zone, or such as "10m ago"'),
  index: integer('the state behind this entry of the log', 1),
  cluster: text('id of the cluster whose backups are meant'),
  key: text('the private key of encrypted backups'),
};

const VERIFIED = {
  cluster: { type: 'string' },
  index: { type: 'integer' },
  at: { type: 'string' },
  hash: { type: 'string' },
  verifiedIndex: { type: 'integer', description: 'where the hash was last compared' },
  bytes: { type: 'integer' },
  entries: { type: 'integer' },
  warnings: { type: 'array', items: { type: 'string' } },
};

/** See the file's comment. */
export const restoreRoutes: readonly AnyRoute[] = [
  route({
    ...BACKUP_ROUTE,
    method: 'POST',
    path: '/v1/backups/verify',
    summary: 'Replay a backup and compare its hash',
    body: object<VerifyRequest>(POINT, []),
    bodyOptional: true,
    answer: described('Verification', { type: 'object', properties: VERIFIED }),
    handle: (call) => answerSlowly(call, { ...call.body, op: 'verify' }),
  }),
  route({
    ...BACKUP_ROUTE,
    method: 'POST',
    path: '/v1/restore',
    summary: 'Replace the data by a moment of the backups; answers with the way back',
    body: object<RestoreRequest>({ ...POINT, dryRun: flag('only check the backup') }, []),
    answer: described('RestoreResult', {
      type: 'object',
      properties: {
        ...VERIFIED,
        appliedIndex: { type: ['integer', 'null'] },
        undo: { type: ['object', 'null'], description: 'the body that restores what was replaced' },
      },
    }),
    handle: (call) => answerSlowly(call, { ...call.body, op: 'restore' }),
  }),
];
