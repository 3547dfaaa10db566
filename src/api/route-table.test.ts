import { expect, test } from 'vitest';
import { RouteTable } from './route-table.ts';

function table(): RouteTable<string> {
  const routes = new RouteTable<string>();
  routes.add('GET', '/v1/tokens', 'list');
  routes.add('POST', '/v1/tokens', 'create');
  routes.add('POST', '/v1/tokens/sse', 'sse');
  routes.add('DELETE', '/v1/tokens/:name', 'revoke');
  routes.add('PUT', '/v1/cache/:cache/:key', 'put');
  routes.add('GET', '/openapi.json', 'openapi');
  return routes;
}

test.each([
  ['GET', '/v1/tokens', 'list', {}],
  ['POST', '/v1/tokens', 'create', {}],
  ['POST', '/v1/tokens/sse', 'sse', {}],
  ['DELETE', '/v1/tokens/sse', 'revoke', { name: 'sse' }],
  ['PUT', '/v1/cache/a.b/c%2Fd', 'put', { cache: 'a.b', key: 'c%2Fd' }],
])('%s %s', (method, path, handler, parameters) => {
  expect(table().match(method, path)).toEqual({ handler, parameters });
});

test.each([
  ['PUT', '/v1/tokens'],
  ['GET', '/v1/tokens/'],
  ['DELETE', '/v1/tokens/:name/x'],
  ['DELETE', '/v1/tokens/'],
  ['GET', '/openapi-json'],
])('no route matches %s %s', (method, path) => {
  expect(table().match(method, path)).toBeNull();
});

test('the methods of a path are those of all routes that match it', () => {
  expect(table().methodsOf('/v1/tokens/sse')).toEqual(['POST', 'DELETE']);
  expect(table().methodsOf('/nowhere')).toEqual([]);
});
