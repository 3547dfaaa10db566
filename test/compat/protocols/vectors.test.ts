/** Vector SQL gives the same bytes, text, distances, rows and failures as libSQL itself. */
import Database from 'libsql';
import { expect, test } from 'vitest';
import { SqlError, type SqlValue } from '../../../wasm/engine.ts';
import { loadSqliteEngine } from '../../../wasm/load/node.ts';
import { generator } from '../../support/conformance/engine-support.ts';
import { EXACT_GRAPH, VectorDatabase, vectorSource } from '../../support/vectors.ts';

const CONVERSIONS = [
  'vector',
  'vector32',
  'vector64',
  'vector16',
  'vectorb16',
  'vector8',
  'vector1bit',
];
const FAILS = 'fails';

type Outcome = SqlValue[][] | typeof FAILS;

/** Returns a function that runs a statement on Quorlite's engine and on libSQL. */
function pair(): (sql: string) => [ours: Outcome, theirs: Outcome] {
  const ours = new VectorDatabase(loadSqliteEngine());
  const theirs = new Database(':memory:');
  function onOurs(sql: string): Outcome {
    try {
      return ours.write(sql);
    } catch (error) {
      if (error instanceof SqlError && error.kind === 'sql') return FAILS;
      throw error;
    }
  }
  function onTheirs(sql: string): Outcome {
    try {
      if (sql.startsWith('SELECT')) return theirs.prepare(sql).raw().all() as SqlValue[][];
      theirs.exec(sql);
      return [];
    } catch {
      return FAILS;
    }
  }
  return (sql) => [onOurs(sql), onTheirs(sql)];
}

function expectSame(statements: readonly string[]): void {
  const run = pair();
  for (const sql of statements) {
    const [ours, theirs] = run(sql);
    expect.soft(ours, sql.slice(0, 300)).toEqual(theirs);
  }
}

function textOf(values: Float32Array): string {
  return `'[${values.join(',')}]'`;
}

/** libSQL leaves the padding of a float8 blob uninitialized. */
function hexOf(conversion: string, value: string, dimensions: number): string {
  const hex = `hex(${conversion}(${value}))`;
  if (conversion !== 'vector8') return hex;
  return `substr(${hex}, 1, ${2 * dimensions}), substr(${hex}, ${8 * Math.ceil(dimensions / 4) + 1})`;
}

test('every conversion between types gives the same bytes and text', () => {
  const random = generator(7);
  const number = (): string => `${random(2) ? '-' : ''}${random(1e9)}e${random(14) - 19}`;
  const lists = [1, 2, 3, 7, 8, 9, 16, 17, 33, 384].map((length) => Array.from({ length }, number));
  lists.push(['0', '-0', '1', '0.5', '65000', '6e-8', '2.98e-8', '3e-8', '0.00006103', '1e-40']);
  lists.push(['1.00048828125', '1.00146484375', '2047.9', '0.0001', '0.00001'], ['5', '5'], []);
  expectSame(
    lists.flatMap((list) =>
      CONVERSIONS.flatMap((from) =>
        CONVERSIONS.map((to) => {
          const value = `${from}('[${list}]')`;
          return `SELECT ${hexOf(to, value, list.length)}, vector_extract(${to}(${value}))`;
        }),
      ),
    ),
  );
});

test('text is parsed and printed alike, and the same malformed values fail', () => {
  const texts = `[]|[ ]| [ 1 , 2 ] |[+1,.5,5.,1E3,1e-3]|[123456,1234567,999999.5,100000,1e21,1e-5]|[3.4e38]
    ||1|[|]|[1|1]|[1,]|[,1]|[1,,2]|[a]|[1]x|[[1]]|[1e]|[.]|[-]|["1"]|[nan]|[inf]|[null]|{1}|[1;2]`;
  const blobs =
    '|00|01|02|03|04|07|0000|000001|0000803f01|0000803f|0000803f0000|003c05|803f06|010f03|0000803f02|000004';
  const values = [
    ...texts.split('|').map((text) => `'${text}'`),
    ...blobs.split('|').map((hex) => `x'${hex}'`),
    ...['NULL', '1', '1.5', 'zeroblob(8)', 'zeroblob(262144)', 'zeroblob(262148)'],
  ];
  expectSame([
    ...values.map((value) => `SELECT hex(vector(${value})), vector_extract(${value})`),
    `SELECT vector_extract(vector64('[1e300, -1.5e-300, 0.1]'))`,
  ]);
});

