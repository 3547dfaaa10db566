/** Compares D1's dialect with workerd's own binding, in statements, scripts, migrations and imports. */
import { existsSync } from 'node:fs';
import type { D1Database } from '@cloudflare/workers-types/index.ts';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { d1, migrate } from '../../../src/exports/d1.ts';
import { nodeWith } from '../../support/exports.ts';
import { bytes } from '../../support/imports.ts';
import { type Miniflare, startMiniflare } from '../../support/miniflare.ts';
import { MINIFLARE } from '../../support/orm-cluster.ts';

const D1 = { dialect: 'd1' } as const;

/** A statement, a batch, a script, or a statement with parameters. */
type Call = string | string[] | { exec: string } | { sql: string; params: unknown[] };

const SCHEMA = [
  `CREATE TABLE IF NOT EXISTS "t" (id INTEGER PRIMARY KEY AUTOINCREMENT, "v" TEXT DEFAULT "none (yet)",
    k CHECK (k IN ("a", "it's")), g AS (v || "!"))`,
  'CREATE TABLE child (t REFERENCES t ON DELETE CASCADE, note)',
  'CREATE INDEX i ON t ("v", "later") WHERE k = "a"',
  'create view w AS SELECT "v", "é" AS e FROM t WHERE v <> "x"',
  `CREATE TRIGGER r AFTER INSERT ON t WHEN new.v <> "quiet"
    BEGIN INSERT INTO child VALUES (new.id, date("2020-01-01")); END`,
  'INSERT INTO t (v, k) VALUES ("one", "a"), ("t""w\no" || "", "it\'s")',
];
const ROWS = 'SELECT * FROM t JOIN child ON t = id JOIN w USING (v)';
const SEED = Array.from({ length: 3000 }, (_, n) => `("a${n}", "b")`);

