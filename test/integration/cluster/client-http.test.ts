/** Clients that use plain HTTP requests, against real nodes. */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import { ref } from '../../../src/client/ref.ts';
import { connectSql, type SqlClient } from '../../../src/client/remote/sql-client.ts';
import { sql } from '../../../src/client/sql.ts';
import { connect } from '../../../src/runtime/connect.ts';
import { ProcessCluster, patientClient } from '../../support/process-cluster.ts';
import { proves } from '../../support/proves.ts';

const TOKEN = 'the API secret of this suite';
const RAFT_SECRET = 'the Raft secret of this suite';

describe('a client over HTTP', proves('WebSocket and HTTP clients', 'Node.js'), () => {
  let cluster: ProcessCluster;
  let db: Client;

  beforeAll(async () => {
    const args = ['--secret-api', TOKEN, '--secret-raft', RAFT_SECRET];
    cluster = await ProcessCluster.create(3, args);
    await cluster.start();
    db = connect(cluster.urls, { token: TOKEN, webSocket: false, followLeader: false });
    await db.ready();
    await db.execute('CREATE TABLE t (id INTEGER PRIMARY KEY, v)');
  });
  afterAll(async () => {
    await db?.close();
    await cluster?.dispose();
  });

  test('round-trips every value type', async () => {
    const values = [null, 1, -1.5, 2n ** 62n, Infinity, 'zwölf', new Uint8Array([0, 255])];
    for (const value of values) {
      expect(await db.queryOne('SELECT ? AS v', [value])).toEqual({ v: value });
    }
    expect(await db.queryOne('SELECT typeof(:a) AS v', { a: 1.5 })).toEqual({ v: 'real' });
  });

  test('writes, with RETURNING, transactions, references, batches and migrations', async () => {
    const { rowsAffected, lastInsertRowid } = await db.execute('INSERT INTO t (v) VALUES (?)', [7]);
    expect([rowsAffected, lastInsertRowid]).toEqual([1, 1]);
    const [, second] = await db.txn([
      { sql: 'INSERT INTO t (v) VALUES (1) RETURNING id' },
      { sql: 'INSERT INTO t (v) VALUES (?) RETURNING v', params: [ref(0, 'id')] },
      { sql: 'INSERT INTO t (v) VALUES (?)', many: [[3], [4]] },
    ]);
    expect(second?.rows).toEqual([{ v: 2 }]);
    await db.batch("INSERT INTO t (v) VALUES ('a'); INSERT INTO t (v) VALUES ('b');");
    const migrations = [{ id: 1, name: 'one', sql: 'CREATE TABLE m (x)' }];
    expect(await db.migrate(migrations)).toMatchObject({ current: 1 });
    expect(await db.queryOne('SELECT count(*) AS n FROM t')).toEqual({ n: 7 });
    const rows = [];
    for await (const row of db.stream('SELECT id FROM t ORDER BY id')) rows.push(row);
    expect(rows).toHaveLength(7);
  });

  test('reports errors with the correct outcome', async () => {
    await expect(db.execute('INSERT INTO t (id) VALUES (1)')).rejects.toMatchObject({
      code: 'SQL_CONSTRAINT',
      outcome: 'not-applied',
      sqliteCode: 'SQLITE_CONSTRAINT_PRIMARYKEY',
    });
    await expect(db.query('SELECT nonsense')).rejects.toMatchObject({ code: 'SQL_ERROR' });
    const wrong = connect(cluster.urls, {
      token: 'x'.repeat(20),
      webSocket: false,
    });
    await expect(wrong.query('SELECT 1')).rejects.toMatchObject({ code: 'UNAUTHENTICATED' });
    const nobody = connect('http://127.0.0.1:9', { webSocket: false });
    await expect(nobody.query('SELECT 1', [], { timeoutMs: 300 })).rejects.toMatchObject({
      code: 'NO_QUORUM',
    });
    await expect(nobody.execute('SELECT 1', [], { timeoutMs: 300 })).rejects.toMatchObject({
      outcome: 'not-applied',
    });
  });

  test('clients over WebSocket are counted in the metrics of their node', async () => {
    const connected = patientClient(cluster.urls, { token: TOKEN });
    await connected.ready();
    const headers = { authorization: `Bearer ${TOKEN}` };
    const counts = await Promise.all(
      cluster.urls.map(async (url) => {
        const metrics = await (await fetch(`${url}/metrics`, { headers })).text();
        return Number(/^quorlite_client_connections (\d+)$/m.exec(metrics)?.[1]);
      }),
    );
    expect(Math.max(...counts)).toBeGreaterThan(0);
    await connected.close();
  });

  test('calls that fail together all move to the next node, and not back to the failed one', async () => {
    const nobody = 'http://127.0.0.1:9';
    const asked: string[] = [];
    const two = connectSql([nobody, cluster.urls[0]!], {
      token: TOKEN,
      fetch: (url, init) => {
        asked.push(String(url));
        return fetch(url, init);
      },
    });
    await Promise.all([two.query('SELECT 1'), two.query('SELECT 2')]);
    expect(asked.filter((url) => url.startsWith(nobody))).toHaveLength(2);
    await two.close();
  });

  test('survives a node crash, and writes exactly once', async () => {
    await db.execute('CREATE TABLE once (n INTEGER PRIMARY KEY)');
    const { leader } = await db.status();
    const writes = Array.from({ length: 60 }, (_, n) =>
      db.execute('INSERT INTO once VALUES (?)', [n], { timeoutMs: 20_000 }),
    );
    await writes[10];
    await cluster.nodes[leader! - 1]!.stop('SIGKILL');
    await Promise.all(writes);
    expect(await db.queryOne('SELECT count(*) AS n FROM once')).toEqual({ n: 60 });
    await cluster.nodes[leader! - 1]!.start();
  }, 60_000);

  test('returns status, settings and metrics, and exports the database', async () => {
    expect((await db.status()).members).toHaveLength(3);
    expect(Object.keys(await db.settings.get()).length).toBeGreaterThan(3);
    const metrics = await db.metrics();
    expect(metrics.some(({ name }) => name === 'quorlite_raft_commit_index')).toBe(true);
    let bytes = 0;
    for await (const chunk of db.export()) bytes += chunk.length;
    expect(bytes % 4096).toBe(0);
    expect(bytes).toBeGreaterThan(0);
  });

  describe('connectSql', () => {
    let small: SqlClient;
    beforeAll(async () => {
      small = connectSql(cluster.urls, { token: TOKEN });
      await small.execute('CREATE TABLE s (id INTEGER PRIMARY KEY, v UNIQUE)');
    });
    afterAll(() => small?.close());

    test('round-trips every value type', async () => {
      const values = [null, 1, -0, -1.5, 2n ** 62n, Infinity, 'zwölf', new Uint8Array([0, 255])];
      for (const v of values) expect(await small.queryOne('SELECT ? AS v', [v])).toEqual({ v });
      expect(await small.queryOne(sql`SELECT ${true} AS v`)).toEqual({ v: 1 });
      expect(await small.queryOptional('SELECT 1 WHERE 0')).toBeUndefined();
      const { columns, rows } = await small.queryRaw('SELECT :a AS x', { a: new Date(0) });
      expect([columns[0]!.name, rows]).toEqual(['x', [['1970-01-01 00:00:00']]]);
      const { buffer } = new Uint8Array([1, 2]);
      for (const bytes of [buffer, new DataView(buffer), new Uint16Array(buffer)]) {
        expect(await small.queryOne('SELECT hex(?) AS v', [bytes])).toEqual({ v: '0102' });
      }
    });

    test('writes: statements, transactions with references, batches', async () => {
      const { rowsAffected, rows } = await small.execute(
        'INSERT INTO s (v) VALUES (?), (?) RETURNING id',
        ['a', 'b'],
      );
      expect([rowsAffected, rows]).toEqual([2, [{ id: 1 }, { id: 2 }]]);
      const [, second] = await small.txn([
        sql`INSERT INTO s (v) VALUES (${'c'}) RETURNING id`,
        { sql: 'INSERT INTO s (v) VALUES (?) RETURNING v', params: [ref(0, 'id')] },
        { sql: 'INSERT INTO s (v) VALUES (?)', many: [['d'], ['e']], expect: { rowsAffected: 2 } },
      ]);
      expect(second?.rows).toEqual([{ v: 3 }]);
      const { results } = await small.batch(
        "INSERT INTO s (v) VALUES ('f'); INSERT INTO s (v) VALUES ('f')",
        { atomic: false },
      );
      expect(results[1]).toMatchObject({ error: { code: 'SQL_CONSTRAINT' } });
      const twice = "INSERT INTO s (v) VALUES ('g') RETURNING id, id";
      const refused = { code: 'BAD_REQUEST', outcome: 'not-applied' };
      await expect(small.execute(twice)).rejects.toMatchObject(refused);
      await expect(small.txn([{ sql: twice }])).rejects.toMatchObject(refused);
      await expect(small.batch(twice)).rejects.toMatchObject(refused);
      const written = await small.txn([{ sql: "SELECT 1 AS a, x'00' AS a" }], { format: 'arrays' });
      expect(written[0]!.rows).toEqual([[1, new Uint8Array(1)]]);
      const session = { consistency: 'session' } as const;
      expect(await small.queryOne('SELECT count(*) AS n FROM s', [], session)).toEqual({ n: 7 });
    });

    test('reports errors with the correct outcome', async () => {
      await expect(small.execute("INSERT INTO s (v) VALUES ('a')")).rejects.toMatchObject({
        code: 'SQL_CONSTRAINT',
        outcome: 'not-applied',
        sqliteCode: 'SQLITE_CONSTRAINT_UNIQUE',
      });
      await expect(small.query('SELECT nonsense')).rejects.toMatchObject({ code: 'SQL_ERROR' });
      for (const value of [undefined, Number.NaN, () => 1] as never[]) {
        const refused = small.execute('INSERT INTO s (v) VALUES (?)', [value]);
        await expect(refused).rejects.toMatchObject({ code: 'BAD_REQUEST' });
        await expect(refused).rejects.toThrow('parameter 1: ');
      }
      const many = [['a'], [{}]] as never[];
      const second = small.txn([{ sql: 'SELECT 1' }, { sql: 'SELECT ?', many }]);
      await expect(second).rejects.toMatchObject({
        code: 'BAD_REQUEST',
        statement: 1,
        message: expect.stringMatching(
          /^many\[1\]: parameter 1: an object is not a valid SQL value/,
        ),
      });
      const wrong = connectSql(cluster.urls, { token: 'x'.repeat(20) });
      await expect(wrong.query('SELECT 1')).rejects.toMatchObject({ code: 'UNAUTHENTICATED' });
      const nobody = connectSql('http://127.0.0.1:9', { timeoutMs: 300 });
      await expect(nobody.query('SELECT 1')).rejects.toMatchObject({ code: 'NO_QUORUM' });
      await expect(nobody.execute('SELECT 1')).rejects.toMatchObject({ outcome: 'unknown' });
      const aborted = small.query('SELECT 1', [], { signal: AbortSignal.abort() });
      await expect(aborted).rejects.toMatchObject({ code: 'ABORTED' });
      await nobody.close();
      await expect(nobody.query('SELECT 1')).rejects.toMatchObject({ code: 'SHUTTING_DOWN' });
      expect(() => connectSql([])).toThrow('at least one');
    });

    test('no write through a follower is lost, including those sent while a long write is applied', async () => {
      await small.execute('CREATE TABLE beside (n)');
      const { leader } = await db.status();
      const follower = connectSql(cluster.urls[leader! % 3]!, { token: TOKEN, timeoutMs: 30_000 });
      let [isOver, n] = [false, 0];
      const many = Array.from({ length: 50_000 }, () => [0]);
      const long = follower.txn([{ sql: 'INSERT INTO beside VALUES (?)', many }]).finally(() => {
        isOver = true;
      });
      const short: Promise<unknown>[] = [];
      for (; !isOver && n < 500; await sleep(10))
        short.push(follower.execute('INSERT INTO beside VALUES (?)', [++n]));
      await Promise.all([long, ...short]);
      expect(await small.queryOne('SELECT count(*) AS n FROM beside WHERE n > 0')).toEqual({ n });
    }, 60_000);

    test('survives a node crash, and writes exactly once', async () => {
      const { leader } = await db.status();
      const node = cluster.nodes[leader! - 1]!;
      const writes = Array.from({ length: 60 }, (_, n) =>
        small.execute('INSERT INTO s (v) VALUES (?)', [1000 + n], { timeoutMs: 20_000 }),
      );
      await writes[10];
      await node.stop('SIGKILL');
      await Promise.all(writes);
      const found = await small.queryOne(
        "SELECT count(*) AS n FROM s WHERE typeof(v) = 'integer' AND v >= 1000",
      );
      expect(found).toEqual({ n: 60 });
    }, 60_000);
  });
});
