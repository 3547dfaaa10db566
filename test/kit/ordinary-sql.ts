/** What apps do with a database on most days. Who looks for what is rare looks at what this leaves out: full-text search, R-Trees. */
import type { Client } from '../../src/client/contract.ts';
import { sql } from '../../src/client/sql.ts';

const MIGRATIONS = [
  {
    id: 1,
    name: 'notes',
    sql: `CREATE TABLE notes (
        id INTEGER PRIMARY KEY AUTOINCREMENT, text TEXT NOT NULL DEFAULT '', done INTEGER CHECK (done IN (0, 1)),
        at TEXT DEFAULT CURRENT_TIMESTAMP, weight REAL, data BLOB, short TEXT AS (substr(text, 1, 3)) STORED
      ) STRICT;
      CREATE TABLE tags (note INTEGER REFERENCES notes ON DELETE CASCADE, name TEXT COLLATE NOCASE, PRIMARY KEY (note, name)) WITHOUT ROWID;
      CREATE INDEX notes_by_text ON notes (text, at);
      CREATE UNIQUE INDEX done_once ON notes (lower(text)) WHERE done = 1;
      CREATE VIEW open_notes AS SELECT * FROM notes WHERE NOT done;
      CREATE TABLE log (id INTEGER PRIMARY KEY, what);
      CREATE TRIGGER noted AFTER UPDATE OF text ON notes BEGIN INSERT INTO log (what) VALUES (old.text || new.text); END;`,
  },
  {
    id: 2,
    name: 'changes',
    sql: `ALTER TABLE notes ADD COLUMN owner TEXT; ALTER TABLE log RENAME TO history;
      ALTER TABLE history RENAME COLUMN what TO said; ALTER TABLE notes DROP COLUMN owner; DROP INDEX notes_by_text;`,
  },
];

const WRITES = [
  "INSERT INTO notes (text, done, weight) VALUES ('one', 0, 1.5), ('two', 1, 2), ('three', 0, 1e10) RETURNING id, short",
  "INSERT INTO tags VALUES (1, 'red'), (2, 'Blue') ON CONFLICT DO NOTHING",
  "INSERT INTO notes (id, text) VALUES (1, 'uno') ON CONFLICT (id) DO UPDATE SET text = excluded.text || '!'",
  'UPDATE notes SET done = 1 - done, weight = weight / 2 WHERE id IN (SELECT note FROM tags)',
  "UPDATE notes SET text = t.name FROM tags t WHERE t.note = notes.id AND t.name = 'red'",
  "INSERT INTO notes (text, data) SELECT text || '-', randomblob(20) FROM notes",
  "REPLACE INTO history (id, said) VALUES (1, hex(x'00ff'))",
  'DELETE FROM notes WHERE id = 2',
  `INSERT INTO history (said) WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 3000)
    SELECT printf('%05d %s', i, 'a row long enough to make some pages of them') FROM n`,
  'DELETE FROM history WHERE id % 3 = 0',
  'CREATE INDEX history_said ON history (said DESC)',
  'DELETE FROM history',
  'CREATE TABLE copy AS SELECT * FROM notes',
  'DROP TABLE copy',
];

