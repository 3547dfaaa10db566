/** Authentication with JWTs from an identity provider. */

import { expect, onTestFinished, test, vi } from 'vitest';
import { jwksVerifier } from '../../../src/api/access/credentials/jwks.ts';
import type { JwtConfig } from '../../../src/config/jwt-config.ts';
import { environmentLayer } from '../../../src/config/layers.ts';
import type { NodeConfig } from '../../../src/config/node-config.ts';
import { tomlLayer } from '../../../src/config/toml-layer.ts';
import { connect, startNode } from '../../../src/exports/index.ts';
import type { NodeService } from '../../../src/node/contract.ts';
import { silentLogger } from '../../../src/platform/logger.ts';
import { all, ask, codeOf, SECRET, secured } from '../../support/access.ts';
import { gateOf } from '../../support/gates.ts';
import { Provider } from '../../support/jwt-provider.ts';
import { eventually } from '../../support/process-cluster.ts';
import { runningCluster } from '../../support/running-cluster.ts';

const NODE = {
  storage: 'memory',
  listen: '127.0.0.1:0',
  log: 'silent',
  secretApi: SECRET,
} as const;

async function start(more: NodeConfig = {}) {
  const provider = new Provider();
  onTestFinished(() => provider.close());
  const node = await startNode({ ...NODE, jwt: await provider.listen(), ...more });
  onTestFinished(() => node.shutdown());
  await node.client.execute('CREATE TABLE t (a)');
  const status = async (jwt: string) => (await ask(node.url, jwt, '/v1/whoami')).status;
  return { provider, url: node.url, status };
}

test('a JWT must be signed by the provider for this node, and stay within the rights that the node allows', async () => {
  const { provider, status } = await start();
  const right = provider.issue();
  expect(await status(right)).toBe(200);
  const wrong = [
    ...[
      { iss: 'x' },
      { aud: 'x' },
      { exp: Date.now() / 1000 - 1 },
      { exp: undefined },
      { nbf: 4e9 },
      { sub: 7 },
      { scope: 'openid' },
      { scope: 'quorlite:read' },
      { scope: 'quorlite:write' },
      { quorlite: { rights: ['admin'] } },
      { quorlite: { rights: ['read'], table: ['t'] } },
    ].map((claims) => provider.issue(claims)),
    ...[{ alg: 'none' }, { alg: 'HS256' }, { kid: 'x' }].map((header) =>
      provider.issue({}, header),
    ),
    new Provider().issue(),
    provider.issue({ sub: 'bob' }).replace(/[^.]+$/, right.split('.')[2]!),
  ];
  expect(await Promise.all(wrong.map(status))).toEqual(wrong.map(() => 401));
});

test('key fetches from an unavailable provider are throttled, and a new key is fetched', async () => {
  const { provider, status } = await start();
  provider.isAway = true;
  for (let n = 0; n < 30; n++) expect(await status(provider.issue())).toBe(503);
  expect(provider.requests).toBeLessThan(16);
  provider.isAway = false;
  await eventually(async () => (await status(provider.issue())) === 200);
  provider.rotate('RS256');
  await eventually(async () => (await status(provider.issue())) === 200);
});

test('the last good keys outlast an outage for staleKeysMs, with a warning', async () => {
  const provider = new Provider();
  onTestFinished(() => provider.close());
  const verify = jwksVerifier({ ...(await provider.listen()), staleKeysMs: '30m' });
  const warnings: unknown[] = [];
  const logger = { ...silentLogger, warn: (_: string, fields: unknown) => warnings.push(fields) };
  const check = (jwt = provider.issue()) => codeOf(verify(jwt, logger));
  const pass = (minutes: number) => vi.advanceTimersByTime(minutes * 60_000);
  vi.useFakeTimers({ toFake: ['Date', 'performance'] });
  onTestFinished(() => void vi.useRealTimers());

  expect(await check()).toBe('OK');
  provider.isAway = true;
  pass(11);
  expect([await check(), await check()]).toEqual(['OK', 'OK']);
  expect(warnings).toMatchObject([{ keysLeftMs: 29 * 60_000 }]);
  expect(await check(new Provider().issue())).toBe('UNAUTHENTICATED');
  expect(await check(provider.issue({}, { kid: 'new' }))).toBe('NOT_READY');
  pass(28);
  expect(await check()).toBe('OK');
  pass(2);
  expect(await check()).toBe('NOT_READY');
  provider.isAway = false;
  pass(1);
  expect(await check()).toBe('OK');
  // A reachable provider withdraws a key within the ordinary TTL, even if the date is set back.
  provider.withdrawKeys();
  vi.setSystemTime(Date.now() - 3_600_000);
  pass(11);
  expect(await check()).toBe('UNAUTHENTICATED');
});

