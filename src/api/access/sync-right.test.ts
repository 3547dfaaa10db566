/** What the `sync` right allows. A new route, service method, operation or frame fails here until it has a decision. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { operationBytes } from '../../../test/support/entries.ts';
import { gateOf } from '../../../test/support/gates.ts';
import { createRecorder } from '../../../test/support/recorder-service.ts';
import { webClock } from '../../client/remote/web-clock.ts';
import type { ResolvedJwt } from '../../config/jwt-config.ts';
import { DEFAULT_LIMITS } from '../../config/limits.ts';
import { routes as hranaRoutes } from '../../features/compat/hrana/routes.ts';
import { routes as rqliteRoutes } from '../../features/compat/rqlite/server/routes.ts';
import type { NodeService } from '../../node/contract.ts';
import { writeOf } from '../../node/writes/encode-command.ts';
import { hasRight, JWT_RIGHTS, RIGHTS, readGrant } from '../../wire/access/grant.ts';
import { Op } from '../../wire/operation.ts';
import * as Since from '../../wire/since.ts';
import * as StreamFrame from '../../wire/stream/frames.ts';
import { ROUTES } from '../app.ts';
import type { Caller } from './contract.ts';
import { holderOfClaims } from './credentials/claims.ts';
import { FOREVER } from './credentials/lifetimes.ts';
import { guardedCaller } from './guard/guarded-service.ts';
import { TokenContention } from './guard/token-contention.ts';
import { TokenShare } from './guard/token-share.ts';
import { ApiPools } from './pools.ts';
import { limitsOf } from './sync-limits.ts';

const CLAIMS = { sub: 'ada', scope: 'quorlite:sync', exp: 4e9 };
const JWT: ResolvedJwt = {
  jwksUrl: '',
  issuer: '',
  audience: '',
  claim: 'quorlite',
  rights: ['read', 'write'],
  verify: async (jwt) => ({
    ...CLAIMS,
    ...JSON.parse(Buffer.from(jwt.split('.')[1]!, 'base64url').toString()),
  }),
};

/** A gate whose clock stands still, in front of a node that accepts every write. */
function open(overrides: Partial<NodeService> = {}): (claims?: object) => Promise<Caller> {
  const service: NodeService = Object.assign(createRecorder(), {
    write: ((_, done) => {
      done({ ok: true, index: 1, result: { type: 'statements', results: [] } });
      return () => {};
    }) satisfies NodeService['write'],
    ...overrides,
  });
  const gate = gateOf(service, { secret: 'the secret', jwt: JWT });
  return async (claims = {}) =>
    gate.admit(`eyJ9.${Buffer.from(JSON.stringify(claims)).toString('base64url')}.c2ln`);
}

function send({ service }: Caller, operation: Uint8Array): Promise<string> {
  return new Promise((resolve) => {
    service.write({ ...writeOf(operation), timeoutMs: 1000 }, (outcome) =>
      resolve(outcome.ok ? 'OK' : outcome.error.code),
    );
  });
}

function action(bytes: number = 0): Uint8Array {
  return operationBytes({
    op: 'action',
    subject: '',
    name: 'a',
    version: 0,
    args: { a: new Uint8Array(bytes) },
  });
}

function words(text: string): string[] {
  return text.split(/\s+/).sort();
}

test('sync includes no other right, and no other right includes it', () => {
  expect(JWT_RIGHTS.filter((right) => hasRight({ rights: ['sync', 'sync'] }, right))).toEqual([
    'sync',
  ]);
  expect(hasRight({ rights: RIGHTS }, 'sync')).toBe(false);
  for (const right of RIGHTS) expect(hasRight({ rights: ['sync', right] }, 'read')).toBe(true);
});

test('only a JWT that names a user can have it', () => {
  expect(() => readGrant({ rights: ['sync'] }, Since.sharing)).toThrow('rights is a list');
  for (const sub of ['', '\ud800', 'ada\0x'])
    expect(() => holderOfClaims({ ...CLAIMS, sub }, JWT)).toThrow('requires a sub');
  expect(holderOfClaims({ ...CLAIMS, sub: '', quorlite: { rights: ['read'] } }, JWT).name).toBe('');
  expect(() => readGrant({ rights: ['sync'], tables: ['t'] })).toThrow('cannot be combined');
  expect(() => holderOfClaims(CLAIMS, { ...JWT, rights: ['edit'] })).toThrow('include sync');
  expect(() =>
    holderOfClaims({ ...CLAIMS, quorlite: { rights: ['read'] } }, { ...JWT, rights: ['sync'] }),
  ).toThrow('include read');
});

test('scopes grant no other right, unless the operator maps them', () => {
  const rightsOf = (claims: object, config: Partial<ResolvedJwt> = {}) =>
    holderOfClaims({ ...CLAIMS, ...claims }, { ...JWT, ...config }).grant.rights;
  for (const right of RIGHTS) {
    expect(() => rightsOf({ scope: `quorlite:${right}` })).toThrow('jwt.scopes');
    expect(rightsOf({ scope: `quorlite:sync quorlite:${right}` })).toEqual(['sync']);
    const cognito = { scope: `quorlite/sync quorlite/${right}` };
    expect(rightsOf(cognito, { audienceClaim: 'client_id' })).toEqual(['sync']);
  }
  const config = { scopes: { orders: ['write'] }, defaultGrant: { rights: ['sync'] } } as const;
  expect(rightsOf({ scope: undefined, scp: ['openid', 'orders'] }, config)).toContain('write');
  expect(rightsOf({ scope: 'quorlite:write constructor' }, config)).toEqual(['sync']);
  expect(rightsOf({ scope: 'orders', quorlite: { rights: ['read'] } }, config)).toEqual(['read']);
});

