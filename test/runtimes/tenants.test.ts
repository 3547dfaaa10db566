/** The Worker of the multi-tenant guide on workerd: tokens, observers, migrations and the identity of objects. */
import { randomUUID } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { build } from 'esbuild';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { WebSocket } from 'ws';
import type { Client } from '../../src/client/contract.ts';
import { connectSql } from '../../src/client/remote/sql-client.ts';
import { startNode } from '../../src/runtime/node/start-node.ts';
import { connect } from '../../src/runtime/servers/connect.ts';
import { ask } from '../support/access.ts';
import { BROWSER_FOLDER, ensureBuilt } from '../support/build.ts';
import { launchChromium, NO_CHROMIUM, serveFiles } from '../support/chromium.ts';
import { runHere } from '../support/cli.ts';
import { samples, writeFiles } from '../support/doc-samples.ts';
import { ROOT } from '../support/source.ts';
import {
  bundleWorker,
  MISSING_WORKERD,
  WorkerdProcess,
  type WorkerOptions,
} from '../support/workerd-kit.ts';

const SECRET = 'a secret of sixteen characters';
const MISSING = {
  code: 'NOT_FOUND',
  message: 'there is no database with this name',
  hint: expect.stringContaining('check the name'),
};
const GUIDE = samples(
  ['index.js', 'migrations.js', 'migrate-all.js'],
  'docs/guides/multi-tenant.md',
);

/** Adds routes to the guide's Worker. `/raw/NAME/PATH` sends a request to an object as is. */
const ENTRY = `
  import { connect, issueToken } from 'quorlite/worker';
  import worker from './index.js';
  import { migrateAll } from './migrate-all.js';
  export { Tenant } from './index.js';
  export default {
    async fetch(request, env, ctx) {
      const url = new URL(request.url);
      const [, route, name, ...path] = url.pathname.split('/');
      if (route === 'livez') return new Response('ok');
      if (route === 'migrate') return Response.json(await migrateAll(env, name.split(',')));
      if (route === 'issue') {
        const options = { secret: env.QUORLITE_SECRET_API, ...(await request.json()) };
        const db = connect(env.QUORLITE, { name, token: () => issueToken(env.QUORLITE, name, options) });
        const code = await issueToken(env.QUORLITE, name, options)
          .then(() => db.execute('DELETE FROM notes'))
          .then(() => 'OK', (error) => error.code);
        await db.close();
        return Response.json({ code });
      }
      if (route !== 'raw') return worker.fetch(request, env, ctx);
      url.pathname = path.join('/');
      return env.QUORLITE.getByName(name).fetch(new Request(url, request));
    },
  };`;

