import { createHash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { openLocal, runLines, writablePages } from '../../../../test/support/local-connections.ts';
import { driversPath } from '../../../../wasm/load/node.ts';
import { loadExtension } from './extensions.ts';

describe("the drivers' build", () => {
  test('was built from the committed sources', () => {
    const at = (path: string) => new URL(path, driversPath());
    const paths = [
      'sqlite3-drivers.wasm',
      ...readdirSync(at('build'))
        .sort()
        .map((name) => `build/${name}`),
      ...['bytes.h', 'host.c', 'toolchain.mjs'].map((name) => `../fast/build/${name}`),
    ];
    const hashOf = (path: string) =>
      createHash('sha256')
        .update(readFileSync(at(path)))
        .digest('hex');
    expect(
      paths.map((path) => `${hashOf(path)}  ${path}\n`).join(''),
      'rebuild it: node wasm/local/build/build.mjs',
    ).toBe(readFileSync(at('sqlite3-drivers.wasm.sha256'), 'utf8'));
  });

  test('is the same version of SQLite as the official build', () => {
    const sql = 'SELECT sqlite_source_id()';
    expect(openLocal('drivers').rows(sql)).toEqual(openLocal('official').rows(sql));
  });

  test("converts to the process's time zone, as the official build does", () => {
    vi.stubEnv('TZ', 'America/Chicago');
    onTestFinished(() => void vi.unstubAllEnvs());
    const sql = `SELECT datetime('2025-06-01 03:00', 'localtime'), datetime('2025-01-01 03:00', 'localtime'),
      datetime('2025-05-31 22:00', 'utc')`;
    expect(openLocal('drivers').rows(sql)).toEqual([
      ['2025-05-31 22:00:00', '2024-12-31 21:00:00', '2025-06-01 03:00:00'],
    ]);
    expect(openLocal('official').rows(sql)).toEqual(openLocal('drivers').rows(sql));
  });

  test('collects STAT4 samples, and frees pages under auto_vacuum', () => {
    const local = openLocal('drivers');
    const samples = runLines(
      local,
      `PRAGMA auto_vacuum = FULL
      CREATE TABLE t (a UNIQUE, b)
      INSERT INTO t VALUES (1, zeroblob(100000)), (2, 0)
      ANALYZE
      DELETE FROM t
      SELECT count(*), (SELECT page_count FROM pragma_page_count) FROM sqlite_stat4`,
    );
    expect(samples).toEqual([[2, 6]]);
  });

  test('fires a recursive trigger up to the default depth', () => {
    const local = openLocal('drivers');
    runLines(
      local,
      `PRAGMA recursive_triggers = ON
      CREATE TABLE t (a)
      CREATE TRIGGER more AFTER INSERT ON t WHEN new.a > 1 BEGIN INSERT INTO t VALUES (new.a - 1); END
      INSERT INTO t VALUES (1000)`,
    );
    expect(local.totalChanges).toBe(1000);
    expect(() => local.rows('INSERT INTO t VALUES (1001)')).toThrow('triggers nested too deep');
  });
});

describe.for(['official', 'drivers'] as const)('on the %s build', (build) => {
  test.for([
    ['SELECT a FROM other', build === 'official'],
    ['SELECT b FROM t', true],
    ['SELECT (SELECT max(b) FROM t) FROM other', true],
    ['INSERT INTO other VALUES (3), (4) RETURNING a', true],
  ] as const)('DROP COLUMN beside a running %s is refused: %s', ([sql, isRefused]) => {
    const local = openLocal(build);
    runLines(
      local,
      `CREATE TABLE t AS SELECT 1 a, 2 b
      CREATE TABLE other AS SELECT 1 a`,
    );
    expect(local.compile(sql).statement!.step()).toBe(true);
    const drop = () => local.rows('ALTER TABLE t DROP COLUMN b');
    if (isRefused) expect(drop).toThrow('database table is locked');
    else {
      drop();
      expect(local.rows('SELECT * FROM t', false)).toEqual([[1]]);
    }
  });

  test('the counters can be read and restored', () => {
    const local = openLocal(build);
    runLines(
      local,
      `PRAGMA foreign_keys = ON
      CREATE TABLE t (id INTEGER PRIMARY KEY, parent REFERENCES t DEFERRABLE INITIALLY DEFERRED)
      INSERT INTO t VALUES (1, 1)
      BEGIN`,
    );
    expect(local.hasViolatedKeys).toBe(false);
    local.rows('INSERT INTO t VALUES (2, 1), (5000000000, 9)');
    expect(local).toMatchObject({ lastInsertRowid: 5e9, changes: 2, totalChanges: 3 });
    expect(local.hasViolatedKeys).toBe(true);
    local.setCounters({ lastInsertRowid: 7, changes: 8, totalChanges: 9 });
    const sql = 'SELECT last_insert_rowid(), changes(), total_changes()';
    expect(local.rows(sql, false)).toEqual([[7, 8, 9]]);
  });

  test("a file's plans use bound values, unless replicas must repeat them", () => {
    const local = openLocal(build, writablePages());
    local.rows('CREATE TABLE t (a TEXT COLLATE NOCASE UNIQUE)');
    const plan = local.compile('EXPLAIN QUERY PLAN SELECT a FROM t WHERE a LIKE ?').statement!;
    plan.bind(['a%']);
    plan.step();
    expect(plan.row(false)[3]).toMatch(build === 'official' ? /^SCAN/ : /^SEARCH/);
  });
});

describe('loadExtension', () => {
  test.for([
    ['/app/node_modules/sqlite-vec-linux-x64/vec0.so'],
    ['C:\\app\\vec0.dll'],
    ['./vec0'],
    ['libvec0.dylib'],
    ['renamed.so', 'sqlite3_vec_init'],
  ])('%s selects sqlite-vec, for that connection only', ([path, entryPoint]) => {
    const local = openLocal('drivers');
    expect(() => local.rows('SELECT vec_version()')).toThrow('no such function');
    loadExtension(local, path!, entryPoint);
    expect(local.rows('SELECT vec_version()')).toEqual([['v0.1.9']]);
  });

  test.for([['vector0.so'], ['vec0/crypto.so'], ['vec0.so', 'sqlite3_vec_numpy_init']])(
    '%s fails',
    ([path, entryPoint]) => {
      expect(() => loadExtension(openLocal('drivers'), path!, entryPoint)).toThrow(
        'Native extensions cannot be loaded',
      );
    },
  );

  test('fails where replicas repeat the statements', () => {
    expect(() => loadExtension(openLocal('official'), 'vec0.so')).toThrow('lack the extension');
  });

  test('the Hamming distance counts all bits of a word', () => {
    const local = openLocal('drivers');
    loadExtension(local, 'vec0');
    const sql = "SELECT vec_distance_hamming(vec_bit(zeroblob(8)), vec_bit(x'01000000000000ff'))";
    expect(local.rows(sql, false)).toEqual([[9]]);
  });
});