const SCENARIOS: { [name: string]: Call[] } = {
  strings: [
    ...SCHEMA,
    SCHEMA[0]!,
    'CREATE INDEX IF NOT EXISTS i ON t ("v") WHERE k = "a"',
    'CREATE TRIGGER IF NOT EXISTS r AFTER INSERT ON t BEGIN SELECT "a"; END',
    'INSERT INTO t DEFAULT VALUES',
    'INSERT INTO t (k) VALUES ("wrong")',
    ROWS,
    '/* é */ SELECT"abc", "", "true", 1 + 1',
    'SELECT id FROM t LEFT JOIN child ON note = "x" ORDER BY "nothing", id',
    'SELECT missing FROM t',
    'CREATE TABLE refused (a DEFAULT (date("now")))',
    'SELECT t."missing" FROM t',
    'UPDATE t SET v = "u" WHERE k = "a" RETURNING "v", "z" LIMIT 1',
    'INSERT INTO t (id) VALUES (1) ON CONFLICT DO UPDATE SET v = "again"',
    'WITH n AS (SELECT "q") INSERT INTO t (v) SELECT * FROM n',
    Array(70).fill('SELECT "a" AS a'),
    'CREATE TABLE copy AS SELECT "v", "c" AS c FROM t',
    'ALTER TABLE copy ADD s DEFAULT "on" CHECK (s IN ("on", "off"))',
    'SELECT *, "n" AS x FROM copy',
    'ALTER TABLE copy ADD n',
    'SELECT *, "n" AS x FROM copy',
    'CREATE VIEW early AS SELECT "e" AS e FROM late',
    'CREATE TRIGGER soon DELETE ON copy BEGIN INSERT INTO late VALUES ("s"); END',
    'CREATE TABLE late (a)',
    'INSERT INTO late SELECT "x" UNION SELECT e FROM w',
    'DELETE FROM copy',
    'SELECT * FROM early',
    'DROP VIEW early',
    'ALTER TABLE copy RENAME TO copied',
    'DROP INDEX i',
    'ALTER TABLE copied RENAME c TO d',
    'ALTER TABLE copied DROP d',
    'DELETE FROM t WHERE v = "again"',
    { exec: 'UPDATE t SET v = "é"\nUPDATE t SET k = "a"' },
    { exec: 'UPDATE t SET v = v || "é";\nUPDATE t SET v = v || "ö";' },
    ROWS,
  ],
  seeds: [
    'CREATE TABLE s (a, b)',
    `INSERT INTO s VALUES ${SEED}`,
    `INSERT INTO s VALUES ${SEED.slice(0, 1000).map((row) => `(nullif${row}, date("2020-01-01"))`)}`,
    { exec: SEED.map((row) => `INSERT INTO s VALUES (nullif${row}, 1);`).join('\n') },
    'SELECT count(*), max(a) FROM s',
  ],
  pragmas: [
    ...SCHEMA,
    'PRAGMA optimize',
    { exec: 'PRAGMA optimize' },
    ['CREATE INDEX j ON t (k)', 'PRAGMA optimize'],
    'PRAGMA foreign_keys = OFF',
    'PRAGMA foreign_keys',
    'INSERT INTO child VALUES (9, 1)',
    ['PRAGMA foreign_keys = OFF', 'DELETE FROM t WHERE id = 1', 'PRAGMA foreign_keys = ON'],
    { exec: 'PRAGMA foreign_keys=OFF;' },
    'PRAGMA defer_foreign_keys = true',
    'INSERT INTO child VALUES (9, 1)',
    [
      'PRAGMA defer_foreign_keys = on',
      'INSERT INTO child VALUES (9, 1)',
      'INSERT INTO t (id) VALUES (9)',
      'PRAGMA defer_foreign_keys = off',
    ],
    ...[
      'table_info("w")',
      'table_xinfo(t)',
      'index_list(t)',
      'foreign_key_list(child)',
      'foreign_key_check',
      'quick_check',
      'page_size',
      'recursive_triggers = off',
      'legacy_alter_table = off',
    ].map((pragma) => `PRAGMA ${pragma}`),
    'SELECT * FROM child',
  ],
  lines: [
    'CREATE TABLE log (m)',
    ...[
      'foreign_keys=ON',
      'main.foreign_keys(0)',
      'defer_foreign_keys = OFF',
      'legacy_alter_table=OFF',
      'optimize',
      'optimize(0x10002)',
    ].flatMap((pragma, n) => [
      { exec: `PRAGMA ${pragma}\nINSERT INTO log VALUES (${n})` },
      { exec: `INSERT INTO log VALUES (${n})\nPRAGMA ${pragma}` },
    ]),
    { exec: 'INSERT INTO log VALUES (7)\nINSERT INTO log VALUES (changes())' },
    'SELECT * FROM log',
  ],
  schemaChanges: [
    ...SCHEMA,
    'CREATE VIRTUAL TABLE f USING fts5(a)',
    ['INSERT INTO f VALUES ("x")', 'SELECT * FROM f("x")', 'CREATE TABLE u (a)'],
    ['INSERT INTO f VALUES ("y")', 'CREATE TABLE v (a)'],
    'ALTER TABLE f RENAME TO g',
    'DROP TABLE g',
    'CREATE VIRTUAL TABLE box USING rtree(id, x, y)',
    'DROP TABLE box',
    'ANALYZE',
    'CREATE TABLE copy AS SELECT * FROM t',
    'DROP TABLE copy',
    'DROP VIEW w',
    'DROP TABLE t',
    'SELECT * FROM child',
  ],
  search: [
    { exec: 'CREATE VIRTUAL TABLE f USING fts5(body, tokenize = "porter")' },
    { exec: 'INSERT INTO f VALUES ("red fox"), ("blue fox"), ("owl")' },
    `CREATE VIEW hits AS SELECT round(bm25(f), 3) AS b, highlight(f, 0, "[", "]") AS h,
      snippet(f, 0, '<', '>', '', 1) AS s FROM f WHERE f MATCH "red"`,
    'SELECT * FROM hits',
    'CREATE TABLE q (word, n)',
    'CREATE TRIGGER c AFTER INSERT ON q BEGIN UPDATE q SET n = (SELECT count(*) FROM f WHERE f MATCH new.word); END',
    'INSERT INTO q VALUES ("fox", 0)',
    'SELECT * FROM q',
    'SELECT bm25(1)',
  ],
  state: [
    ...SCHEMA,
    'SELECT last_insert_rowid()',
    'INSERT INTO child VALUES (last_insert_rowid(), "changes()") RETURNING *',
    { exec: 'UPDATE child SET note = last_insert_rowid()' },
    ['INSERT INTO t DEFAULT VALUES', 'SELECT last_insert_rowid(), changes()'],
    { exec: 'INSERT INTO t DEFAULT VALUES' },
    'SELECT last_insert_rowid()',
    ROWS,
    { sql: 'SELECT $2 AS a, $1 AS b, $2 AS c', params: [1, 2] },
    { sql: 'SELECT ?2 AS a, ? AS b, ?1 AS c, "s" AS d', params: [1, 2, 3] },
  ],
};

