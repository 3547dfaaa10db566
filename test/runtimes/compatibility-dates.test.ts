/** A Worker has the same features at every compatibility date. */
import { readFileSync } from 'node:fs';
import { gzipSync } from 'node:zlib';
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { WebSocket } from 'ws';
import type { Client } from '../../src/client/contract.ts';
import { connect } from '../../src/runtime/connect.ts';
import { ciOrCampaign } from '../support/campaign.ts';
import { runHere } from '../support/cli.ts';
import { Provider } from '../support/jwt-provider.ts';
import { MISSING_MINIFLARE, MiniflareWorker } from './miniflare-kit.ts';

const TOKEN = 'the-secret-of-this-test-0123456789';
/** Every dated flag is off at the first date, and on at the second, which is that of the installed workerd. */
const [OLDEST, NEWEST] = ['2021-01-01', '2026-10-23'];
const STANDARD_STREAMS = '2022-11-30';
const ALL = [
  OLDEST,
  '2022-10-31',
  STANDARD_STREAMS,
  '2024-09-23',
  '2025-05-04',
  '2025-09-15',
].flatMap((date) => [
  { date, flags: [] },
  { date, flags: ['nodejs_compat'] },
]);
const SETTINGS = [
  ...ciOrCampaign(
    [{ date: OLDEST, flags: [] }],
    [...ALL, { date: NEWEST, flags: ['no_nodejs_compat', 'no_nodejs_compat_v2'] }],
  ),
  { date: NEWEST, flags: [] },
];
const WORKBOOK = new URL(
  '../integration/import-export/import/workbooks/xlsxwriter.xlsx',
  import.meta.url,
);

