/** The vector index and `vector_top_k` in the engine. `test/compat/protocols/vectors.test.ts` compares with libSQL. */
import { describe, expect, test } from 'vitest';
import { parseVectorIndex, withoutColumnOption } from '../../src/sql/vector-index-syntax.ts';
import { ciOrCampaign } from '../../test/support/campaign.ts';
import { all, command, failure, limits } from '../../test/support/conformance/engine-support.ts';
import { blobOf, DATA_SETS, VectorDatabase, vectorSource } from '../../test/support/vectors.ts';
import type { SqlValue } from '../engine.ts';
import { withFastReads } from '../fast/engine.ts';
import { loadFastModule, loadSqliteEngine } from '../load/node.ts';
import { loadSqljsEngine } from '../load/sqljs-node.ts';

const TOP = `SELECT id, distance FROM vector_top_k('i', ?, ?)`;
const EXACT =
  'SELECT id, vector_distance_cos(e, ?) d FROM t WHERE e NOTNULL ORDER BY d, id LIMIT ?';

function database(...statements: string[]): VectorDatabase {
  const db = new VectorDatabase(loadSqliteEngine());
  for (const sql of statements) db.write(sql);
  return db;
}

function indexed(rows: number, dimensions: number, next: () => Float32Array): VectorDatabase {
  const db = database(
    `CREATE TABLE t (id INTEGER PRIMARY KEY, e F32_BLOB(${dimensions}))`,
    'CREATE INDEX i ON t (libsql_vector_idx(e))',
  );
  db.fill('INSERT INTO t VALUES (?, ?)', rows, next);
  return db;
}

function shared(found: SqlValue[][], exact: SqlValue[][]): number {
  return found.filter(([id]) => exact.some(([other]) => id === other)).length / exact.length;
}

function stepsOf(db: VectorDatabase, sql: string, ...params: SqlValue[]): number {
  db.writer.beginCommand({ steps: 1e6, memoryBytes: 2 ** 28 });
  all(db.writer, sql, params);
  return db.writer.endCommand().steps;
}

describe.each(DATA_SETS)('%s vectors', (set) => {
  test('recall of the top ten is at least 0.95, and a write finds the same rows as a read', () => {
    const next = vectorSource(set, 96);
    const db = indexed(3000, 96, next);
    db.write(`CREATE INDEX l2 ON t (libsql_vector_idx(e, 'metric=l2'))`);
    for (const [name, metric] of [
      ['i', 'cos'],
      ['l2', 'l2'],
    ] as const) {
      let recall = 0;
      for (let i = 0; i < 20; i++) {
        const query = blobOf(next());
        const sql = 'SELECT id, distance FROM vector_top_k(?, ?, 10)';
        const found = db.read(sql, name, query);
        if (i < 5) expect(db.write(sql, name, query)).toEqual(found);
        recall += shared(found, db.read(EXACT.replace('cos', metric), query, 10)) / 20;
      }
      expect(recall).toBeGreaterThanOrEqual(0.95);
    }
  });
});

test('recall holds for tight clusters of long vectors, whose rows share their errors', () => {
  const next = vectorSource('clusters', 384, 5);
  const db = indexed(4000, 384, next);
  const queries = Array.from({ length: 60 }, () => blobOf(next()));
  const recalls = queries.map((query) =>
    shared(db.read(TOP, query, 10), db.read(EXACT, query, 10)),
  );
  expect(recalls.reduce((a, b) => a + b) / recalls.length).toBeGreaterThanOrEqual(0.95);
});

test.each([
  ['F64_BLOB', 'vector64'],
  ['FLOAT16', 'vector16'],
  ['FB16_BLOB', 'vectorb16'],
  ['F8_BLOB', 'vector8'],
  ['F1BIT_BLOB', 'vector1bit'],
])('an index on %s finds the nearest rows, and converts the query', (type, convert) => {
  const next = vectorSource('clusters', 70);
  const db = database(`CREATE TABLE t (id INTEGER PRIMARY KEY, e ${type}(70))`);
  db.fill(`INSERT INTO t VALUES (?, ${convert}(?))`, 1000, next);
  db.write('CREATE INDEX i ON t (libsql_vector_idx(e))');
  const query = blobOf(next());
  const exact = db.read(EXACT.replace('?', `${convert}(?)`), query, 10);
  expect(db.read(TOP, query, 10)).toEqual(exact);
  expect(failure(() => db.write('INSERT INTO t (e) VALUES (?)', query)).kind).toBe('sql');
});

