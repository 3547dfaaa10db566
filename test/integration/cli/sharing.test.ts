/** `quorlite dev --test-users` and `quorlite sharing`, against one process. */
import type { ChildProcess } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import type { NodeConfig } from '../../../src/config/node-config.ts';
import { startNode } from '../../../src/exports/index.ts';
import { resolveNodeConfig } from '../../../src/runtime/servers/config.ts';
import { testUsers } from '../../../src/tools/cli/dev/test-users.ts';
import { ensureBuilt } from '../../support/build.ts';
import { ended, lineOf, runHere, start } from '../../support/cli.ts';
import { freePorts, patientClient } from '../../support/process-cluster.ts';
import { groupKey, LISTS, LISTS_SCHEMA } from '../../support/sharing.ts';

const PAGE = 'http://localhost:5173';
const LISTED_SITE = 'https://app.example';

let folder: string;
let dev: ChildProcess;
let url: string;
let db: Client;

beforeAll(async () => {
  ensureBuilt();
  folder = mkdtempSync(join(tmpdir(), 'quorlite-sharing-cli-'));
  const [port] = await freePorts(1);
  url = `http://127.0.0.1:${port}`;
  dev = start([
    'dev',
    '--test-users',
    '--nodes=1',
    `--port=${port}`,
    `--data-dir=${folder}`,
    `--origins=${PAGE},${LISTED_SITE}`,
  ]);
  await lineOf(dev, /sign-in +POST/);
  db = patientClient([url]);
  await db.batch(LISTS_SCHEMA);
  await db.share(LISTS);
});

afterAll(async () => {
  await db?.close();
  dev.kill('SIGTERM');
  await ended(dev);
  rmSync(folder, { recursive: true, force: true });
});

describe('test users', { timeout: 60_000 }, () => {
  async function signIn(user: string): Promise<string> {
    const init = { method: 'POST', headers: { origin: PAGE } };
    const response = await fetch(`${url}/v1/dev/token?${new URLSearchParams({ user })}`, init);
    expect(response.headers.get('access-control-allow-origin')).toBe(PAGE);
    return ((await response.json()) as { token: string }).token;
  }

  /** Unlike `fetch`, it can set the Host header. */
  function statusOf(path: string, headers: Record<string, string> = {}): Promise<unknown> {
    return new Promise((resolve, reject) => {
      request(url + path, { method: 'POST', headers, agent: false }, (response) =>
        resolve(response.resume().statusCode),
      )
        .on('error', reject)
        .end();
    });
  }

  test('a device pulls, uploads and calls actions as its user', async () => {
    const user = 'Zoë & co';
    const group = groupKey(user);
    const device = await startNode<typeof LISTS>({
      observe: [url],
      offline: true,
      shared: true,
      token: () => signIn(user),
      dataDir: join(folder, 'device'),
      log: 'silent',
    });
    onTestFinished(() => device.shutdown());
    await device.client.ready({ timeoutMs: 50_000 });
    await device.online.act('create', { group, name: 'Trip' }, { timeoutMs: 50_000 });
    await expect.poll(() => device.client.queryColumn('SELECT name FROM lists')).toEqual(['Trip']);
    await device.client.act('add', { group, id: 'a', text: 'Tent' });
    await expect.poll(() => db.queryColumn('SELECT author FROM items')).toEqual([user]);
  });

  test('a test token opens every database', async () => {
    await db.databases.create('other');
    await db.database('other').batch(LISTS_SCHEMA);
    await db.database('other').share(LISTS);
    const response = await fetch(`${url}/databases/other/v1/actions/create`, {
      method: 'POST',
      headers: {
        authorization: `Bearer ${await signIn('ann')}`,
        'content-type': 'application/json',
      },
      body: JSON.stringify({ args: { group: groupKey('ann'), name: 'Trip' } }),
    });
    expect(response.status).toBe(200);
  });

  test('a test token runs no SQL, and an invalid JWT is not an administrator', async () => {
    const token = await signIn('ann');
    const altered = token.replace(/[^.]+$/, 'AAAA');
    for (const [jwt, status, code] of [
      [token, 403, 'FORBIDDEN'],
      [altered, 401, 'UNAUTHENTICATED'],
    ] as const) {
      expect(await statusOf('/v1/query', { authorization: `Bearer ${jwt}` })).toBe(status);
      const client = patientClient([url], { token: jwt });
      onTestFinished(() => client.close());
      await expect(client.query('SELECT 1')).rejects.toMatchObject({ code });
    }
  });

  test.each<Record<string, string>>([
    { origin: 'https://other.example' },
    { origin: 'http://localhost:1' },
    { origin: 'null' },
    { origin: LISTED_SITE },
    { host: 'app.example' },
    { host: 'rebound.example', origin: 'http://rebound.example' },
  ])('%j gets no token', async (headers) => {
    expect(await statusOf('/v1/dev/token?user=ann', headers)).toBe(403);
  });

  test('the name must be a valid subject', async () => {
    for (const query of ['', '?user=', '?user=%00', `?user=${'a'.repeat(256)}`])
      expect(await statusOf(`/v1/dev/token${query}`)).toBe(400);
  });

  test('they need loopback addresses and no API secret', () => {
    const secrets = { secretApi: 'a'.repeat(32), secretRaft: 'b'.repeat(32) };
    const local = { listen: '127.0.0.1:4001' };
    const refused: NodeConfig[] = [
      { ...local, ...secrets },
      { listen: '0.0.0.0:4001', advertise: url, ...secrets },
      { ...local, advertise: 'https://db.example' },
      { ...local, id: 1, nodes: { 1: url, 2: 'https://db.example' } },
      { ...local, observe: [url] },
    ];
    for (const config of refused)
      expect(() => testUsers(resolveNodeConfig(config))).toThrow('test users need');
  });

  test('another node neither issues nor accepts their tokens', async () => {
    const jwt = { jwksUrl: `${url}/keys`, issuer: 'test', audience: 'test' };
    const node = await startNode({
      storage: 'memory',
      log: 'silent',
      secretApi: 'a'.repeat(32),
      jwt,
    });
    onTestFinished(() => node.shutdown());
    const init = { method: 'POST', headers: { authorization: `Bearer ${await signIn('ann')}` } };
    expect((await node.fetch(new Request(`${url}/v1/dev/token?user=ann`, init))).status).toBe(404);
    expect((await node.fetch(new Request(`${url}/v1/actions/add`, init))).status).toBe(401);
  });
});