const READS = [
  'SELECT * FROM notes ORDER BY text DESC, id LIMIT 2 OFFSET 1',
  'SELECT done, count(*), sum(weight), avg(weight), total(id), min(id), max(text), group_concat(text) FROM notes GROUP BY done HAVING count(*) > 0',
  "SELECT n.*, t.name FROM notes n LEFT JOIN tags t ON t.note = n.id WHERE n.text LIKE 'a%' OR n.text GLOB '*e*' OR n.id BETWEEN 1 AND 9",
  'SELECT * FROM open_notes o WHERE EXISTS (SELECT 1 FROM tags WHERE note = o.id) OR id NOT IN (SELECT note FROM tags)',
  'SELECT done FROM notes UNION SELECT 3 EXCEPT SELECT 4 ORDER BY 1',
  'SELECT id FROM notes UNION ALL SELECT note FROM tags INTERSECT SELECT 1',
  'SELECT DISTINCT done, count(DISTINCT text) FROM notes GROUP BY 1',
  "SELECT upper(text), lower(text), length(text), trim(text), replace(text, 'o', '0'), instr(text, 'n'), text || '?' FROM notes",
  "SELECT abs(-1), round(1.25, 1), 7 % 3, 1 << 4, 5 & 4 | 1, ~1, 3.0 / 2, 10 / 4, -id, CAST('12' AS INTEGER), CAST(1.5 AS TEXT), typeof(data) FROM notes",
  "SELECT coalesce(NULL, 1), ifnull(NULL, 2), nullif(1, 1), iif(1, 2, 3), CASE done WHEN 1 THEN 'y' ELSE 'n' END, 1 IS NOT NULL, quote('a'), unicode('a'), char(97) FROM notes",
  "SELECT date('now'), time('now'), datetime('now', '-1 day', 'start of month'), strftime('%Y-%m-%d %H:%M', at), unixepoch(), julianday('now') FROM notes",
  `SELECT json_object('a', 1, 'b', json_array(1, 'x')), json_extract('{"a":[1,{"b":2}]}', '$.a[1].b'), '{"a":"x"}' ->> 'a', '[1]' -> 0, json_set('{}', '$.a', 2), json_valid('['), json_group_array(id) FROM notes`,
  `SELECT key, value FROM json_each('{"a":1,"b":[2]}')`,
  'SELECT id, row_number() OVER (PARTITION BY done ORDER BY id), rank() OVER (ORDER BY text), sum(weight) OVER (ORDER BY id ROWS 1 PRECEDING), lag(id) OVER (ORDER BY id) FROM notes',
  'WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 5) SELECT * FROM n',
  'SELECT max(said) FROM history',
  "SELECT name, sql FROM sqlite_schema WHERE type = 'table'",
  'PRAGMA table_info(notes)',
  'PRAGMA foreign_key_list(tags)',
];

const WRONG = [
  'SELEC 1',
  'SELECT nothing FROM notes',
  'SELECT * FROM nowhere',
  'INSERT INTO notes (id) VALUES (1)',
  'INSERT INTO notes (text) VALUES (NULL)',
  'INSERT INTO notes (done) VALUES (2)',
  "INSERT INTO notes (weight) VALUES ('heavy')",
  'INSERT INTO tags VALUES (99, 1)',
  "ATTACH 'x' AS y",
];

/** Does all of it. Rejects when something fails that should not. */
export async function runOrdinarySql(db: Client): Promise<void> {
  await db.migrate(MIGRATIONS);
  for (const write of WRITES) await db.execute(write);
  await runOrdinaryReads(db);
  const values = [null, 1, -1.5, 2n ** 62n, 'zwölf', new Uint8Array([0, 255])];
  for (const value of values) await db.queryOne('SELECT ? AS v', [value]);
  await db.queryOne('SELECT :a AS a, :b AS b', { a: 1, b: 'two' });
  await db.txn([
    { sql: 'INSERT INTO notes (text) VALUES (?)', many: [['x'], ['y']] },
    { sql: "DELETE FROM notes WHERE text IN ('x', 'y')" },
  ]);
  await db.transaction(async (tx) => {
    const { n } = (await tx.queryOne<{ n: number }>('SELECT count(*) AS n FROM notes'))!;
    tx.execute('INSERT INTO notes (weight) VALUES (?)', [n]);
  });
  await db.execute(sql`UPDATE notes SET text = ${'"quoted"'} WHERE id = ${1}`);
  for (const statement of WRONG) {
    const error = await db.execute(statement).then(
      () => null,
      (reason: { code: string }) => reason,
    );
    if (!/^SQL_/.test(error?.code ?? '')) throw new Error(`${statement} gave ${error}`);
  }
}

/** Only the reads. */
export async function runOrdinaryReads(db: Client): Promise<void> {
  for (const read of READS) await db.query(read);
  for await (const _ of db.stream('SELECT * FROM notes')) {
    // The rows are of no interest.
  }
  // On a busy machine any read may be interrupted, to go on in slices; this one always is.
  const endless =
    'WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c) SELECT count(*) FROM c';
  await db.query(endless, [], { timeoutMs: 500 }).catch((error) => {
    if (!/TIMEOUT$/.test(error.code)) throw error;
  });
}