test('index pages give the same result as SQL, with NULLs, any rowid, and three levels', async () => {
  const db = new VectorDatabase(await withFastReads(loadSqliteEngine(), loadFastModule));
  const next = vectorSource('normal', 1000);
  db.write('CREATE TABLE t (id INTEGER PRIMARY KEY, e F32_BLOB(1000))');
  db.write('CREATE INDEX i ON t (libsql_vector_idx(e) DESC)');
  const id = '(1 - ?1 % 2 * 2) * iif(?1 > 62, ?1 * 2 + 1, 1 << ?1)';
  db.fill(`INSERT INTO t VALUES (${id}, iif(?1 % 70, ?2, NULL))`, 1500, next);
  db.write('INSERT INTO t VALUES (0, ?1), (1, ?1)', blobOf(next()));
  const query = blobOf(next());
  expect(db.read(TOP, query, 5000)).toEqual(db.read(EXACT, query, 5000));
  expect(db.read(TOP, query, 20)).toEqual(db.write(TOP, query, 20));
  for (const [row, e] of db.read('SELECT id, e FROM t WHERE abs(id) > 4000 OR id IN (0, -2, 64)')) {
    expect(db.read(TOP, e!, 1)).toEqual([[row, 0]]);
  }
});

test('the largest vectors can be indexed, although their entries overflow', () => {
  const next = vectorSource('normal', 65_536);
  const db = indexed(4, 65_536, next);
  const query = blobOf(next());
  expect(db.read(TOP, query, 3)).toEqual(db.read(EXACT, query, 3));
});

test('more rows than may wait as candidates do not lower recall', () => {
  const sets = ['offset', 'clusters'] as const;
  for (const set of sets.slice(0, ciOrCampaign(1, 2))) {
    const next = vectorSource(set, 4);
    const db = indexed(34_000, 4, next);
    const query = blobOf(next());
    expect(shared(db.read(TOP, query, 100), db.read(EXACT, query, 100))).toBeGreaterThan(0.95);
    expect(db.read(TOP, query, 40_000)).toHaveLength(34_000);
  }
});

test('distances measured in place equal those of copies, also for constant text', () => {
  const next = vectorSource('normal', 32);
  const db = indexed(20, 32, next);
  const query = next();
  // A type byte makes the length odd, which forces a copy.
  const tagged = Uint8Array.of(...blobOf(query), 1);
  for (const metric of ['cos', 'l2']) {
    const sql = `SELECT vector_distance_${metric}(e, ?) FROM t`;
    const copied = db.read(sql, tagged);
    expect(db.read(sql, blobOf(query))).toEqual(copied);
    expect(db.read(sql, `[${query.join()}]`)).toEqual(copied);
    expect(failure(() => db.read(sql, blobOf(query.with(31, Number.NaN)))).kind).toBe('sql');
  }
  const changing = 'SELECT max(vector_distance_l2(vector_extract(e), e)) < 1e-4 FROM t';
  expect(db.read(changing)).toEqual([[1]]);
});

test('a zero vector has the cosine distance NULL, and comes last', () => {
  const db = indexed(0, 2, vectorSource('normal', 2));
  db.write(`INSERT INTO t VALUES (1, vector('[0,0]')), (2, vector('[-1,0]')), (3, '[1,0]')`);
  expect(db.read(TOP, '[1,0]', 5).flat()).toEqual([3, 0, 2, 2, 1, null]);
  expect(db.read(TOP, '[1,0]', 0)).toEqual([]);
  expect(db.read(TOP, '[0,0]', 2).flat()).toEqual([1, null, 2, null]);
});

test('filters select by the leading columns before the search, with their collations', () => {
  const next = vectorSource('clusters', 32);
  const db = database(
    'CREATE TABLE t (id INTEGER PRIMARY KEY, tenant TEXT, kind INT, e F32_BLOB(32))',
    'CREATE INDEX i ON t (tenant COLLATE NOCASE DESC, kind, libsql_vector_idx(e)) WHERE id % 7 OR 0',
  );
  db.fill(`INSERT INTO t VALUES (?1, 't' || (?1 % 50), ?1 % 3, ?2)`, 3000, next);
  const query = blobOf(next());
  const exact = (where: string): SqlValue[][] =>
    db.read(EXACT.replace('e NOTNULL', `id % 7 AND ${where}`), query, 10);
  const top = (filters: string): SqlValue[][] =>
    db.read(`SELECT id, distance FROM vector_top_k('i', ?, 10${filters})`, query);
  expect(top(`, 'T7'`)).toEqual(exact(`tenant = 't7'`));
  expect(top(`, 't7', '2'`)).toEqual(exact(`tenant = 't7' AND kind = 2`));
  expect(top('')).toEqual(exact('1'));
  expect(top(', NULL')).toEqual([]);
  expect(failure(() => top(`, 't7', 2, 3`)).kind).toBe('sql');
  const whole = stepsOf(db, `SELECT * FROM vector_top_k('i', ?, 10)`, query);
  expect(stepsOf(db, `SELECT * FROM vector_top_k('i', ?, 10, 't7')`, query)).toBeLessThan(
    whole / 2,
  );
});