describe('quorlite sharing', { timeout: 60_000 }, () => {
  async function withDatabase(name: string) {
    await db.databases.create(name);
    const own = db.database(name);
    await own.batch(LISTS_SCHEMA);
    const sharing = (...args: string[]) =>
      runHere(['sharing', ...args, url, '--database', name, '--timeout=50000']);
    return { own, sharing };
  }

  function file(name: string, content: string): string {
    writeFileSync(join(folder, name), content);
    return join(folder, name);
  }

  test('applies a definition, and shows it with its problems', async () => {
    const { own, sharing } = await withDatabase('rules');
    expect((await sharing('show')).stdout).toContain('no sharing definition');
    const json = file('one.json', JSON.stringify(LISTS));
    const module = file('two.mjs', `export default ${JSON.stringify({ ...LISTS, version: 2 })}`);
    expect((await sharing('apply', json)).stdout).toBe('stored version 1\n');
    expect((await sharing('apply', module)).stdout).toBe('stored version 2\n');
    expect((await sharing('apply', json)).stdout).toContain('version 2 is already stored');
    expect((await sharing('apply', file('broken.json', '{'))).code).toBe(2);
    expect((await sharing('apply', file('empty.mjs', 'export {}'))).code).toBe(2);
    expect((await sharing('show')).stdout).toMatch(/^invite +roles: owner +group, who: text$/m);
    await own.execute('DROP INDEX items_list');
    expect(await sharing('show')).toMatchObject({
      code: 1,
      stdout: expect.stringMatching(/^problem .*CREATE INDEX/m),
    });
    expect(JSON.parse((await sharing('show', '--json')).stdout).definition.version).toBe(2);
  });

  test("shows a user's rows as text, and why an action is refused", async () => {
    const { own, sharing } = await withDatabase('rows');
    await own.share(LISTS);
    await own.batch(`
      INSERT INTO lists VALUES ('g', char(27) || '[2J' || char(10) || 'x'), ('other', 'Hidden');
      INSERT INTO members VALUES ('g', 'ann', 'owner');
      INSERT INTO items VALUES ('a', 'g', x'00ff', 9007199254740993, NULL), ('b', 'other', '', 0, NULL)`);
    const { stdout } = await sharing('preview', 'ann');
    expect(stdout).toContain('\\u001b[2J↵x');
    expect(stdout).toMatch(/x'00ff' +9007199254740993 +NULL/);
    expect(stdout).not.toContain('Hidden');
    expect((await sharing('preview', 'ann', '--limit=0')).stdout).toContain(
      'items: 1 row (0 shown)',
    );
    expect(JSON.parse((await sharing('preview', 'bob', '--json')).stdout).groups).toEqual([]);

    const tick = (id: string) =>
      sharing('try', 'tick', '--user=ann', `--args={"group":"g","id":"${id}"}`);
    expect(await tick('a')).toMatchObject({
      code: 0,
      stdout: expect.stringMatching(/^update +items .*"done":1/m),
    });
    expect(await tick('b')).toMatchObject({
      code: 1,
      stdout: expect.stringMatching(/^refused EXPECTATION_FAILED in run\[0\]: .*got 0/),
    });
    expect(await own.queryColumn('SELECT id FROM items WHERE done = 1')).toEqual([]);
    for (const args of [['preview'], ['try', 'tick'], ['try', 'tick', '--user=ann', '--args={']])
      expect((await sharing(...args)).code).toBe(2);
  });
});