describe.skipIf(MISSING_WORKERD)(
  `one database per tenant ${MISSING_WORKERD}`,
  { timeout: 120_000 },
  () => {
    let scratch = '';
    let worker: WorkerdProcess;
    const undo: (() => Promise<unknown>)[] = [];

    /** The Worker, with further migrations. */
    function version(more: readonly string[]): WorkerOptions {
      const folder = mkdtempSync(join(scratch, 'worker-'));
      const pushes = more.map(
        (sql, at) => `MIGRATIONS.push(${JSON.stringify({ id: at + 2, name: 'more', sql })});`,
      );
      writeFiles(folder, {
        ...GUIDE,
        'migrations.js': GUIDE['migrations.js'] + pushes.join('\n'),
        'index.js': GUIDE['index.js']!.replace(
          '15 * 60_000',
          "Number(request.headers.get('x-ttl'))",
        ),
        'auth.js': "export const userOf = (request) => request.headers.get('x-tenant');",
        'entry.js': ENTRY,
      });
      return { entry: join(folder, 'entry.js'), className: 'Tenant' };
    }

    async function deploy(more: readonly string[]): Promise<void> {
      await worker.kill();
      await bundleWorker(worker.folder, version(more));
      await worker.start();
    }

    beforeAll(async () => {
      scratch = mkdtempSync(join(tmpdir(), 'quorlite-tenants-'));
      worker = await WorkerdProcess.create({
        ...version([]),
        variables: (url) => ({
          QUORLITE_NODES: `1=${url}/nodes/1,2=${url}/nodes/2`,
          QUORLITE_SECRET_API: SECRET,
          QUORLITE_SECRET_RAFT: SECRET,
        }),
      });
      await worker.start();
    });
    afterEach(async () => {
      for (const step of undo.splice(0).reverse()) await step();
    });
    afterAll(async () => {
      await worker?.destroy();
      rmSync(scratch, { recursive: true, force: true });
    });

    async function signIn(tenant: string, ttlMs = 900_000): Promise<string> {
      const init = { method: 'POST', headers: { 'x-tenant': tenant, 'x-ttl': String(ttlMs) } };
      return (await fetch(`${worker.url}/token`, init)).text();
    }

    function client(tenant: string, token: string = SECRET): Client {
      const db = connect(`${worker.url}/db/${tenant}`, { token, timeoutMs: 30_000 });
      undo.push(() => db.close());
      return db;
    }

    async function observer(tenant: string, token: string): Promise<Client> {
      const observe = [`${worker.url}/db/${tenant}`];
      const node = await startNode({ observe, token, storage: 'memory', log: 'silent' });
      undo.push(() => node.shutdown());
      return node.client;
    }

    function upgrades(path: string): Promise<boolean> {
      const socket = new WebSocket(worker.url.replace('http', 'ws') + path);
      return new Promise<boolean>((resolve) => {
        socket.on('open', () => resolve(true)).on('error', () => resolve(false));
      }).finally(() => socket.terminate());
    }

    test("a tenant's token follows its own database and opens no other", async () => {
      const token = await signIn('ann');
      await signIn('bob');
      await client('bob').execute("INSERT INTO notes (text) VALUES ('of bob')");
      const own = await observer('ann', token);
      const live = own.live('SELECT text FROM notes', [], { consistency: 'session' });
      expect((await live.next()).value).toEqual([]);
      await client('ann').execute("INSERT INTO notes (text) VALUES ('of ann')");
      expect((await live.next()).value).toEqual([{ text: 'of ann' }]);
      await live.return();
      await expect(own.execute('DROP TABLE notes')).rejects.toMatchObject({ code: 'FORBIDDEN' });

      const other = await observer('bob', token);
      for (const db of [client('bob', token), connectSql(`${worker.url}/db/bob`, { token })])
        await expect(db.query('SELECT * FROM notes')).rejects.toMatchObject({
          code: 'UNAUTHENTICATED',
        });
      await expect(other.query('SELECT * FROM notes')).rejects.toMatchObject({
        code: 'NOT_READY',
        retryable: false,
      });
      const local = other.query('SELECT * FROM notes', [], {
        consistency: 'stale',
        timeoutMs: 500,
      });
      await expect(local).rejects.toMatchObject({ code: 'NOT_READY' });
      expect((await worker.get('/db/bob/v1/cluster')).status).toBe(401);
    });

    test("two devices of a user converge while their tokens are renewed, and see no other user's rows", async () => {
      let isLoginDown = false;
      async function device(user: string) {
        const tokens: string[] = [];
        const node = await startNode({
          observe: [`${worker.url}/db/${user}`],
          offline: true,
          storage: 'memory',
          log: 'silent',
          async token() {
            if (isLoginDown) throw new Error('the login route is down');
            tokens.push(await signIn(user, 3_000));
            return tokens.at(-1)!;
          },
        });
        undo.push(() => node.shutdown());
        const db = node.client;
        await db.ready({ timeoutMs: 30_000 });
        const live = db.live<{ text: string }>('SELECT text FROM notes');
        await live.next();
        return { user, db, tokens, live };
      }
      const devices = await Promise.all(['dora', 'dora', 'emil'].map(device));
      const statusOf = async (user: string, token: string) =>
        (await worker.get(`/db/${user}/v1/whoami`, token)).status;
      const confirmations: Promise<unknown>[] = [];
      let rounds = 0;
      async function writeOnAll(): Promise<void> {
        const insert = 'INSERT INTO notes (id, text) VALUES (?, ?)';
        for (const { db, user } of devices)
          confirmations.push((await db.execute(insert, [randomUUID(), user])).confirmed);
        rounds++;
        await sleep(100);
      }
      // Until every device has outlived two of its tokens.
      for (const { user, tokens } of devices)
        while (tokens.length < 3 || (await statusOf(user, tokens[1]!)) === 200) await writeOnAll();
      await Promise.all(confirmations);

      // Without a token, writes stay pending.
      isLoginDown = true;
      while (devices.some(({ db }) => db.sync.status().online)) await writeOnAll();
      await writeOnAll();
      for (const { db } of devices) expect(db.sync.status().pending).toBeGreaterThan(0);
      isLoginDown = false;
      await Promise.all(confirmations);
      for (const { user, live } of devices) {
        const expected = Array(user === 'dora' ? 2 * rounds : rounds).fill({ text: user });
        let rows: readonly object[] = [];
        while (rows.length < expected.length) rows = (await live.next()).value!;
        await live.return();
        expect(rows).toEqual(expected);
        expect(await client(user).query('SELECT text FROM notes')).toEqual(expected);
      }
      const token = await signIn('emil');
      expect([await statusOf('emil', token), await statusOf('dora', token)]).toEqual([200, 401]);
    });

    test('a token is issued only with valid options and the right secret, and cannot be altered', async () => {
      const issue = (options: object) =>
        worker.post('/issue/finn', { rights: ['edit'], ...options });
      const options = [
        {},
        { rights: ['read'] },
        { rights: ['admin'] },
        { ttl: 1 },
        { ttlMs: 0 },
        { secret: '' },
        { secret: 'wrong' },
      ];
      const results = await Promise.all(options.map(issue));
      expect(results.map((result) => result['code'])).toEqual([
        'OK',
        'FORBIDDEN',
        ...Array(4).fill('BAD_REQUEST'),
        'UNAUTHENTICATED',
      ]);
      const [header, payload, signature] = (await signIn('finn')).split('.');
      const wider = Buffer.from(payload!, 'base64url').toString().replace('"edit"', '"write"');
      const altered = [header, Buffer.from(wider).toString('base64url'), signature].join('.');
      expect((await worker.get('/db/finn/v1/whoami', altered)).status).toBe(401);
    });

    test('a tenant exports its own database and no other', async () => {
      const token = await signIn('gus');
      await signIn('hal');
      await client('gus').execute("INSERT INTO notes (id, text) VALUES ('1', 'of gus')");
      expect(await (await worker.get('/db/gus/v1/export', token)).text()).toMatch(
        /^SQLite format 3.*of gus/s,
      );
      expect((await worker.get('/db/hal/v1/export', token)).status).toBe(401);
    });

    test('forwarding creates no database, and does not reach the cluster', async () => {
      for (let attempt = 0; attempt < 2; attempt++)
        await expect(client('nobody').query('SELECT 1')).rejects.toMatchObject({
          code: 'NOT_FOUND',
        });
      expect((await worker.get('/db/node-1/v1/cluster', SECRET)).status).toBe(400);
    });

    test('clients, observers and devices report a missing database', async () => {
      const url = `${worker.url}/db/nobody`;
      const options = { token: SECRET, timeoutMs: 30_000 };
      const http = connect(url, { ...options, webSocket: false });
      undo.push(() => http.close());
      for (const db of [client('nobody'), http, connectSql(url, options)])
        await expect(db.query('SELECT 1')).rejects.toMatchObject(MISSING);
      const { stdout } = await runHere(['doctor', url, '--json']);
      expect(stdout).toContain(MISSING.message);

      const config = { observe: [url], token: SECRET, storage: 'memory', log: 'silent' } as const;
      const device = await startNode({ ...config, offline: true });
      undo.push(() => device.shutdown());
      await expect.poll(() => device.sync.status().lastError).toMatchObject(MISSING);
      const named = { message: expect.stringContaining(MISSING.message), hint: MISSING.hint };
      const write = () => device.client.execute('DELETE FROM notes', [], { timeoutMs: 200 });
      await expect(write()).rejects.toMatchObject(named);
      const replica = await observer('nobody', SECRET);
      await expect
        .poll(() => replica.query('SELECT 1', [], { timeoutMs: 200 }).catch((error) => error))
        .toMatchObject(named);
    });

    test.skipIf(NO_CHROMIUM)('a web page of another origin reports it too', async () => {
      ensureBuilt();
      const files = await serveFiles(BROWSER_FOLDER);
      const browser = await launchChromium();
      undo.push(
        async () => files.close(),
        () => browser.close(),
      );
      const page = await (await browser.newContext()).newPage();
      await page.goto(files.url);
      const sqlClient = await build({
        entryPoints: [join(ROOT, 'src/exports/client-sql.ts')],
        bundle: true,
        globalName: 'sqlClient',
        write: false,
      });
      await page.evaluate(
        `${sqlClient.outputFiles[0]!.text}; globalThis.sqlClient = sqlClient; null`,
      );
      const errors = await page.evaluate(`(async () => {
        const { connect, memory, startNode } = await import('/quorlite.js');
        const [url, token] = ['${worker.url}/db/nobody', '${SECRET}'];
        const clients = [connect(url, { token }), connect(url, { token, webSocket: false }), sqlClient.connectSql(url, { token })];
        const errors = await Promise.all(clients.map((db) => db.query('SELECT 1').catch((error) => error)));
        const { sync } = await startNode({ observe: [url], token, offline: true, storage: memory('device') });
        errors.push(sync.status().lastError ?? await new Promise((resolve) => sync.onStatus(({ lastError }) => lastError && resolve(lastError))));
        return errors.map(({ code, message, hint }) => ({ code, message, hint }));
      })()`);
      expect(errors).toEqual([MISSING, MISSING, MISSING, MISSING]);
    });

    test('a tenant accepts no connections from nodes, since it has no secretRaft', async () => {
      await signIn('cleo');
      expect(await upgrades('/db/cleo/v1/stream')).toBe(true);
      expect(await upgrades('/db/cleo/raft')).toBe(false);
      expect(await upgrades('/raw/cleo/nodes/1/raft')).toBe(false);
    });

    test("no path makes a tenant's object a node of the cluster", async () => {
      const statusAt = async (path: string) =>
        (await (await worker.get(`/raw/${path}/v1/cluster`, SECRET)).json()) as {
          clusterId: string;
        };
      const alone = { members: [{ id: 1, url: '' }] };
      expect(await statusAt('new/nodes/1')).toMatchObject({ code: 'NOT_FOUND' });
      await worker.post('/raw/new/v1/query', { sql: 'SELECT 1' }, SECRET);
      expect(await statusAt('new')).toMatchObject(alone);
      // The path matters when it starts the object.
      await worker.kill();
      await worker.start();
      expect(await statusAt('new/nodes/2')).toMatchObject({ code: 'NOT_FOUND' });
      await worker.post('/raw/new/nodes/1/v1/query', { sql: 'SELECT 1' }, SECRET);
      expect(await statusAt('new/nodes/1')).toMatchObject(alone);

      // The real nodes form their cluster, which does not get the tenants' schema.
      const tables = {
        sql: "SELECT name FROM sqlite_schema WHERE name = 'notes'",
        timeoutMs: 30_000,
      };
      await statusAt('node-2/nodes/2');
      expect(await worker.post('/raw/node-1/v1/query', tables, SECRET)).toMatchObject({ rows: [] });
      expect(await statusAt('node-1/nodes/1')).toMatchObject({ members: [{ id: 1 }, { id: 2 }] });
    });

    test('stored, new and observed databases get the migrations of a deployment', async () => {
      const token = await signIn('watched');
      await signIn('asleep');
      const ofDuplicates = await signIn('duplicates');
      await client('duplicates').execute("INSERT INTO notes (text) VALUES ('a'), ('a')");
      const live = (await observer('watched', token)).live(
        'SELECT max(id) AS id FROM quorlite_migrations',
        [],
        { consistency: 'session' },
      );
      expect((await live.next()).value).toEqual([{ id: 1 }]);

      const more = [
        'ALTER TABLE notes ADD done INTEGER',
        'CREATE UNIQUE INDEX texts ON notes (text)',
      ];
      await deploy(more);
      const levelOf = (tenant: string) =>
        client(tenant).queryValue('SELECT max(id) FROM quorlite_migrations');
      expect(await Promise.all([levelOf('asleep'), levelOf('asleep')])).toEqual([3, 3]);
      await signIn('later');
      expect(await levelOf('later')).toBe(3);
      expect((await live.next()).value).toEqual([{ id: 3 }]);
      await live.return();

      // One tenant's failure is logged and reported, and its data can be repaired.
      expect(await levelOf('duplicates')).toBe(2);
      await expect.poll(() => worker.output).toContain('SQL_CONSTRAINT');
      const failures = await (await worker.get('/migrate/asleep,duplicates')).json();
      const message = expect.stringContaining('UNIQUE constraint failed');
      expect(failures).toEqual([{ name: 'duplicates', code: 'CONFIG_INVALID', message }]);
      const asUser = (route: string, sql: string) =>
        ask(`${worker.url}/db/duplicates`, ofDuplicates, route, { sql });
      const insert = () => asUser('/v1/execute', "INSERT INTO notes (text) VALUES ('b')");
      for (const response of [await insert(), await asUser('/v1/query', 'SELECT * FROM notes')]) {
        const body = await response.text();
        expect(JSON.parse(body).code).toBe('NOT_READY');
        expect(body).not.toContain('UNIQUE');
      }
      await client('duplicates').execute('DELETE FROM notes WHERE rowid = 2');
      await expect.poll(async () => (await insert()).status).toBe(200);
      expect(await (await worker.get('/migrate/duplicates')).json()).toEqual([]);
      const migrationEntries = async () =>
        (await (await worker.get('/db/later/v1/log', SECRET)).text()).match(/"migrate"/g)?.length;
      expect(await migrationEntries()).toBe(1);
      await deploy(more);
      expect(await levelOf('duplicates')).toBe(3);
      expect(await migrationEntries()).toBe(1);
    });
  },
);
