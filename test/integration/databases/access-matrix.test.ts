/**
 * The access matrix for two tenants and `main`: every route, in the token's own database and in the others.
 * `test/integration/access/rights-matrix.test.ts` checks that no route lacks a row.
 */
import { describe, expect, test } from 'vitest';
import { type Client, connect } from '../../../src/exports/index.ts';
import { all, codeOf, first, inTransaction, liveStatus, ticketOf } from '../../support/access.ts';
import {
  HTTP,
  named,
  observe,
  overHranaSocket,
  overHttp,
  verdictOf,
} from '../../support/access-requests.ts';
import { MARKERS, TENANTS, type Tenant, Tenants } from './access-kit.ts';

const tenants = new Tenants();
/** `access/sync.test.ts` covers the routes of users. */
const ROWS = named(HTTP, 'mine').filter(([need]) => need !== 'sync');
const OWNER = 'SELECT a FROM owner';
/** Requests whose response contains the marker. The bodies of event streams are not read. */
const RETURNS_DATA = /^(?!.*live).*(SELECT|export|backup|dump|mine\/k)/;
/** Routes that ignore the selected database. */
const UNBOUND = /^(GET \/v1\/databases|POST \/v1\/stream)$/;
/** Routes that a token can use without opening `main`. */
const OF_CLUSTER =
  /^\w+ (\/v1\/(cluster|settings|version|whoami|tokens\/sse|stream|databases|log.*)|\/(status|nodes|leader|version))$/;

/** Each returns the marker of its database. */
const READS: readonly ((db: Client) => Promise<unknown>)[] = [
  (db) => db.query(OWNER),
  (db) => db.query(OWNER, [], { consistency: 'stale' }),
  (db) => db.query(OWNER, [], { cache: true }),
  (db) => all(db.stream(OWNER)),
  (db) => first(db.live(OWNER)),
  async (db) => String(Buffer.concat(await all(db.export({ format: 'sql' })))),
  (db) => db.cache('mine').get('k'),
  (db) => db.execute('UPDATE owner SET a = a RETURNING a'),
];

/** Omits locks and consumer groups, whose leases expire by themselves. */
function contentsOf(names: readonly Tenant[]): Promise<unknown[]> {
  return Promise.all(
    names.flatMap((name) => {
      const db = tenants.node.client.database(name);
      return [
        db.query('SELECT a FROM mine UNION ALL SELECT name FROM sqlite_schema'),
        db.counters(),
        db.cache('mine').get('k'),
      ];
    }),
  );
}

