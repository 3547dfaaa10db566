import { createHash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { describe, expect, test, vi } from 'vitest';
import { ReaderPool } from '../../src/state-machine/reads/pool.ts';
import { testEngineReaders } from '../../test/support/conformance/engine-readers.ts';
import { all, CommandHost, limits } from '../../test/support/conformance/engine-support.ts';
import { fastPath, loadFastModule, loadSqliteEngine } from '../load/node.ts';
import { loadPreviousEngine } from '../load/previous-node.ts';
import { loadSqljsEngine } from '../load/sqljs-node.ts';
import { createMemoryPageStore, restoreMemoryPageStore } from '../page-store/memory.ts';
import { type LoadFast, withFastReads, withFastReadsWhenWarm } from './engine.ts';

const ROOM = { maxBytes: 512 * 1024 * 1024 };
const LONG =
  'WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 200000) SELECT count(*) FROM n';
const official = loadSqliteEngine();
const engine = await withFastReads(official, loadFastModule);

describe('fast build', () => {
  testEngineReaders({
    engine,
    createStore: () => createMemoryPageStore(ROOM),
    restoreStore: (source) => restoreMemoryPageStore(source, ROOM),
  });

  test('was built from the committed sources', () => {
    const at = (path: string) => new URL(path, fastPath());
    const sources = readdirSync(at('build')).filter((name) => /\.(c|h|mjs)$/.test(name));
    const lines = ['sqlite3-fast.wasm', ...sources.sort().map((name) => `build/${name}`)].map(
      (path) =>
        `${createHash('sha256')
          .update(readFileSync(at(path)))
          .digest('hex')}  ${path}\n`,
    );
    const recorded = readFileSync(at('sqlite3-fast.wasm.sha256'), 'utf8');
    expect(lines.join(''), 'rebuild it: node wasm/fast/build/build.mjs').toBe(recorded);
  });

  test("replaces only this release's official build", async () => {
    expect(engine).not.toBe(official);
    expect(engine.id).toBe(official.id);
    for (const other of [loadSqljsEngine(), loadPreviousEngine()])
      expect(await withFastReads(other, loadFastModule)).toBe(other);
  });

  test('reads more pages than it caches, under a memory limit below its cache', () => {
    const store = createMemoryPageStore(ROOM);
    const writer = engine.openWriter(store, new CommandHost(), limits());
    writer.exec(`CREATE TABLE t AS ${LONG.replace('count(*)', 'i, zeroblob(3000)')} LIMIT 6000`);
    const readers = engine.openReaders(store, new CommandHost(), limits());
    const before = readers.memoryBytes();
    for (let i = 0; i < 3; i++) {
      const reader = readers.openReader();
      reader.setMemoryLimit(1024 * 1024);
      expect(all(reader, 'SELECT sum(i) FROM t')).toEqual([[18_003_000]]);
    }
    expect(readers.memoryBytes()).toBeLessThanOrEqual(before + 4 * 1024 * 1024);
  });
});

describe('scans on the fast build', () => {
  /** Each row fills a page, and the cache holds 4,096 pages. */
  function open(rows: number) {
    const store = createMemoryPageStore(ROOM);
    const writer = engine.openWriter(store, new CommandHost(), limits());
    const select = LONG.replace('count(*)', 'i, zeroblob(3000) AS filler');
    writer.exec(`CREATE TABLE t AS ${select} LIMIT ${rows}`);
    const reader = engine.openReaders(store, new CommandHost(), limits()).openReader();
    function misses(first: number, last: number): number {
      const read = vi.spyOn(store, 'read');
      const sum = all(reader, `SELECT sum(i) FROM t WHERE rowid BETWEEN ${first} AND ${last}`);
      expect(sum).toEqual([[((first + last) * (last - first + 1)) / 2]]);
      const pages = read.mock.calls.filter(([, , out]) => out.length === store.pageSize);
      read.mockRestore();
      return pages.length;
    }
    return { reader, misses };
  }

  test('a table that fits stays cached', () => {
    const { misses } = open(3900);
    expect(misses(1, 3900)).toBeGreaterThan(3900);
    expect(misses(1, 3900)).toBe(0);
  });

  test('a longer scan evicts the pages that it has passed', () => {
    const { misses } = open(12_000);
    misses(1, 12_000);
    expect(misses(3001, 3500)).toBe(0);
    expect(misses(11_001, 11_500)).toBeGreaterThan(400);
  });

  test("it keeps another cursor's page, and the pages of a temporary table", () => {
    const { reader } = open(12_000);
    const nested = `SELECT (SELECT sum(b.i) FROM t b WHERE b.i > -a.rowid), a.i FROM t a
      WHERE a.rowid BETWEEN 11000 AND 11002`;
    expect(all(reader, nested)).toEqual([11_000, 11_001, 11_002].map((i) => [72_006_000, i]));
    const copied = `WITH c AS MATERIALIZED (SELECT * FROM t) SELECT sum(i), sum(length(filler)) FROM c`;
    expect(all(reader, copied)).toEqual([[72_006_000, 36_000_000]]);
  });
});

describe('switching to the fast build when warm', () => {
  function open(load: LoadFast, isTransient = false) {
    const store = createMemoryPageStore(ROOM);
    const host = new CommandHost();
    const warming = withFastReadsWhenWarm(official, load);
    const writer = warming.openWriter(store, host, limits());
    writer.exec('CREATE TABLE t (a); INSERT INTO t VALUES (1)');
    const pool = new ReaderPool(warming, store, {
      host,
      limits,
      memoryBytes: Infinity,
      isTransient,
    });
    async function read(sql: string): Promise<unknown> {
      pool.instant().setDeadline(1000);
      const rows = all(pool.instant(), sql);
      await new Promise((resolve) => setTimeout(resolve));
      return rows;
    }
    return { writer, pool, read };
  }

  test('reads switch once, and an open cursor keeps its snapshot', async () => {
    let loads = 0;
    const { writer, pool, read } = open(() => {
      loads++;
      return loadFastModule();
    });
    const first = pool.instant();
    const cursor = pool.take();
    cursor.reader.exec('BEGIN; SELECT * FROM t');
    await read('SELECT a FROM t');
    expect(loads).toBe(0);
    await read(LONG);
    const second = pool.instant();
    expect(second === first).toBe(false);
    writer.exec('UPDATE t SET a = 2');
    expect(await read('SELECT a FROM t')).toEqual([[2]]);
    expect(all(cursor.reader, 'SELECT a FROM t')).toEqual([[1]]);
    await read(LONG);
    expect([loads, pool.instant() === second]).toEqual([1, true]);
  });

  test('a transient instance switches only while it is busy itself', async () => {
    const { pool, read } = open(loadFastModule, true);
    await read(LONG);
    await read('SELECT 1');
    expect(pool.memoryBytes()).toBeLessThan(2 ** 24);
    for (let i = 0; i < 10; i++) await read(LONG);
    expect(pool.memoryBytes()).toBeGreaterThan(2 ** 24);
    pool.retire();
    await read('SELECT 1');
    expect(pool.memoryBytes()).toBeLessThan(2 ** 24);
  });

  test('reads stay on the official build if the fast one cannot be loaded', async () => {
    const { pool, read } = open(async () => null);
    const first = pool.instant();
    expect(await read(LONG)).toEqual([[200_000]]);
    expect(pool.instant() === first).toBe(true);
  });
});

test.each([
  ['the official build', official],
  ['our own build', engine],
])('%s does not start a LIKE match that may exceed a short deadline', (_, build) => {
  const standing = { wallMs: () => 0, random() {}, monotonicMs: () => 0 };
  const readers = build.openReaders(createMemoryPageStore(ROOM), standing, limits());
  const reader = readers.openReader();
  function ask(deadlineMs: number, pattern: string): unknown {
    reader.setDeadline(deadlineMs);
    return all(
      reader,
      `SELECT length(v), v LIKE '${pattern}' FROM (SELECT printf('%.2000000c', 'a') AS v)`,
    );
  }
  const long = `%${'b'.repeat(250)}`;
  expect(() => ask(20, long)).toThrow('its deadline has passed');
  expect(ask(20, '%b%')).toEqual([[2_000_000, 0]]);
  expect(ask(250, long)).toEqual([[2_000_000, 0]]);
  readers.close();
});