test('a node logs that its provider is unavailable', async () => {
  const events: string[] = [];
  const { provider, status } = await start({
    log: { ...silentLogger, warn: (event) => events.push(event) },
  });
  provider.isAway = true;
  await status(provider.issue());
  expect(events).toContain('identity provider unavailable');
});

test("audienceClaim accepts Cognito's access tokens, and only then", async () => {
  const provider = new Provider();
  onTestFinished(() => provider.close());
  const jwt = await provider.listen();
  const scopes = { 'quorlite/read': ['read'] } as const;
  const cognito = await start({ jwt: { ...jwt, audienceClaim: 'client_id', scopes } });
  const ordinary = await start({ jwt: { ...jwt, scopes } });
  const access = { aud: undefined, client_id: 'db', token_use: 'access', scope: 'quorlite/read' };
  const tokens = [access, { ...access, client_id: 'other' }, {}].map((one) => provider.issue(one));
  expect(await Promise.all(tokens.map(cognito.status))).toEqual([200, 401, 401]);
  expect(await Promise.all(tokens.map(ordinary.status))).toEqual([401, 401, 200]);
});

test('the default grant replaces scopes, and the claim replaces it', async () => {
  const provider = new Provider();
  onTestFinished(() => provider.close());
  const defaultGrant = {
    rights: ['read'],
    databases: ['main', 'a'],
    limits: { sessions: 2 },
  } as const;
  const { url, status } = await start({ jwt: { ...(await provider.listen()), defaultGrant } });
  const whoAmI = async (claims: object) =>
    (await ask(url, provider.issue(claims), '/v1/whoami')).json();
  for (const scope of [undefined, 'quorlite:sync', 'quorlite:write'])
    expect(await whoAmI({ scope })).toMatchObject({ name: 'ada', ...defaultGrant });
  expect(await whoAmI({ quorlite: { rights: ['write'] } })).toMatchObject({
    rights: ['read', 'write'],
  });
  for (const claims of [{ quorlite: null }, { quorlite: { rights: ['admin'] } }])
    expect(await status(provider.issue(claims))).toBe(401);
});

test.each<[Partial<JwtConfig>, object[], object[]]>([
  [{ audience: ['a', 'b'] }, [{ aud: 'b' }, { aud: ['x', 'a'] }], [{ aud: 'a,b' }, { aud: [] }]],
  [{ audience: 'a,b' }, [{ aud: 'a,b' }], [{ aud: 'a' }]],
  [{ audience: '*', audienceClaim: 'azp' }, [{ azp: '*' }], [{ azp: 'a' }, {}]],
  [
    { requiredClaims: { verified: true, 'https://a.example/org': { id: [1, 2] } } },
    [{ verified: true, 'https://a.example/org': { id: 2 } }],
    [
      { verified: 'true', 'https://a.example/org': { id: 2 } },
      { verified: true, 'https://a.example/org': null },
      { verified: true },
    ],
  ],
  [{ requiredClaims: { groups: 'staff' } }, [{ groups: ['a', 'staff'] }], [{ groups: [] }]],
  [{ refusedClaims: { act: '*', toString: '*' } }, [{}, { act: null }], [{ act: { sub: 'x' } }]],
  [
    { refusedClaims: { 'via.kind': 'guest' } },
    [{ via: { kind: 'mail' } }],
    [{ via: { kind: 'guest' } }, { 'via.kind': 'guest' }],
  ],
])('%j selects the JWTs', async (options, accepted, refused) => {
  const provider = new Provider();
  const verify = jwksVerifier({
    keys: provider.keySet,
    issuer: 'provider',
    audience: 'db',
    ...options,
  });
  for (const claims of accepted) expect(await codeOf(verify(provider.issue(claims)))).toBe('OK');
  for (const claims of refused)
    expect(await codeOf(verify(provider.issue(claims)))).toBe('UNAUTHENTICATED');
});

