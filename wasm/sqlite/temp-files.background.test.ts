/** A spilling instance gives the results of an ordinary one in bounded memory, on any storage. */
import { describe, expect, test } from 'vitest';
import {
  all,
  CommandHost,
  command,
  failure,
  imageOf,
  limits,
} from '../../test/support/conformance/engine-support.ts';
import type { Budget, Writer } from '../engine.ts';
import { loadSqliteEngine } from '../load/node.ts';
import { loadSqljsEngine } from '../load/sqljs-node.ts';
import { createCachedPageStore } from '../page-store/cached/store.ts';
import { createMemoryPageStore } from '../page-store/memory.ts';
import { ScratchPages } from '../page-store/scratch.ts';
import type { PageBacking, PageStore } from '../page-store.ts';

const MIB = 1024 * 1024;
const LIMITS = limits({ cachePages: 50 });
/** Less than the table of `FILL`, which has 8 MB. */
const SMALL: Budget = { steps: 1_000_000, memoryBytes: 3 * MIB };
const FILL = `CREATE TABLE t (id INTEGER PRIMARY KEY, k, v);
  WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 8000)
  INSERT INTO t SELECT i, i * 7919 % 97, printf('%01000d', i * 7919 % 8009) FROM n`;

class MapBacking implements PageBacking {
  readonly pages = new Map<number, Uint8Array>();
  fault: 'none' | 'full' | 'corrupt' = 'none';

  read(place: number, out: Uint8Array): void {
    out.set(this.pages.get(place)!);
    if (this.fault === 'corrupt') out[100]! ^= 1;
  }

  write(places: Int32Array, pages: readonly Uint8Array[], count: number): void {
    if (this.fault === 'full') throw new Error('no space');
    for (let i = 0; i < count; i++) this.pages.set(places[i]!, pages[i]!.slice());
  }

  truncate(): void {}

  close(): void {}
}

describe.each([loadSqliteEngine, loadSqljsEngine].map((load) => load()))('$id.name', (engine) => {
  const host = new CommandHost();
  const inMemory = (): PageStore => createMemoryPageStore({ maxBytes: 256 * MIB });
  const onDisk = (backing = new MapBacking()): PageStore =>
    createCachedPageStore({ cacheBytes: 64 * 1024, backing, hash: engine.pageHash });

  function filled(store: PageStore): PageStore {
    const writer = engine.openWriter(store, host, LIMITS);
    writer.exec(FILL);
    writer.close();
    return store;
  }

  function spilling(store: PageStore): Writer {
    return engine.openWriter(store, host, LIMITS, { spill: true });
  }

  /** Runs each statement as a command. Returns its rows or its error code, and its cost. */
  function run(writer: Writer, statements: readonly string[], budget: Budget) {
    const results: unknown[] = [];
    const costs = statements.map((sql) => {
      if (/^(BEGIN|COMMIT|SAVEPOINT|RELEASE|ROLLBACK)/.test(sql)) return writer.exec(sql);
      writer.beginCommand(budget);
      try {
        results.push(writer.privileged(() => all(writer, sql)));
      } catch (error) {
        results.push((error as { codeName: string }).codeName);
      }
      return writer.endCommand();
    });
    writer.close();
    return { results, costs };
  }

  const SUM = 'SELECT count(*), sum(id * k), sum(length(v)), sum(id * substr(v, -4)) FROM t';
  const WORK = [
    'BEGIN',
    'UPDATE t SET k = abs(random() % 97)',
    'SAVEPOINT s',
    "UPDATE t SET v = v || '1'",
    'ROLLBACK TO s',
    // Rows with equal keys keep their order when the sorter merges its runs.
    'CREATE TABLE sorted AS SELECT id, v FROM t ORDER BY k',
    'SELECT sum(rowid * id) FROM sorted',
    'COMMIT',
    'BEGIN',
    'UPDATE t SET id = iif(id = 8000, 7999, id), k = -1',
    SUM,
    'DROP TABLE t',
    'ROLLBACK',
    'BEGIN',
    'DROP TABLE sorted',
    'CREATE INDEX by_v ON t (substr(v, 500))',
    'COMMIT',
    'VACUUM',
    SUM,
  ];

  test('results equal those in memory, and pages, steps and heap do not depend on the storage', () => {
    const ordinary = engine.openWriter(filled(inMemory()), host, LIMITS);
    const expected = run(ordinary, WORK, { ...SMALL, memoryBytes: Infinity }).results;
    expect(expected).toContain('SQLITE_CONSTRAINT_PRIMARYKEY');
    const [memory, disk] = [filled(inMemory()), filled(onDisk())];
    const overlay = new ScratchPages(disk.pin());
    const first = run(spilling(memory), WORK, SMALL);
    expect(first.results).toEqual(expected);
    expect(run(spilling(overlay), WORK, SMALL)).toEqual(first);
    overlay.close();
    expect(run(spilling(disk), WORK, SMALL)).toEqual(first);
    expect(disk.hash()).toBe(memory.hash());
    expect(Buffer.compare(imageOf(disk), imageOf(memory))).toBe(0);
    expect(disk.occupiedBytes).toBe(disk.pageCount * disk.pageSize);
    const reader = engine.openReaders(disk, host, LIMITS).openReader();
    expect(all(reader, 'PRAGMA integrity_check')).toEqual([['ok']]);
  });

  test('DROP TABLE needs neither heap nor scratch space', () => {
    const store = filled(onDisk());
    const drop = ['BEGIN', 'DROP TABLE t', 'COMMIT'];
    expect(run(engine.openWriter(store, host, LIMITS), drop.slice(0, 2), SMALL).results).toEqual([
      'SQLITE_NOMEM',
    ]);
    const before = store.stats!()['pageSpills']!;
    expect(run(spilling(store), drop, SMALL).results).toEqual([[]]);
    expect(store.stats!()['pageSpills']! - before).toBeLessThan(store.pageCount / 20);
  });

  test.each(['full', 'corrupt'] as const)('%s scratch storage is a crash', (fault) => {
    const backing = new MapBacking();
    const store = onDisk(backing);
    const writer = spilling(store);
    backing.fault = fault;
    const sort = `WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 3000)
      SELECT printf('%01000d', -i) FROM n ORDER BY 1`;
    expect(failure(() => command(writer, () => all(writer, sort))).kind).toBe('crash');
    expect(store.failure).toMatchObject({ code: 'STORAGE_FAILED' });
    expect(store.occupiedBytes).toBe(0);
  });

  test('a read spills a large sort, and an endless one fails for memory', () => {
    const store = filled(onDisk());
    const held = store.occupiedBytes;
    const sort = 'SELECT sum(length(v)) FROM (SELECT v FROM t GROUP BY v)';
    const [plain, reader] = [false, true].map((spill) => {
      const opened = engine.openReaders(store, host, LIMITS, { spill }).openReader();
      opened.setMemoryLimit(4 * MIB);
      return opened;
    });
    expect(failure(() => all(plain!, sort)).kind).toBe('memory');
    expect(all(reader!, sort)).toEqual([[8_000_000]]);
    expect(failure(() => all(reader!, 'SELECT a.v FROM t a, t b ORDER BY b.k')).kind).toBe(
      'memory',
    );
    expect(store.occupiedBytes).toBe(held);
  });
});
