/** What a node does while a file of its engine does not come: the cold half of SQLite, over HTTP. */
import { cpSync, mkdtempSync, rmSync } from 'node:fs';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { splitSqlite } from '../../scripts/split-sqlite/sqlite.mjs';
import type { Engine } from '../../wasm/engine.ts';
import { ColdHalf, ofHalves } from '../../wasm/load/halves.ts';
import { readSqliteModules } from '../../wasm/load/node.ts';
import { createSqliteEngine } from '../../wasm/sqlite/engine.ts';
import { type RunningNode, startNode } from '../exports/index.ts';

const { trampolines } = readSqliteModules();
const halves = splitSqlite();
const hot = new WebAssembly.Module(halves.hot);
const soon = { timeoutMs: 300 };
const later = { timeout: 10_000 };

let server: Server;
let url: string;
let withheld: boolean;
let folder: string;
let node: RunningNode;

beforeEach(async () => {
  withheld = true;
  server = createServer((_, response) => {
    if (withheld) response.writeHead(404).end();
    else response.end(halves.cold);
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/sqlite3-cold.wasm`;
  folder = mkdtempSync(join(tmpdir(), 'quorlite-late-'));
});

afterEach(async () => {
  await node.shutdown();
  server.close();
  rmSync(folder, { recursive: true, force: true });
});

const dataDir = (): string => join(folder, 'data');

function start(engine: Engine | 'sqlite', from: string = dataDir()): Promise<RunningNode> {
  return startNode({ dataDir: from, engine, log: 'silent', listen: false });
}

function lacking(cold = new ColdHalf(url)): Engine {
  return createSqliteEngine(ofHalves(hot, trampolines, cold));
}

const refused = (): object =>
  expect.objectContaining({
    code: 'NOT_READY',
    outcome: 'not-applied',
    retryable: true,
    message: expect.stringContaining(url),
  });

describe('without the cold half', () => {
  test('the change feed waits for it, and misses nothing', async () => {
    const cold = new ColdHalf(url);
    node = await start(lacking(cold));
    const { client } = node;
    await client.execute('CREATE TABLE t (a)');
    await client.settings.set({ changeMs: 60_000 });
    const writing = client.execute('INSERT INTO t VALUES (1)');
    await expect.poll(() => node.service.readiness().reasons.join(), later).toContain(url);
    // The first request fails; a page then asks again by itself.
    await cold.load();
    withheld = false;
    await cold.loadLater();
    await writing;
    const { value } = await client.changes({ after: 0 }).next();
    expect(value.changes).toMatchObject([{ op: 'insert', after: { a: 1 } }]);
  });

  test('what needs it is refused before it is logged, and works when the file is there', async () => {
    node = await start(lacking());
    const { client } = node;
    await client.execute('CREATE TABLE t (a, b)');
    await client.execute('CREATE TRIGGER cold AFTER DELETE ON t BEGIN SELECT pow(2, 3); END');
    await client.execute('INSERT INTO t VALUES (1, 2)');
    const { index } = await client.status();
    for (const sql of [
      'CREATE VIRTUAL TABLE f USING fts5(a)',
      "INSERT INTO t VALUES (jsonb('[1]'), 1)",
      'UPDATE t SET b = sin(a)',
      'DELETE FROM t',
      'REINDEX',
    ]) {
      await expect(client.execute(sql, [], soon), sql).rejects.toEqual(refused());
    }
    const pair = [{ sql: 'INSERT INTO t VALUES (3, 4)' }, { sql: 'SELECT pow(a, b) FROM t' }];
    await expect(client.txn(pair, soon)).rejects.toEqual(refused());
    await expect(client.query('SELECT pow(2, 3) AS p', [], soon)).rejects.toEqual(refused());
    expect(await client.query('SELECT a, b FROM t')).toEqual([{ a: 1, b: 2 }]);
    expect((await client.status()).index).toBe(index);

    withheld = false;
    await expect.poll(() => client.query('SELECT pow(2, 3) AS p'), later).toEqual([{ p: 8 }]);
    await client.execute('CREATE VIRTUAL TABLE f USING fts5(a)');
    await client.execute('DELETE FROM t');
  });

  test('an entry that needs it waits for it, and so does what comes after', async () => {
    node = await start(lacking());
    const { client, service } = node;
    await client.execute('CREATE TABLE t (a)');
    const sql = 'INSERT INTO t SELECT CASE WHEN ? THEN pow(2, 3) END';
    await client.execute(sql, [0]);
    const waits = client.execute(sql, [1]);
    await expect.poll(() => service.readiness(), later).toMatchObject({ ok: false });
    expect(service.readiness().reasons.join()).toContain(url);
    expect((await client.status()).waiting).toContain(url);
    await expect(client.execute('DELETE FROM t', [], soon)).rejects.toEqual(refused());
    await expect(client.query('SELECT a FROM t', [], soon)).rejects.toEqual(refused());
    const stale = { consistency: 'stale' } as const;
    expect(await client.query('SELECT a FROM t', [], stale)).toEqual([{ a: null }]);
    await expect(client.snapshot()).rejects.toEqual(refused());

    withheld = false;
    await expect.poll(() => client.query('SELECT count(*) AS n FROM t'), later).toEqual([{ n: 2 }]);
    expect(await waits).toMatchObject({ rowsAffected: 1 });
    expect(await client.query('SELECT a FROM t')).toEqual([{ a: null }, { a: 8 }]);
    expect(service.readiness()).toEqual({ ok: true, reasons: [] });
  });

  test('a node whose log needs it starts, waits, and has the same database in the end', async () => {
    node = await start('sqlite');
    await node.client.execute('CREATE VIRTUAL TABLE f USING fts5(a)');
    await node.client.execute("INSERT INTO f VALUES ('one'), ('two')");
    const { hash } = node.service.databaseHash();
    // As after a crash: a node that is shut down may leave a checkpoint in the place of its log.
    const copy = join(folder, 'copy');
    cpSync(dataDir(), copy, { recursive: true });
    await node.shutdown();

    node = await start(lacking(), copy);
    const { client, service } = node;
    await expect(client.query('SELECT a FROM f', [], soon)).rejects.toEqual(refused());
    expect(service.readiness().reasons.join()).toContain(url);
    withheld = false;
    const found = (): Promise<unknown> => client.query("SELECT a FROM f WHERE f MATCH 'two'");
    await expect.poll(found, later).toEqual([{ a: 'two' }]);
    expect(service.databaseHash().hash).toBe(hash);
  });
});