test('arguments may come from a join, a view or a trigger', () => {
  const db = indexed(50, 8, vectorSource('normal', 8));
  db.write('CREATE TABLE log (id)');
  db.write(`CREATE VIEW pairs AS SELECT t.id a, v.id b FROM vector_top_k('MAIN.I', t.e, 1) v, t`);
  db.write(`CREATE TRIGGER near BEFORE INSERT ON t BEGIN
    INSERT INTO log SELECT * FROM vector_top_k('i', new.e, 1); END`);
  expect(db.read('SELECT count(*), sum(a = b) FROM pairs')).toEqual([[50, 50]]);
  db.write('INSERT INTO t (e) SELECT e FROM t WHERE id = 17');
  expect(db.read('SELECT id FROM log')).toEqual([[17]]);
  db.write(`DELETE FROM t WHERE id IN vector_top_k('i', (SELECT e FROM t WHERE id = 17), 2)`);
  expect(db.read('SELECT count(*) FROM t WHERE id IN (17, 51)')).toEqual([[0]]);
});

test('a transaction sees its own rows, an open read keeps its snapshot, and a rollback undoes all', () => {
  const next = vectorSource('normal', 16);
  const db = indexed(600, 16, next);
  const query = blobOf(next());
  const before = db.read(TOP, query, 5);
  const hash = db.store.hash();
  db.writer.exec('BEGIN');
  db.write('INSERT INTO t VALUES (9999, ?)', query);
  expect(db.write(TOP, query, 1)).toEqual([[9999, 0]]);
  expect(db.read(TOP, query, 5)).toEqual(before);
  db.writer.exec('ROLLBACK');
  expect([db.write(TOP, query, 5), db.store.hash()]).toEqual([before, hash]);

  const twice = db.reader.prepare(
    `SELECT v.id FROM json_each('[1, 1]') j CROSS JOIN vector_top_k('i', ?, j.value) v`,
  )!;
  twice.bind(1, query);
  twice.step();
  db.write('DELETE FROM t');
  twice.step();
  expect(twice.row()).toEqual([before[0]![0]]);
  twice.reset();
  expect(db.read(TOP, query, 5)).toEqual([]);
});

test('the index follows updates, renames, VACUUM and REINDEX', () => {
  const next = vectorSource('normal', 16);
  const db = indexed(200, 16, next);
  db.fill('UPDATE t SET e = ?2 WHERE id = ?1 * 3', 60, next);
  db.write('DELETE FROM t WHERE id % 5 = 0');
  const query = blobOf(next());
  const exact = db.read(EXACT, query, 10);
  db.write('ALTER TABLE t RENAME COLUMN e TO "the ""vector"""');
  db.write('ALTER TABLE t RENAME TO "a (table)"');
  for (const sql of ['VACUUM', 'REINDEX']) db.writer.privileged(() => db.write(sql));
  expect(db.read(TOP, query, 10)).toEqual(exact);
  expect(db.read('PRAGMA integrity_check')).toEqual([['ok']]);
});

test('the stored statement names the column type, and can be run again for another type', () => {
  const given = `CREATE INDEX i ON t (libsql_vector_idx(e, 'metric=l2')) WHERE e NOTNULL`;
  const db = database('CREATE TABLE t (e FLOAT32(3))', `/* first */ ${given};`);
  const stored = (): string =>
    db.read(`SELECT sql FROM sqlite_schema WHERE name = 'i'`)[0]![0] as string;
  const first = stored();
  expect(first).toBe(given.replace(`l2'`, `l2', 'column=F32_BLOB(3)'`));
  expect(withoutColumnOption(first)).toBe(given);
  expect(parseVectorIndex(first)).toMatchObject({
    table: 't',
    column: 'e',
    options: ['metric=l2'],
  });
  for (const sql of ['DROP TABLE t', 'CREATE TABLE t (e F16_BLOB(4))', first]) db.write(sql);
  expect(stored()).toBe(first.replace('F32_BLOB(3)', 'F16_BLOB(4)'));
});

