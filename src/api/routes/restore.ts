/** The routes that restore, verify, search and delete backups. */
import { flag, integer, list, oneOf, text } from '../../wire/json/shape.ts';
import { field, responseSchema } from '../responses.ts';
import { type AnyRoute, bodyShape, route } from '../route.ts';
import { BACKUP_ROUTE, runSlowRequest } from './backups.ts';
import { MATCHES, SEARCH_FIELDS } from './log.ts';

const POINT = {
  at: text('Target time: ISO 8601 with a time zone, or a relative time such as "10m ago"'),
  index: integer('Target log index. The state includes this entry', 1),
  cluster: text('ID of the cluster whose backups to use'),
  key: text('Private key for encrypted backups'),
};

const DATABASE = text('Name of the database. Default: the database of the URL, or else main');

const VERIFIED = {
  cluster: { type: 'string' },
  index: { type: 'integer' },
  at: { type: 'string' },
  hash: { type: 'string' },
  verifiedIndex: field('integer', 'Last log index at which the database hash was verified'),
  bytes: { type: 'integer' },
  entries: { type: 'integer' },
  warnings: { type: 'array', items: { type: 'string' } },
};

const RESTORED = {
  ...VERIFIED,
  database: field('string', 'Name of the restored database; absent for main'),
  appliedIndex: { type: ['integer', 'null'] },
  undo: field(
    ['object', 'null'],
    'Undo point: the cluster, index and database to restore to get the replaced data back',
  ),
};

export const restoreRoutes: readonly AnyRoute[] = [
  route({
    ...BACKUP_ROUTE,
    method: 'POST',
    path: '/v1/backups/verify',
    summary: 'Verify a backup by replaying it and comparing the database hash',
    body: bodyShape([], POINT),
    bodyOptional: true,
    response: responseSchema('Verification', [], {
      ...VERIFIED,
      databases: field('integer', 'Number of databases, if there are several'),
    }),
    handle: (call) => runSlowRequest(call, { ...call.body, op: 'verify' }),
  }),
  route({
    ...BACKUP_ROUTE,
    method: 'POST',
    path: '/v1/restore',
    summary: 'Restore the database to a point in time; returns an undo point',
    body: bodyShape([], {
      ...POINT,
      database: DATABASE,
      dryRun: flag('Verify the backup without restoring it'),
    }),
    response: responseSchema('RestoreResult', [], RESTORED),
    handle: (call) => runSlowRequest(call, { ...call.body, op: 'restore' }),
  }),
  route({
    ...BACKUP_ROUTE,
    method: 'POST',
    path: '/v1/restore/tables',
    summary: 'Restore tables from a point in time without changing other tables',
    body: bodyShape(['tables'], {
      ...POINT,
      database: DATABASE,
      tables: list(text('Table name'), 'The tables to restore', 1, 1000),
      as: list(text('Table name'), 'New names, one for each table', 1, 1000),
      where: text('SQL condition: put only the matching rows back, into one existing table'),
      triggers: oneOf('With where: whether triggers fire for the rows', ['fire', 'skip']),
      replace: flag('Replace tables that exist; with where, overwrite rows that differ'),
      allowDangling: flag('Accept rows whose foreign keys refer to no parent row'),
      dryRun: flag('Report the tables and row counts without restoring them'),
    }),
    response: responseSchema('TableRestoreResult', [], {
      ...RESTORED,
      tables: { type: 'array', items: { type: 'object' } },
    }),
    handle: (call) => runSlowRequest(call, { ...call.body, op: 'restoreTables' }),
  }),
  route({
    ...BACKUP_ROUTE,
    method: 'POST',
    path: '/v1/backups/search',
    summary: 'Search the writes in the backed-up log',
    body: bodyShape([], {
      database: DATABASE,
      contains: text(SEARCH_FIELDS.contains),
      sinceMs: integer(SEARCH_FIELDS.sinceMs, 0),
      untilMs: integer(SEARCH_FIELDS.untilMs, 0),
      minIndex: integer(SEARCH_FIELDS.minIndex, 0),
      maxIndex: integer(SEARCH_FIELDS.maxIndex, 0),
      limit: integer(SEARCH_FIELDS.limit, 1),
      values: flag('Include parameter values'),
      cluster: POINT.cluster,
      key: POINT.key,
    }),
    bodyOptional: true,
    response: responseSchema('BackupLogMatches', [], {
      matches: MATCHES,
      warnings: VERIFIED.warnings,
    }),
    handle: (call) => runSlowRequest(call, { ...call.body, op: 'searchLog' }),
  }),
  route({
    ...BACKUP_ROUTE,
    method: 'POST',
    path: '/v1/backups/delete',
    summary: 'Delete one backup, or everything that only earlier points in time need',
    body: bodyShape([], {
      name: text('Name of the backup to delete'),
      before: text('Earliest time that must stay restorable: ISO 8601, or such as "7d ago"'),
      beforeIndex: integer('Earliest log index that must stay restorable', 1),
      cluster: POINT.cluster,
      force: flag('Allow deleting the last restorable backup'),
      discardUndo: flag('Allow deleting the undo point of the most recent restore'),
      dryRun: flag('Report what would be deleted without deleting it'),
    }),
    response: responseSchema('DeletedBackups', [], {
      deleted: { type: 'array', items: { type: 'object' } },
      kept: { type: 'array', items: { type: 'object' } },
    }),
    handle: (call) => runSlowRequest(call, { ...call.body, op: 'delete' }),
  }),
];