test('keys from a variable or a file verify JWTs without a request', async () => {
  const provider = new Provider();
  provider.rotate('RS256');
  const keys = JSON.stringify(provider.keySet);
  for (const { values } of [
    environmentLayer({ QUORLITE_JWT: `keys=${keys},issuer=provider,audience=db` }),
    tomlLayer(`[jwt]\nkeys = '${keys}'\nissuer = "provider"\naudience = "db"`, 'quorlite.toml'),
  ]) {
    const { status } = await start(values);
    const tokens = [provider.issue(), new Provider().issue(), provider.issue({}, { kid: 'new' })];
    expect(await Promise.all(tokens.map(status))).toEqual([200, 401, 401]);
  }
});

test("the application's fetch may hang or throw, and its keys are cached", async () => {
  const provider = new Provider();
  const fetch = vi
    .fn<NonNullable<JwtConfig['fetch']>>(async () => Response.json(provider.keySet))
    .mockReturnValueOnce(new Promise(() => {}))
    .mockRejectedValueOnce(undefined);
  const jwksUrl = 'http://127.0.0.1:1/jwks';
  const verify = jwksVerifier({ jwksUrl, fetch, issuer: 'provider', audience: 'db' });
  const check = () => codeOf(verify(provider.issue()));
  vi.useFakeTimers({ toFake: ['Date', 'performance', 'setTimeout', 'clearTimeout'] });
  onTestFinished(() => void vi.useRealTimers());
  const hanging = check();
  await vi.waitFor(() => expect(fetch).toHaveBeenCalled());
  vi.advanceTimersByTime(3000);
  expect([await hanging, await check()]).toEqual(['NOT_READY', 'NOT_READY']);
  vi.advanceTimersByTime(3000);
  expect([await check(), await check()]).toEqual(['OK', 'OK']);
  expect(fetch.mock.calls.map(([url]) => url)).toEqual([jwksUrl, jwksUrl, jwksUrl]);
  expect(fetch.mock.calls.map(([, init]) => init.signal!.aborted)).toEqual([true, false, false]);
});

test('forged JWTs do not block valid ones, and a connection has one slot in the verification queue', async () => {
  const provider = new Provider();
  onTestFinished(() => provider.close());
  const config = await provider.listen();
  const forger = new Provider();
  const gate = gateOf({} as NodeService, {
    secret: SECRET,
    jwt: { ...config, rights: ['read'], claim: 'quorlite', verify: jwksVerifier(config) },
  });
  const admit = async (jwt: string, connection?: object) => gate.admit(jwt, connection);
  const forged = Array.from({ length: 600 }, () => codeOf(admit(forger.issue())));
  const connection = {};
  const valid = [1, 2].map(() => codeOf(admit(provider.issue(), connection)));
  expect(await Promise.all(valid)).toEqual(['OK', 'OVERLOADED']);
  expect(new Set(await Promise.all(forged))).toEqual(new Set(['UNAUTHENTICATED', 'RATE_LIMITED']));
  expect(await codeOf(admit(provider.issue(), connection))).toBe('OK');
});

test('a connection closes when its JWT expires', async () => {
  const { provider, url } = await start();
  const db = connect(url, { token: provider.issue() });
  onTestFinished(() => db.close());
  await db.query('SELECT 1');
  const ended = codeOf(all(db.listen('news')));
  const later = vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 3_601_000);
  onTestFinished(() => later.mockRestore());
  expect(await ended).toBe('UNAUTHENTICATED');
});