test('bad input fails the statement and changes nothing', () => {
  const db = indexed(3, 2, vectorSource('normal', 2));
  db.write('CREATE INDEX plain ON t (e)');
  const hash = db.store.hash();
  const cases: [string, ...SqlValue[]][] = [
    ...[[1], [1, 2, 3], [1, Number.NaN], [Infinity, 1], []].flatMap((bad): [string, SqlValue][] => [
      ['INSERT INTO t (e) VALUES (?)', blobOf(bad)],
      ['UPDATE t SET e = ?', blobOf(bad)],
      [`SELECT * FROM vector_top_k('i', ?, 1)`, blobOf(bad)],
      ['SELECT vector_distance_cos(e, ?) FROM t', blobOf(bad)],
      ['SELECT vector_distance_l2(?, e) FROM t', blobOf(bad)],
    ]),
    ...['[1 2]', '[1e39]', '[NaN]', '[0x10]', '[Infinity]'].map((text): [string, string] => [
      'SELECT vector(?)',
      text,
    ]),
    [`SELECT vector16('[65520]')`],
    [`SELECT vector8('[-3e38, 3e38]')`],
    ['SELECT vector_extract(?)', blobOf([Number.NaN])],
    ['SELECT libsql_vector_idx()'],
    [`SELECT * FROM vector_top_k('plain', '[1,2]', 1)`],
    [`SELECT * FROM vector_top_k('i', '[1,2]')`],
    [`SELECT * FROM vector_top_k('i', '[1,2]', 1) WHERE idx = 'plain'`],
    ['CREATE UNIQUE INDEX u ON t (libsql_vector_idx(e))'],
    ['CREATE INDEX u ON t (libsql_vector_idx(e), id)'],
    ['CREATE INDEX u ON t (libsql_vector_idx(e) || (1))'],
    [`CREATE INDEX u ON t (libsql_vector_idx(e, 'constructor=x'))`],
  ];
  for (const [sql, ...params] of cases) {
    expect(
      failure(() => db.write(sql, ...params)),
      sql,
    ).toMatchObject({ kind: 'sql', code: 1 });
  }
  expect(db.store.hash()).toBe(hash);
  // Mastra reads the two numbers.
  expect(failure(() => db.write(`UPDATE t SET e = '[1]'`)).message).toMatch(
    /dimensions are different: 1 != 2/,
  );
});

test('searches, codes and distances count towards steps and deadlines', () => {
  const next = vectorSource('normal', 1024);
  const db = indexed(1000, 1024, next);
  const query = blobOf(next());
  const searches = `SELECT count(*) FROM t CROSS JOIN vector_top_k('i', e, 1)`;
  const steps = stepsOf(db, TOP, query, 10);
  db.writer.clearStatements();
  expect(stepsOf(db, TOP, query, 10)).toBe(steps);
  for (const sql of [
    searches,
    'SELECT sum(vector_distance_cos(e, e)) FROM t',
    'SELECT count(vector_extract(e)) FROM t',
    'SELECT count(vector16(e)) FROM t',
    'CREATE INDEX j ON t (libsql_vector_idx(e))',
  ]) {
    const run = (): unknown =>
      command(db.writer, () => all(db.writer, sql), { steps: 40, memoryBytes: 2 ** 28 });
    expect(failure(run).kind, sql).toBe('steps');
  }
  db.host.tickMs = 1;
  db.reader.setDeadline(20);
  expect(failure(() => db.read(searches)).kind).toBe('timeout');
  db.reader.setDeadline(Infinity);
  expect(db.read(TOP, query, 10)).toEqual(db.write(TOP, query, 10));
});

test('a search fails cleanly at any memory limit', () => {
  const db = indexed(300, 8, vectorSource('normal', 8));
  const args = ['[1,2,3,4,5,6,7,8]', 3];
  const expected = db.write(TOP, ...args);
  const outcomes = new Set<string>();
  for (let memoryBytes = 0; memoryBytes < 60_000; memoryBytes += 104) {
    try {
      const rows = command(db.writer, () => all(db.writer, TOP, args), { steps: 1e6, memoryBytes });
      outcomes.add(String(rows));
    } catch (error) {
      outcomes.add((error as { kind: string }).kind);
    }
  }
  expect([...outcomes]).toEqual(['memory', String(expected)]);
});