/** Its source also runs in workerd. */
async function observe(db: D1Database, calls: Call[]): Promise<unknown[]> {
  async function run(call: Call): Promise<unknown> {
    if (typeof call === 'string') return run([call]);
    if ('exec' in call) return (await db.exec(call.exec)).count;
    if ('sql' in call)
      return db
        .prepare(call.sql)
        .bind(...call.params)
        .raw();
    const results = await db.batch(call.map((sql) => db.prepare(sql)));
    return results.map(({ results, meta }) => [results, meta.changes]);
  }
  const seen = [];
  for (const call of calls) {
    const result = await run(call).catch((error) => error.message.split(':', 2).join(':'));
    seen.push([JSON.stringify(call).slice(0, 80), result]);
  }
  return seen;
}

describe.skipIf(!existsSync(MINIFLARE))('beside local D1', () => {
  let theirs: Miniflare;

  beforeAll(() => {
    const script = `export default { async fetch(request, env) {
      const { name, calls } = await request.json();
      return Response.json(await (${observe})(env[name], calls));
    } }`;
    const d1Databases = [...Object.keys(SCENARIOS), 'exported'];
    theirs = startMiniflare({ script, modules: true, d1Databases });
  });
  afterAll(() => theirs.dispose());

  async function onD1(name: string, calls: Call[]): Promise<unknown[]> {
    const body = JSON.stringify({ name, calls });
    return (await fetch(await theirs.ready, { method: 'POST', body })).json() as Promise<unknown[]>;
  }

  test.each(Object.entries(SCENARIOS))('%s give the same results', async (name, calls) => {
    const { db } = await nodeWith('SELECT 1');
    expect(await observe(d1(db, D1), calls)).toEqual(await onD1(name, calls));
  });

  test('an export works for every client after its import', async () => {
    // `wrangler d1 export --local` writes the lines that this statement returns.
    const dump = { sql: 'PRAGMA miniflare_d1_export(?,?,?);', params: [0, 0] };
    const seen = await onD1('exported', [...SCHEMA, dump]);
    const file = bytes((seen.at(-1) as [string, string[][]])[1].flat().join('\n'));
    const { db } = await nodeWith('SELECT 1');
    await expect(db.import(file)).rejects.toMatchObject({
      hint: expect.stringContaining('dialect'),
    });
    expect((await db.import(file, D1)).notes).toEqual([]);
    const calls = [{ exec: 'INSERT INTO t DEFAULT VALUES' }, ROWS];
    expect(await observe(d1(db), calls)).toEqual(await onD1('exported', calls));
  });
});

test('migrations can have what Wrangler accepts', async () => {
  const { db } = await nodeWith('SELECT 1');
  const files = [
    `\ufeff-- first\r\nPRAGMA foreign_keys=OFF;\r\nBEGIN TRANSACTION;\r\n${SCHEMA.join(';\r\n')};\r\nCOMMIT;\r\n-- end`,
    '',
    '-- nothing',
    'ALTER TABLE t ADD later; PRAGMA optimize; PRAGMA defer_foreign_keys = on',
  ];
  const migrations = files.map((sql, n) => ({ name: `${n}.sql`, sql }));
  await expect(migrate(db, { migrations })).rejects.toThrow("dialect: 'd1'");
  expect((await migrate(db, { migrations, ...D1 })).applied).toHaveLength(4);
  await db.execute('INSERT INTO t DEFAULT VALUES');
  expect(await db.query(ROWS)).toHaveLength(3);
  expect(await db.queryValue('PRAGMA integrity_check')).toBe('ok');
  expect(await db.query("SELECT 1 FROM sqlite_schema WHERE instr(sql, '/*')")).toEqual([]);
});

test('a counter of an earlier call is never a silent 0', async () => {
  const DB = d1((await nodeWith('CREATE TABLE changes (a)')).db, D1);
  const rowid = DB.prepare('SELECT last_insert_rowid()');
  const insert = DB.prepare('INSERT INTO changes (a) VALUES (1)');
  await expect(rowid.raw()).rejects.toThrow('NOT_SUPPORTED');
  await insert.run();
  expect(await rowid.raw()).toEqual([[1]]);
  await expect(DB.prepare('SELECT changes()').raw()).rejects.toThrow('NOT_SUPPORTED');
  await Promise.all([insert.run(), insert.run()]);
  await expect(rowid.raw()).rejects.toThrow('NOT_SUPPORTED');
});

