/**
 * `vector_top_k` reads a table that its statement does not name. Token scopes, live queries, the
 * query cache and transactions must all treat it as a read of that table.
 */
import { describe, expect, test } from 'vitest';
import { all, codeOf, first, inTransaction, secured } from '../../support/access.ts';
import { engineUnderTest } from '../../support/engine.ts';

const search = (index: string): string => `vector_top_k(${index}, '[1, 0]', 1)`;
const [MINE, THEIRS] = [search("'my_idx'"), search("'their_idx'")];

const SCHEMA = `
  CREATE TABLE Mine (id INTEGER PRIMARY KEY, e F32_BLOB(2)); CREATE TABLE theirs (id INTEGER PRIMARY KEY, e F32_BLOB(2));
  CREATE INDEX my_idx ON mine (libsql_vector_idx(e)); CREATE INDEX their_idx ON theirs (libsql_vector_idx(e));
  INSERT INTO mine VALUES (1, vector('[1, 1]')); INSERT INTO theirs VALUES (1, vector('[1, 1]'));
  CREATE TABLE my_log (id); INSERT INTO my_log VALUES (1), (2); CREATE TABLE my_fired (a);
  CREATE VIEW my_search AS SELECT id FROM ${MINE}; CREATE VIEW their_search AS SELECT id FROM ${THEIRS};
  CREATE VIEW nested AS SELECT 1 FROM my_log JOIN 'their_search' USING (id);
  CREATE VIRTUAL TABLE my_text USING fts5 (id, content=their_search, content_rowid=id);
  CREATE TRIGGER fire AFTER INSERT ON my_fired BEGIN INSERT INTO my_log SELECT id FROM ${THEIRS}; END;`;

/** `+` marks an allowed statement, `-` a forbidden one. Most also search `my_idx`, which must not cover the rest. */
const STATEMENTS = `
  + SELECT id FROM ${MINE}
  + SELECT vector_top_k.id FROM ${search("'main.MY_IDX'")} JOIN mine USING (id)
  + SELECT * FROM my_search
  + INSERT INTO my_log SELECT id FROM ${MINE}
  - SELECT id FROM ${THEIRS}
  - SELECT count(*) FROM ${MINE}, ${search("'MAIN.Their_Idx'")}
  - SELECT 1 FROM ${MINE} JOIN ${THEIRS} USING (id)
  - SELECT 1 FROM ${MINE}, main."VECTOR_top_k" /* */ ('their_idx', '[1, 0]', 1)
  - SELECT 1 FROM ${MINE}, 'vector_top_k'('their_idx', '[1, 0]', 1)
  - SELECT 1 FROM ${search("'my_idx' || ''")}
  - SELECT 1 FROM ${search("iif(1, 'their_idx', 'my_idx')")}
  - SELECT 1 FROM (SELECT 'their_idx' AS my_idx), ${search('"my_idx"')}
  - SELECT 1 FROM ${MINE}, their_search
  - SELECT 1 FROM ${MINE}, nested
  - SELECT * FROM ${MINE}, my_text
  - INSERT INTO my_log SELECT id FROM ${THEIRS}
  - INSERT INTO my_fired SELECT id FROM ${MINE}`;

/** Reads whose result changes when a nearer row is inserted into `mine`. */
const READS: [sql: string, params: string[]][] = [
  [`SELECT id FROM ${MINE}`, []],
  [`SELECT id FROM ${search('?')}`, ['my_idx']],
  ['SELECT id FROM my_search', []],
  [`SELECT id FROM my_log JOIN ${MINE} USING (id)`, []],
];
const NEARER = "INSERT INTO mine VALUES (2, vector('[1, 0]'))";
const UNRELATED = "INSERT INTO theirs (e) VALUES (vector('[1, 0]'))";

