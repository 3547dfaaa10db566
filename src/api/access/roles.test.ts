/** The rights that operations and routes require. */

import { describe, expect, test } from 'vitest';
import { createAskedApi } from '../../../test/support/api-by-path.ts';
import { operationBytes } from '../../../test/support/entries.ts';
import { gateWith } from '../../../test/support/gates.ts';
import { createRecorder, post } from '../../../test/support/recorder-service.ts';
import type { Role } from '../../wire/module-operation.ts';
import { ADD, GET } from '../../wire/modules/counters.ts';
import type { Operation } from '../../wire/operation.ts';
import { ROUTES } from '../app.ts';
import { checkWrite } from './guard/rights.ts';

const ROLES: readonly Role[] = ['read', 'write', 'admin'];

test.each<[Role, Operation]>([
  ['write', { op: 'execute', sql: 'SELECT 1' }],
  ['write', { op: 'batch', sql: 'SELECT 1', atomic: true }],
  ['write', { op: 'openSession', session: 1 }],
  ['write', { op: 'txn', statements: [{ sql: ADD.name, params: ['a'], call: true }] }],
  ['write', { op: 'call', code: ADD.code, params: ['a'] }],
  ['write', { op: 'call', code: GET.code, params: ['a'] }],
  ['admin', { op: 'call', code: 255, params: [] }],
  ['admin', { op: 'txn', statements: [{ sql: 'no.such', params: [], call: true }] }],
  ['admin', { op: 'settings', patch: {} }],
])('%s is needed for %j', (needed, operation) => {
  const allowed = ROLES.filter((role) => {
    try {
      checkWrite({ rights: [role] }, operationBytes(operation));
      return true;
    } catch (error) {
      expect(error).toMatchObject({ code: 'FORBIDDEN', outcome: 'not-applied' });
      return false;
    }
  });
  expect(allowed).toEqual(ROLES.slice(ROLES.indexOf(needed)));
});

describe('the HTTP API', () => {
  const paths = (role: Role | 'edit'): string[] =>
    ROUTES.filter(({ access }) => access === role).map(({ method, path }) => `${method} ${path}`);

  test('requires read for reads, edit for rows, write for other writes, and admin for cluster changes', () => {
    expect(paths('read')).toContain('POST /v1/query');
    expect(paths('edit')).toEqual(['POST /v1/execute', 'POST /v1/txn', 'POST /v1/batch']);
    expect(paths('write')).toEqual([
      'POST /v1/migrate',
      'POST /v1/counters/:name',
      'DELETE /v1/counters/:name',
      'PUT /v1/cache/:cache/:key',
      'DELETE /v1/cache/:cache/:key',
      'DELETE /v1/cache/:cache',
      'POST /v1/locks/:key',
      'POST /v1/locks/:key/renew',
      'DELETE /v1/locks/:key',
      'POST /v1/topics/:topic',
      'POST /v1/topics/:topic/groups/:group/take',
      'POST /v1/topics/:topic/groups/:group/ack',
      'POST /v1/topics/:topic/groups/:group/renew',
      'POST /v1/topics/:topic/groups/:group/retry',
      'DELETE /v1/topics/:topic/groups/:group',
    ]);
    expect(paths('admin')).toContain('PATCH /v1/settings');
    expect(paths('read').filter((path) => path.includes('backups'))).toEqual([]);
  });

  test('refuses a forbidden write before it reaches the node', async () => {
    const service = createRecorder();
    const gate = gateWith(service, 'read');
    const app = createAskedApi({ service, about: { version: '1' }, gate });
    const refused = await app.request('/v1/execute', post({ sql: 'DELETE FROM t' }));
    expect([refused.status, (await refused.json()).code]).toEqual([403, 'FORBIDDEN']);
    expect(service.writes).toEqual([]);
    expect((await app.request('/v1/query', post({ sql: 'SELECT 1' }))).status).toBe(200);
  });
});