test('sql.js has the functions and the index, but not vector_top_k', () => {
  const [sqljs, sqlite] = [loadSqljsEngine(), loadSqliteEngine()].map((engine) => {
    const db = new VectorDatabase(engine);
    db.write('CREATE TABLE t (id INTEGER PRIMARY KEY, e F32_BLOB(16))');
    db.write('CREATE INDEX i ON t (libsql_vector_idx(e))');
    db.fill('INSERT INTO t VALUES (?, ?)', 20, vectorSource('normal', 16));
    return db;
  }) as [VectorDatabase, VectorDatabase];
  const sql = `SELECT libsql_vector_idx(e), vector_extract(e), vector_distance_cos(e, ?1),
    vector_distance_l2(e, vector(?1)) FROM t ORDER BY id`;
  const query = `[${Array.from({ length: 16 }, (_, i) => i)}]`;
  expect(sqljs.read(sql, query)).toEqual(sqlite.read(sql, query));
  expect(failure(() => sqljs.write(`UPDATE t SET e = '[1]'`)).kind).toBe('sql');
  expect(failure(() => sqljs.read(TOP, query, 1)).kind).toBe('sql');
});

test('without extensions, as below feature level 3, nothing of this exists', () => {
  const { store, host } = database('CREATE TABLE t (e F32_BLOB(2))', 'CREATE INDEX i ON t (e)');
  const writer = loadSqliteEngine().openWriter(store, host, limits({ hasExtensions: false }));
  writer.featureLevel = 2;
  const message = (sql: string): string => failure(() => all(writer, sql)).message;
  expect(message(`SELECT vector32('[1]')`)).toBe('no such function: vector32');
  expect(message(`SELECT * FROM vector_top_k('i', 1, 1)`)).toBe('no such table: vector_top_k');
  expect(message('CREATE INDEX j ON t (libsql_vector_idx(e))')).toBe(
    'no such function: libsql_vector_idx',
  );
  expect(all(writer, 'CREATE INDEX IF NOT EXISTS i ON t (libsql_vector_idx(1, 2))')).toEqual([]);
});

test("zero vectors and a query's own `distance` behave as the reference says", () => {
  const db = database(
    'CREATE TABLE t (id INTEGER PRIMARY KEY, distance, e F32_BLOB(2))',
    'CREATE INDEX i ON t (libsql_vector_idx(e))',
    `INSERT INTO t VALUES (1, 0, vector('[0, 0]')), (2, 5, vector('[1, 0]')), (3, 42, vector('[9, 1]'))`,
  );
  const top = `vector_top_k('i', '[1, 0]', 3)`;
  for (const [sql, rows] of [
    [`SELECT id FROM ${top} ORDER BY distance NULLS LAST`, [2, 3, 1]],
    [`SELECT id FROM t ORDER BY vector_distance_cos(e, '[1, 0]') NULLS LAST`, [2, 3, 1]],
    [`SELECT -id AS distance FROM ${top} v WHERE v.distance >= 0 ORDER BY distance`, [-3, -2]],
    [`SELECT v.distance AS distance FROM ${top} v WHERE distance = 0`, [0]],
    [`SELECT * FROM (SELECT -id AS distance FROM ${top}) WHERE distance < -2`, [-3]],
    [`SELECT id FROM ${top} WHERE distance = 0 AND vector_top_k.id > 0`, [2]],
    [`SELECT id FROM t WHERE id IN (SELECT id FROM ${top} WHERE t.distance > 10)`, [3]],
  ] as const)
    expect(db.read(sql).flat(), sql).toEqual(rows);
  expect(() => db.read(`SELECT distance FROM ${top} JOIN t USING (id)`)).toThrow(/ambiguous/);
  const shadowed = `SELECT -id AS distance FROM ${top} WHERE distance >= 0`;
  for (const sql of [
    shadowed,
    `SELECT vector_top_k.id "Distance" FROM ${top} ORDER BY -distance`,
    `SELECT 1 - v.distance AS distance FROM ${top} AS v GROUP BY v.id HAVING [distance] > 0.5`,
    `SELECT id FROM t WHERE id IN (SELECT id FROM ${top} WHERE distance > 10)`,
  ])
    expect(() => db.read(sql), sql).toThrow(/ambiguous.*rename the alias/);
  const writes = [`CREATE VIEW near AS ${shadowed}`, `DELETE FROM t WHERE id IN (${shadowed})`];
  db.writer.featureLevel = 8;
  for (const sql of writes) expect(() => db.write(sql), sql).toThrow(/ambiguous/);
  db.writer.featureLevel = 7;
  for (const sql of writes) db.write(sql);
});