describe.skipIf(!engineUnderTest().capabilities.fts5)('vector_top_k', () => {
  test("needs the right to read the index's table, however the statement is sent", async () => {
    const { cluster, holder } = await secured('vector rights', SCHEMA);
    const db = await holder('app', { rights: ['write'], tables: ['mine', 'my_*'] });
    for (const line of STATEMENTS.trim().split(/\n\s*/)) {
      const sql = line.slice(2);
      const ways: Promise<unknown>[] = [db.execute(sql), inTransaction(db, sql)];
      if (sql.startsWith('SELECT')) {
        ways.push(db.query(sql), db.query(sql, [], { cache: true }));
        ways.push(all(db.stream(sql)), first(db.live(sql)));
      }
      const wanted = line.startsWith('+') ? 'OK' : 'FORBIDDEN';
      expect.soft(await Promise.all(ways.map(codeOf)), sql).toEqual(ways.map(() => wanted));
    }
    cluster.converge();
  });

  test('cannot be redirected through the column that holds its first argument', async () => {
    const { admin, holder } = await secured('vector arguments', SCHEMA);
    const db = await holder('app', { rights: ['read'], tables: ['mine'] });
    const [index, query, k] = await admin.queryColumn<string>(
      "SELECT name FROM pragma_table_xinfo('vector_top_k') WHERE hidden",
    );
    // The error for a wrong dimension would show that the other index was searched.
    await admin.batch(`DROP INDEX their_idx; ALTER TABLE theirs ADD wide F32_BLOB(77);
      CREATE INDEX their_idx ON theirs (libsql_vector_idx(wide))`);
    const named = `${index} = 'their_idx'`;
    const whole = (count: number) => `${named} AND ${query} = '[1, 0]' AND ${k} = ${count}`;
    for (const from of [
      `${MINE} WHERE ${named}`,
      `${MINE} WHERE ${index} IN ('their_idx', 'x')`,
      `${MINE} WHERE ${whole(1)} OR ${whole(2)}`,
      `mine LEFT JOIN ${MINE} ON ${whole(1)}`,
      `${MINE} RIGHT JOIN mine ON ${whole(1)}`,
      `${MINE} JOIN (SELECT 'their_idx' AS ${index}) USING (${index})`,
      `vector_top_k WHERE ${whole(1)}`,
    ]) {
      const search = `SELECT 1 FROM ${from}`;
      expect(JSON.stringify(await db.query(search).catch(String)), from).not.toMatch(/77/);
    }
    // The other index would indeed show itself.
    await expect(admin.query(`SELECT 1 FROM ${THEIRS}`)).rejects.toThrow('77');
  });

  test('with a parameter as the index, needs every table that has a vector index', async () => {
    const { holder } = await secured('vector parameter', SCHEMA);
    const sql = `SELECT id FROM ${search('?')}`;
    const narrow = await holder('narrow', { rights: ['read'], tables: ['mine'] });
    const wide = await holder('wide', { rights: ['read'], tables: ['mine', 'theirs'] });
    expect(await codeOf(narrow.query(sql, ['their_idx']))).toBe('FORBIDDEN');
    expect(await wide.query(sql, ['their_idx'])).toEqual([{ id: 1 }]);
  });

  test('is checked again when its index moves to another table', async () => {
    const { admin, holder } = await secured('vector schema', SCHEMA);
    const db = await holder('app', { rights: ['write'], tables: ['mine'] });
    const sql = `SELECT id FROM ${MINE}`;
    const ways = () => Promise.all([db.query(sql), db.execute(sql)].map(codeOf));
    expect(await ways()).toEqual(['OK', 'OK']);
    await admin.batch('DROP INDEX my_idx; CREATE INDEX my_idx ON theirs (libsql_vector_idx(e))');
    expect(await ways()).toEqual(['FORBIDDEN', 'FORBIDDEN']);
  });

  test.each(READS)('updates live and cached results of %s', async (sql, params) => {
    const { admin: db } = await secured('vector live', SCHEMA);
    const cached = () => db.query(sql, params, { cache: true });
    const live = db.live(sql, params)[Symbol.asyncIterator]();
    expect([await cached(), [...(await live.next()).value]]).toEqual(Array(2).fill([{ id: 1 }]));
    // A result that depended on every write would be invalid after this one.
    await db.execute(params.length > 0 ? 'DELETE FROM my_fired' : UNRELATED);
    await cached();
    expect((await db.queryCache.stats()).hits).toBe(1);
    await db.execute(NEARER);
    expect([await cached(), [...(await live.next()).value]]).toEqual(Array(2).fill([{ id: 2 }]));
    await live.return?.();
  });

  test.each(READS)('makes transactions conflict after %s', async (sql, params) => {
    const { admin: db } = await secured('vector conflicts', SCHEMA);
    const concurrent = await db.begin({ mode: 'concurrent' });
    await concurrent.query(sql, params);
    await concurrent.execute('INSERT INTO my_log VALUES (8)');
    const seen: unknown[] = [];
    await db.transaction(async (tx) => {
      seen.push(...(await tx.query(sql, params)));
      if (seen.length === 1) await db.execute(NEARER);
      else if (params.length === 0) await db.execute(UNRELATED);
      tx.execute('INSERT INTO my_log VALUES (9)');
    });
    expect(seen).toEqual([{ id: 1 }, { id: 2 }]);
    expect(await codeOf(concurrent.commit())).toBe('CONFLICT');
  });

  test('makes a guard on its view fail', async () => {
    const { admin: db } = await secured('vector guard', SCHEMA);
    const { index } = await db.execute(UNRELATED);
    const guarded = () =>
      db.txn([{ sql: 'SELECT 1' }], { guard: { index, tables: ['my_search'] } });
    await db.execute(UNRELATED);
    expect(await codeOf(guarded())).toBe('OK');
    await db.execute(NEARER);
    expect(await codeOf(guarded())).toBe('CONFLICT');
  });
});
