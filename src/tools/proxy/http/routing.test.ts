import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { ROUTES } from '../../../api/app.ts';
import { type Routing, routingOf } from './routing.ts';

function route(method: string, url: string, body: string | Uint8Array = ''): Routing {
  const request = { method, url, headers: { 'idempotency-key': 'k' } };
  return routingOf(request, { bytes: Buffer.from(body), isWhole: true });
}

test('only routes that honour idempotency keys count as keyed, and only reads count as reads', () => {
  const wrong = ROUTES.filter(({ method, path, keyed, access }) => {
    const { effect } = route(method, path);
    const isRead = method === 'GET' || access === 'read' || path === '/v1/sync/pull';
    return effect === 'keyed' ? !keyed : effect === 'read' && !isRead;
  });
  expect(wrong.map(({ method, path }) => `${method} ${path}`)).toEqual([]);
  for (const path of ['/db/execute', '/db/request', '/v2/pipeline', '/v1/stream']) {
    expect(route('POST', path).effect).toBe('write');
  }
});

test('SQL cannot be mistaken for a baton or a consistency level', async () => {
  const unit = fc.constantFrom('"baton":"7.', '"consistency":"stale"', '\\', '"', '\n', 'baton');
  const property = fc.property(fc.string({ unit }), (sql) => {
    const pipeline = JSON.stringify({ requests: [{ sql }], baton: '2.x' });
    expect(route('POST', '/databases/main/v2/pipeline', pipeline).node).toBe(2);
    const query = JSON.stringify({ sql, params: { consistency: 'stale' } });
    expect(route('POST', '/v1/query', query).preference).toBe('leader');
  });
  await fc.assert(property, { seed: 1 });
});

test('a message counts as a read only if all of its frames are reads', async () => {
  const stale = [17, 1, 2, 0, 0, 0, 0, 2];
  const write = [16, 2, 0, 0, 0, 0];
  expect(route('POST', '/v1/stream', Uint8Array.from(stale)).preference).toBe('copy');
  const property = fc.property(fc.uint8Array({ maxLength: 200 }), (rest) => {
    const message = Uint8Array.from([...stale, ...write, ...rest]);
    expect(route('POST', '/v1/stream', message)).toMatchObject({
      preference: 'leader',
      effect: 'write',
    });
  });
  await fc.assert(property, { seed: 1 });
});