test('a client does not send a JWT unencrypted', async () => {
  const { cluster } = await secured('plain');
  await expect(
    cluster.connect([1], { token: new Provider().issue() }).query('SELECT 1'),
  ).rejects.toThrow('a JWT needs https');
});

test.each([
  [{ audience: undefined }, 'audience'],
  [{ jwksUrl: 'ftp://127.0.0.1/' }, 'https'],
  [{ isuer: 'x' }, 'issuer'],
  [{ rights: ['root'] }, 'rights'],
  [{ audienceClaim: 'iss' }, 'audienceClaim'],
  [{ staleKeysMs: '8d' }, 'staleKeysMs'],
  [{ staleKeysMs: -1 }, 'staleKeysMs'],
  [{ audience: [] }, 'audience'],
  [{ audience: ['a', ''] }, 'audience'],
  [{ jwksUrl: undefined }, 'jwksUrl is required'],
  [{ fetch: 'curl' }, 'fetch must be a function'],
  [{ keys: { keys: [{ kty: 'EC' }] } }, 'keys replaces jwksUrl'],
  [{ jwksUrl: undefined, keys: '{"keys":' }, 'JSON Web Key Set'],
  [{ jwksUrl: undefined, keys: { keys: [] } }, 'JSON Web Key Set'],
  [{ jwksUrl: undefined, keys: { keys: [{ kty: 'EC', d: 'x' }] } }, 'private key'],
  [{ jwksUrl: undefined, keys: { keys: [{ kty: 'oct', k: 'x' }] } }, 'shared secret'],
  [{ defaultGrant: ['sync'] }, 'defaultGrant must be a grant'],
  [{ defaultGrant: { rights: ['sync'], tables: ['t'] } }, 'sync cannot be combined'],
  [{ defaultGrant: { rights: ['read'] }, rights: ['sync'] }, 'add it to jwt.rights'],
  [{ scopes: ['quorlite:write'] }, 'list of rights'],
  [{ scopes: { a: ['root'] } }, 'list of rights'],
  [{ scopes: '{"a":["admin"]}' }, 'add it to jwt.rights'],
  [{ requiredClaims: 'role' }, 'requiredClaims'],
  [{ requiredClaims: { azp: undefined } }, 'requiredClaims'],
  [{ refusedClaims: { a: { b: [] } } }, 'refusedClaims'],
])('the jwt option rejects %j', async (more: object, reason) => {
  const jwt = { jwksUrl: 'http://127.0.0.1:1/', issuer: 'a', audience: 'b', ...more };
  await expect(startNode({ ...NODE, jwt })).rejects.toThrow(reason);
});

test('an API secret that looks like a JWT still works unencrypted', async () => {
  const token = new Provider().issue();
  const { cluster } = runningCluster('lookalike', { token });
  expect(await cluster.connect([1], { token }).queryValue('SELECT 1')).toBe(1);
});

test.each([
  ['SQL', 'POST', '/v1/execute'],
  ['a cache', 'PUT', '/v1/cache/c/k'],
  ['a volatile cache', 'PUT', '/v1/cache/c/k?volatile=true'],
])(
  'a retry with a renewed JWT of other rights does not repeat a write to %s',
  async (_, method, path) => {
    const { provider, url } = await start();
    async function send(sub: string, databases: string[]) {
      const jwt = provider.issue({ sub, quorlite: { rights: ['write'], databases } });
      const response = await fetch(url + path, {
        method,
        headers: {
          authorization: `Bearer ${jwt}`,
          'content-type': 'application/json',
          'idempotency-key': 'k',
        },
        body: JSON.stringify({ sql: 'INSERT INTO t VALUES (1)' }),
      });
      const text = await response.text();
      return response.ok ? 'ok' : JSON.parse(text);
    }
    expect(await send('ann', ['main'])).toBe('ok');
    const retry = await send('ann', ['main', 'list']);
    expect(retry).toMatchObject({ code: 'RESULT_NOT_KEPT', outcome: 'applied' });
    expect(await send('ann', ['main'])).toBe('ok');
    expect(await send('bob', ['main', 'list'])).toBe('ok');
  },
);