describe.skipIf(MISSING_MINIFLARE !== '').each(SETTINGS)(
  '$date $flags',
  { timeout: 120_000 },
  (compatibility) => {
    const options = {
      entry: 'test/runtimes/platform-worker.ts',
      strict: false,
      compatibility,
    } as const;
    const hasStreams = compatibility.date >= STANDARD_STREAMS;
    const provider = new Provider();
    let worker: MiniflareWorker;
    let db: Client;

    function send(path: string, body?: object, headers: object = {}): Promise<Response> {
      const isFile = body instanceof Uint8Array;
      return fetch(worker.url + path, {
        method: body ? 'POST' : 'GET',
        headers: {
          authorization: `Bearer ${TOKEN}`,
          ...(!isFile && { 'content-type': 'application/json' }),
          ...headers,
        },
        body: isFile ? new Uint8Array(body) : JSON.stringify(body),
      });
    }

    async function json(...request: Parameters<typeof send>) {
      return (await send(...request)).json();
    }

    beforeAll(async () => {
      const JWT = JSON.stringify(await provider.listen());
      const BACKUP_KEY = await identityToRecipient(await generateX25519Identity());
      worker = await MiniflareWorker.create({
        ...options,
        buckets: ['BACKUPS'],
        variables: () => ({ JWT, BACKUP_KEY, QUORLITE_SECRET_API: TOKEN, SLEEP_MS: '1000' }),
      });
      await worker.start();
      db = connect(worker.url, { token: TOKEN, timeoutMs: 60_000 });
      await db.execute('CREATE TABLE t (a)');
      await db.execute(`CREATE TABLE large AS WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1000)
      SELECT hex(randomblob(500)) AS v FROM n`);
    });

    afterAll(async () => {
      provider.close();
      await db?.close();
      await worker.destroy();
    });

    test.each(['d1', 'short-lived', 'connection'])(
      'a %s client in the Worker writes, and reads a large result',
      async (via) => {
        expect(await json('/call', { via, sql: 'INSERT INTO t VALUES (1)' })).toHaveProperty(
          'value',
        );
        expect(await json('/call', { via, sql: 'SELECT v FROM large' })).toHaveProperty(
          'value.length',
          1000,
        );
      },
    );

    test.each([
      ['HTTP', false],
      ['WebSocket', WebSocket as never],
    ] as const)('transactions and streams work over %s', async (name, webSocket) => {
      const client = connect(worker.url, { token: TOKEN, timeoutMs: 60_000, webSocket });
      onTestFinished(() => client.close());
      const tx = await client.begin();
      await tx.execute('INSERT INTO t VALUES (?)', [name]);
      await tx.commit();
      expect(await client.query('SELECT a FROM t WHERE a = ?', [name])).toHaveLength(1);
      let rows = 0;
      for await (const _ of client.stream('SELECT v FROM large')) rows++;
      expect(rows).toBe(1000);
      // The last test hibernates only if this stream is released.
      for await (const _ of client.stream('SELECT large.v FROM large, large AS other')) break;
    });

    test('HTTP responses are streamed', async () => {
      const sql = 'SELECT v FROM large';
      const authorization = `Bearer ${provider.issue()}`;
      expect(await json('/v1/query', { sql }, { authorization })).toHaveProperty(
        'rows.length',
        1000,
      );
      const cursor = await send('/v3/cursor', {
        baton: null,
        batch: { steps: [{ stmt: { sql } }] },
      });
      const lines = (await cursor.text()).split('\n');
      expect(lines.filter((line) => line.includes('"row"'))).toHaveLength(1000);
      await json('/v3/pipeline', {
        baton: JSON.parse(lines[0]!).baton,
        requests: [{ type: 'close' }],
      });
      expect((await (await send('/v1/export')).arrayBuffer()).byteLength).toBeGreaterThan(
        1_000_000,
      );
    });

    test.each(['a/b', 'a%2Fb', 'ü +?#'])(
      'the name %s in a path keeps its meaning',
      async (name) => {
        await db.counter(name).add(name.length);
        expect(await json(`/v1/counters/${encodeURIComponent(name)}`)).toMatchObject({
          value: name.length,
        });
      },
    );

    test('a stream whose source fails does not look complete', async () => {
      expect(await json('/broken-stream')).toMatchObject({
        message: expect.stringContaining('the source failed'),
      });
    });

    test('the CLI imports and exports', async () => {
      const env = { QUORLITE_URL: worker.url, QUORLITE_TOKEN: TOKEN };
      expect(
        await runHere(['import', WORKBOOK.pathname, '--table', 'book', '--sheet', 'Orders'], env),
      ).toMatchObject({
        code: 0,
      });
      const { stdout, stderr } = await runHere(
        ['export', '-', '--format', 'csv', '--table', 'book'],
        env,
      );
      expect(stdout, stderr).toContain('Müller');
    });

    test('an uploaded file is imported', async () => {
      const response = await send('/v1/import?table=csv', gzipSync('a,b\n1,2\n'), {
        accept: 'application/x-ndjson',
      });
      expect(await response.text()).toContain('{"result":');
      const { code, detail } = await json(
        '/v1/import?table=uploaded&sheet=Orders',
        readFileSync(WORKBOOK),
      );
      expect(code, detail).toBe(hasStreams ? undefined : 'NOT_SUPPORTED');
    });

    test('a backup is restored', async () => {
      await db.backups.create();
      const { index } = await db.execute('DELETE FROM t');
      await db.execute('DELETE FROM large');
      await db.backups.restore({ index });
      expect(await db.queryValue('SELECT count(*) FROM large')).toBe(1000);
    });

    test('encryption of backups is refused only without standard streams', async () => {
      expect(await json('/call', { name: 'encrypted', sql: 'SELECT 1 AS a' })).toMatchObject(
        hasStreams
          ? { value: [{ a: 1 }] }
          : { code: 'CONFIG_INVALID', message: expect.stringContaining(STANDARD_STREAMS) },
      );
    });

    test('an observer follows the database', async () => {
      const observer = await MiniflareWorker.create({
        ...options,
        className: 'QuorliteObserver',
        variables: () => ({ QUORLITE_OBSERVE: worker.url, QUORLITE_TOKEN: TOKEN }),
      });
      const client = connect(observer.url, { timeoutMs: 60_000 });
      onTestFinished(() => client.close().finally(() => observer.destroy()));
      await observer.start();
      await client.execute("INSERT INTO t VALUES ('observer')");
      expect(await client.query("SELECT a FROM t WHERE a = 'observer'")).toHaveLength(1);
    });

    test("a provider's keys survive hibernation and eviction", async () => {
      const authorization = `Bearer ${provider.issue()}`;
      const query = () =>
        json('/v1/query', { sql: 'SELECT count(*) FROM large' }, { authorization });
      expect(await query()).toMatchObject({ rows: [[1000]] });
      provider.isAway = true;
      await json('/hibernated');
      expect(await query()).toMatchObject({ rows: [[1000]] });
      await worker.kill();
      await worker.start();
      expect(await query()).toMatchObject({ rows: [[1000]] });
      expect(provider.requests).toBe(1);
    });
  },
);