test.each(CONVERSIONS)('distances of %s are within 1e-5', (conversion) => {
  const run = pair();
  for (const set of ['normal', 'positive', 'clusters', 'sparse'] as const) {
    for (const dimensions of [2, 15, 16, 17, 384, 1536]) {
      const next = vectorSource(set, dimensions);
      const operands = [next(), next()].map((values) => `${conversion}(${textOf(values)})`);
      for (const metric of conversion === 'vector1bit' ? ['cos'] : ['cos', 'l2']) {
        const outcomes = run(`SELECT vector_distance_${metric}(${operands})`);
        const [ours, theirs] = outcomes.map((rows) => rows[0]![0]) as [number, number];
        expect(Math.abs(ours - theirs)).toBeLessThan(1e-5 * Math.max(1, theirs));
      }
    }
  }
});

test('distances agree on zero vectors and on operands that do not match', () => {
  const operands = [
    `'[0,0]', '[3,4]'`,
    `'[3,4]', vector('[3,4]')`,
    `'[]', '[]'`,
    `'[1]', '[1,2]'`,
    `'[1]', vector64('[1]')`,
    `'[1]', NULL`,
    `vector1bit('[1,-1]'), vector1bit('[1,1]')`,
  ];
  expectSame(
    operands.flatMap((both) => ['cos', 'l2'].map((to) => `SELECT vector_distance_${to}(${both})`)),
  );
});

test('the same indexes are accepted', () => {
  const options = `metric=l2 METRIC=Cosine metric=cos metric=dot type=diskann type=hnsw alpha=1.2 alpha=x
    search_l=80 search_l=0 insert_l=-1 max_neighbors=20 compress_neighbors=float8 compress_neighbors=x metric x=1`;
  const terms = [
    ...options.split(/\s+/).map((option) => `libsql_vector_idx(e, '${option}')`),
    ...['e', '"e"', 'plain', 'zero', 'huge', 'e, 1', 'e || e'].map(
      (args) => `libsql_vector_idx(${args})`,
    ),
    'LIBSQL_VECTOR_IDX(spaced)',
    'libsql_vector_idx(e) COLLATE NOCASE',
  ];
  expectSame([
    `CREATE TABLE t (e F32_BLOB(3), plain BLOB, zero F32_BLOB(0), huge FLOAT32(65537),
      spaced float64 ( 3 ))`,
    'CREATE TABLE two (a, b, e F32_BLOB(3), PRIMARY KEY (a, b)) WITHOUT ROWID',
    'CREATE INDEX two_e ON two (libsql_vector_idx(e))',
    ...terms.map((term, i) => `CREATE INDEX i${i} ON t (${term})`),
  ]);
});

test.each([
  ['id INTEGER PRIMARY KEY', '', 'n * 10'],
  ['id TEXT PRIMARY KEY', '', `'key' || n`],
  ['id TEXT PRIMARY KEY', 'WITHOUT ROWID', `'key' || n`],
  ['id INT PRIMARY KEY', 'WITHOUT ROWID', 'n * 10'],
])('vector_top_k returns the same rows for %s %s', (key, suffix, id) => {
  const next = vectorSource('normal', 4);
  const rows = Array.from({ length: 30 }, (_, n) => `SELECT ${n} n, vector(${textOf(next())}) e`);
  const query = textOf(next());
  expectSame([
    `CREATE TABLE t (${key}, n, e F32_BLOB(4)) ${suffix}`,
    `CREATE INDEX i ON t (libsql_vector_idx(e${EXACT_GRAPH}))`,
    `CREATE INDEX odd ON t (libsql_vector_idx(e, 'metric=l2'${EXACT_GRAPH})) WHERE n % 2 = 1`,
    `INSERT INTO t SELECT ${id}, n, iif(n = 3, NULL, e) FROM (${rows.join(' UNION ALL ')})`,
    `INSERT INTO t VALUES (998, 0, vector('[1,2,3]'))`,
    `INSERT INTO t VALUES (999, 0, vector64('[1,2,3,4]'))`,
    `SELECT rowid, * FROM vector_top_k('i', ${query}, 5)`,
    `SELECT id FROM vector_top_k('main.odd', vector(${query}), 100)`,
    // libSQL corrupts its heap if k is 0.
    ...['2.0', '2.5', '-1', `'2'`, 'NULL'].map(
      (k) => `SELECT * FROM vector_top_k('i', ${query}, ${k})`,
    ),
    `SELECT * FROM vector_top_k('i', '[1,2]', 1)`,
    `SELECT * FROM vector_top_k('none', ${query}, 1)`,
    `SELECT * FROM vector_top_k(1, ${query}, 1)`,
    `SELECT * FROM vector_top_k('i', NULL, 1)`,
  ]);
});