test.each(['last_insert_rowid', 'changes', 'total_changes'])(
  '%s() of an earlier call is never a silent 0 in a trigger, view or default',
  async (name) => {
    const { db } =
      await nodeWith(`CREATE TABLE t (a); CREATE TABLE filled (a, n DEFAULT (${name}()));
      CREATE VIEW counter AS SELECT ${name}() AS n;
      CREATE TRIGGER r BEFORE UPDATE ON t BEGIN INSERT INTO filled VALUES (0, ${name}()); END`);
    const DB = d1(db, D1);
    const refusal = `${name}() would return a value from an earlier call`;
    for (const sql of [
      'SELECT ?, n FROM counter',
      'UPDATE t SET a = ?',
      'INSERT INTO filled (a) VALUES (?)',
    ]) {
      await DB.prepare('REPLACE INTO t (rowid) VALUES (1)').run();
      await expect(DB.prepare(sql).bind(1).run()).rejects.toThrow(refusal);
      // This call gets the rowid of the earlier one, but no other counter.
      const carrying = sql.replace('?', 'last_insert_rowid()');
      for (const run of [() => DB.prepare(carrying).run(), () => DB.exec(carrying)]) {
        await DB.prepare('REPLACE INTO t (rowid) VALUES (1)').run();
        if (name === 'last_insert_rowid') await run();
        else await expect(run()).rejects.toThrow(refusal);
      }
    }
    const stored = await db.queryColumn('SELECT n FROM filled');
    expect(stored).toEqual(name === 'last_insert_rowid' ? [1, 1, 1, 1] : []);
  },
);

test.each([';', '\n'])('the last rowid includes a script with the separator %j', async (end) => {
  const DB = d1((await nodeWith('CREATE TABLE t (a)')).db, D1);
  await DB.prepare('INSERT INTO t VALUES (1)').run();
  await DB.exec(['INSERT INTO t VALUES (2)', 'INSERT INTO t VALUES (3)', 'SELECT 1'].join(end));
  const { results, meta } = await DB.prepare('SELECT last_insert_rowid() AS id').run();
  expect([results, meta.last_row_id]).toEqual([[{ id: 3 }], 3]);
});

test('sessions share the last rowid with their database', async () => {
  const DB = d1((await nodeWith('CREATE TABLE t (a)')).db, D1);
  await DB.prepare('INSERT INTO t VALUES (1)').run();
  await DB.withSession().prepare('INSERT INTO t VALUES (2)').run();
  expect(await DB.prepare('SELECT last_insert_rowid()').raw()).toEqual([[2]]);
});

test('a statement that lacks the semicolon after a skipped PRAGMA is an error', async () => {
  const { db } = await nodeWith('CREATE TABLE t (a)');
  for (const pragma of ['optimize', 'foreign_keys = ON']) {
    const sql = `PRAGMA ${pragma}\nINSERT INTO t VALUES (1);`;
    await expect(d1(db, D1).prepare(sql).run()).rejects.toThrow('D1_ERROR');
    await expect(migrate(db, { migrations: [{ name: '1.sql', sql }], ...D1 })).rejects.toThrow();
  }
});

test('doubleQuotedStrings reaches into triggers', async () => {
  const { db } = await nodeWith(`CREATE TABLE t (a);
    CREATE TRIGGER r AFTER INSERT ON t BEGIN UPDATE t SET a = "x"; END`);
  await d1(db, { doubleQuotedStrings: true }).prepare('INSERT INTO t VALUES (1)').run();
  expect(await db.queryValue('SELECT a FROM t')).toBe('x');
});

test('meta.changes leaves out the full-text writes of concurrent calls', async () => {
  const { db } = await nodeWith('CREATE VIRTUAL TABLE f USING fts5(a); CREATE TABLE t (a UNIQUE)');
  const DB = d1(db, D1);
  const pair = ["INSERT INTO f VALUES ('a')", 'UPDATE t SET a = abs(a)'];
  const results = await Promise.all([...pair, ...pair].map((sql) => DB.prepare(sql).run()));
  expect([results[1]!.meta.changes, results[3]!.meta.changes]).toEqual([0, 0]);
});