test('routes', () => {
  const allowed = [...ROUTES, ...hranaRoutes, ...rqliteRoutes].filter(
    ({ access, admitsSync }) => access === 'sync' || admitsSync,
  );
  expect(allowed.map(({ path }) => path).sort()).toEqual(
    words('/v1/actions/:name /v1/sync/pull /v1/sync/upload /v1/stream'),
  );
});

test('members of the service', async () => {
  const admit = open();
  const allowed = words('write findDatabase whenFresh ready hasLongWrite summary now id status');
  const denied =
    words(`admin backups checkpoint compact databaseHash databaseId databaseName feed handOver inside leaderStatus live
    log metrics onApplied openExport peek query readiness replica schema settings shutdown statements stream
    tablesRead url whenFailed`);
  const reader = await admit({ quorlite: { rights: ['read'] } });
  expect(Object.keys(reader.service).sort()).toEqual([...allowed, ...denied].sort());
  const { service } = await admit();
  for (const name of denied) {
    const member = service[name as keyof NodeService];
    if (member !== undefined) expect(member, name).toThrow('requires the read right');
  }
});

test('operations', async () => {
  const user = await open()();
  const allowed: number[] = [];
  for (let code = 0; code < 256; code++)
    if ((await send(user, Uint8Array.of(code))) !== 'FORBIDDEN') allowed.push(code);
  expect(allowed).toEqual([Op.upload, Op.action, Op.openSession, Op.closeSession]);
});

test('frames', () => {
  const allowed = 'hello proof ping pong write call cancel credit single';
  const denied = 'query observe';
  const ofServer =
    'challenge welcome leader goodbye waiting outcome result columns rows reply chunk error feed admission';
  expect(Object.keys(StreamFrame).sort()).toEqual(words(`${allowed} ${denied} ${ofServer}`));
});

test('a user has default limits, which all their JWTs share and which leave others alone', async () => {
  const admit = open();
  const ada = await admit();
  const renewed = await admit({ quorlite: { rights: ['sync'], databases: ['main', 'other*'] } });
  const bob = await admit({ sub: 'bob' });
  const codes = await Promise.all(Array.from({ length: 1001 }, () => send(ada, action())));
  expect(codes.indexOf('RATE_LIMITED')).toBe(1000);
  expect(await send(renewed, action())).toBe('RATE_LIMITED');
  for (let n = 0; n < 16; n++) ada.connect(undefined, 'sync');
  expect(() => renewed.connect(undefined, 'sync')).toThrow('connections limit of 16');

  expect(await send(bob, action(1024 * 1024))).toBe('ENTRY_TOO_LARGE');
  const large = await Promise.all(Array.from({ length: 20 }, () => send(bob, action(1_000_000))));
  expect(large.indexOf('RATE_LIMITED')).toBe(17);
  const opening = operationBytes({ op: 'openSession', session: 1 });
  const opened = await Promise.all(Array.from({ length: 41 }, () => send(bob, opening)));
  expect(opened.indexOf('RATE_LIMITED')).toBe(40);

  const trusted = await admit({ quorlite: { rights: ['sync'], limits: { bytes: 2 ** 21 } } });
  expect(await send(trusted, action(1024 * 1024))).toBe('OK');
});

test("a user's backlog of actions does not enter the log before another user's action", async () => {
  const write = vi.fn<NodeService['write']>(() => () => {});
  const admit = open({ write });
  const [eve, bob] = [await admit({ sub: 'eve' }), await admit({ sub: 'bob' })];
  const sent = [eve, eve, eve, bob].map((user) => send(user, action()));
  const subjects = write.mock.calls.map(
    ([{ operation }]) => /eve|bob/.exec(Buffer.from(operation as Uint8Array).toString())![0],
  );
  expect(subjects).toEqual(['eve', 'bob']);
  for (const at of sent.keys()) {
    await expect.poll(() => write.mock.calls.length).toBeGreaterThan(at);
    write.mock.calls[at]![1]({ ok: true, index: 1, result: { type: 'statements', results: [] } });
  }
  expect(await Promise.all(sent)).toEqual(['OK', 'OK', 'OK', 'OK']);
});

test('a pull above the rate is delayed, and a large one counts for more', () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const pull = vi.fn(() => () => {});
  const service = Object.assign(createRecorder(), { inside: { pulls: { pull } } });
  const platform = {
    timers: webClock().timers,
    clock: { monotonicMs: Date.now, wallMs: Date.now },
  };
  const context = {
    service,
    platform,
    limits: DEFAULT_LIMITS,
    pools: new ApiPools(DEFAULT_LIMITS),
  };
  const holder = holderOfClaims(CLAIMS, JWT);
  const share = new TokenShare(limitsOf(holder.grant), context, new TokenContention(), true);
  const user = guardedCaller(context, holder, FOREVER, share);
  const body = new Uint8Array(4 * 1024 * 1024);
  const cancels = [1, 2, 3, 4].map(() => user.pull!({ body, waitMs: 0 }, () => {}));
  expect(pull).toHaveBeenCalledTimes(2);
  cancels[3]!();
  vi.advanceTimersByTime(20_000);
  expect(pull).toHaveBeenCalledTimes(3);
});

test("5,000 devices fit a node's connections, beside a server", async () => {
  const admit = open();
  for (let n = 0; n < 500; n++) {
    const user = await admit({ sub: `user ${n}` });
    for (let device = 0; device < 10; device++) user.connect(undefined, 'sync');
  }
  expect((await admit({ quorlite: { rights: ['write'] } })).connect()).toBeTypeOf('function');
});