describe.each<[string, Tenant, () => string | Promise<string>]>([
  ['a token for a name', 'acme', () => tenants.token(['acme'])],
  ['a JWT for prefixes', 'globex', () => tenants.jwt(['glo*', 'ma*'])],
  ['a token without databases', 'main', () => tenants.token()],
])('%s', (_, own, issue) => {
  const others = TENANTS.filter((name) => name !== own);
  const foreign = new RegExp(
    others.flatMap((name) => (name === 'main' ? MARKERS.main : [name, MARKERS[name]])).join('|'),
  );

  test('uses every route in its own database, and neither sees nor changes another', async () => {
    const [url, token, before] = [tenants.urlOf(own), await issue(), await contentsOf(others)];
    for (const [need, route, body] of ROWS) {
      const response = await overHttp(url, token, route, body);
      const isForbidden = need === 'admin' || (route === 'GET /metrics' && own !== 'main');
      const shown = `${route}: ${response.slice(0, 200)}`;
      expect.soft(verdictOf(response), shown).toBe(isForbidden ? 'forbidden' : 'passes');
      expect.soft(response, shown).not.toMatch(/^500|there is no database|database was deleted/);
      expect.soft(foreign.exec(response)?.[0], shown).toBeUndefined();
      if (need.startsWith('read') && RETURNS_DATA.test(JSON.stringify([route, body]))) {
        await tenants.fill(own);
        expect.soft(await overHttp(url, token, route, body), route).toContain(MARKERS[own]);
      }
    }
    expect(await overHranaSocket(url, token, OWNER)).toContain(MARKERS[own]);
    expect(await liveStatus(url, await ticketOf(tenants.node.url, token))).toBe(200);
    expect(await contentsOf(others)).toEqual(before);
    await tenants.fill(own);
  });

  test('cannot tell another tenant from a missing database', async () => {
    const token = await issue();
    const other = others.at(-1)!;
    async function refusal(send: (url: string) => Promise<string>): Promise<string> {
      // An expiring lease may advance the log between the two requests.
      const at = async (name: string) =>
        (await send(tenants.urlOf(name))).replace(/"index":\d+/, '');
      const response = await at(other);
      const missing = 'x'.repeat(other.length);
      expect.soft(response.replaceAll(other, missing)).toBe(await at(missing));
      return response;
    }
    for (const [need, route, body] of ROWS) {
      const response = await refusal((url) => overHttp(url, token, route, body));
      if (need === 'nothing' || need === 'admin' || UNBOUND.test(route)) continue;
      expect.soft(response, route).toMatch(/^404 .*there is no database/);
    }
    expect(await refusal((url) => overHranaSocket(url, token, OWNER))).toContain('NOT_FOUND');
    expect(await observe(tenants.urlOf(other), token)).toContain('there is no database');
    const ticket = await ticketOf(tenants.urlOf(own), token);
    expect(await liveStatus(tenants.urlOf(other), ticket)).toBe(404);
  });

  if (own !== 'main') {
    test('gets only the routes of the cluster without a database in the URL', async () => {
      const [{ url }, token, before] = [tenants.node, await issue(), await contentsOf(others)];
      for (const [need, route, body] of ROWS) {
        const path = route.replace('TX', `${'0'.repeat(24)}-1`);
        const response = await overHttp(url, token, path, body);
        const passes = need === 'nothing' || (need !== 'admin' && OF_CLUSTER.test(route));
        const shown = `${route}: ${response.slice(0, 200)}`;
        expect.soft(verdictOf(response), shown).toBe(passes ? 'passes' : 'forbidden');
        expect.soft(foreign.exec(response)?.[0], shown).toBeUndefined();
      }
      expect(verdictOf(await observe(url, token))).toBe('forbidden');
      expect(verdictOf(await overHranaSocket(url, token, OWNER))).toBe('forbidden');
      expect(await liveStatus(url, await ticketOf(url, token))).toBe(403);
      expect(await contentsOf(others)).toEqual(before);
    });
  }

  test.for([{}, { webSocket: false as const }])(
    'reaches only its own database with the client, %j',
    async (options, { onTestFinished }) => {
      const db = connect(tenants.urlOf(own), { token: await issue(), ...options });
      onTestFinished(() => db.close());
      await Promise.all([db.ready(), db.status(), db.settings.get()]);
      expect(await db.databases.list()).toMatchObject([{ name: own }]);
      for (const read of READS)
        expect.soft(JSON.stringify(await read(db)), String(read)).toContain(MARKERS[own]);
      for (const other of others) {
        const code = other === 'main' ? 'FORBIDDEN' : 'NOT_FOUND';
        const refused = db.database(other);
        for (const read of READS) expect.soft(await codeOf(read(refused)), String(read)).toBe(code);
        expect(await codeOf(inTransaction(refused, OWNER))).toBe(code);
        expect(await codeOf(refused.cache('mine', { volatile: true }).set('k', 1))).toBe(code);
      }
    },
  );

  test('gets log entries and explanations of errors only from its own database', async () => {
    const [url, token] = [tenants.urlOf(own), await issue()];
    const { client } = tenants.node;
    await client.databases.setLimits(others.at(-1)!, { locks: 100 });
    for (const name of TENANTS)
      await client.database(name).execute(`DELETE FROM t_${MARKERS[name]}`);
    for (const route of ['/v1/log?limit=500&values=true', '/v1/log/search?limit=500&values=true']) {
      const response = await overHttp(url, token, route, undefined);
      expect(response).toContain(`t_${MARKERS[own]}`);
      expect(response).not.toMatch(foreign);
    }
    // SQLite names only the index, and the node looks up its table.
    const table = `t_${MARKERS[own]}`;
    const sql = `INSERT INTO ${table} VALUES (1), (-1)`;
    expect(await overHttp(url, token, '/v1/execute', { sql })).toContain(`"table":"${table}"`);
  });
});
