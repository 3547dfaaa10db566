/** The added SQL functions in a cluster: replication, tokens, caches, import and export. */
import { expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import { startNode } from '../../../src/exports/index.ts';
import { all, codeOf, SECRET, secured } from '../../support/access.ts';

const SCHEMA = `
  CREATE TABLE t (id PRIMARY KEY DEFAULT (uuid7()), other DEFAULT (uuid4()), name CHECK (name REGEXP '^\\pL+\\d*$'), hash AS (sha256(name)) STORED);
  CREATE UNIQUE INDEX folded ON t (casefold(name));
  CREATE VIEW series AS SELECT value FROM generate_series(1, 3);
  INSERT INTO t (name) SELECT 'Ä' || value FROM series;`;

async function embedded(): Promise<Client> {
  const node = await startNode({ storage: 'memory', log: 'silent' });
  onTestFinished(() => node.shutdown());
  return node.client;
}

test('an interactive transaction commits the increasing UUIDs that it returned', async () => {
  const { admin, cluster } = await secured('uuids', SCHEMA);
  const tx = await admin.begin();
  const made: unknown[] = [];
  for (let i = 0; i < 12; i++) {
    await tx.query('SELECT uuid7(), uuid4()');
    made.push(
      ...(await tx.query(`INSERT INTO t (name) VALUES ('a${i}'), ('b${i}') RETURNING id, other`)),
    );
  }
  await tx.commit();
  for (const id of [1, 2, 3]) {
    const db = cluster.connect([id], { token: SECRET, followLeader: false });
    expect(await db.query('SELECT id, other FROM t WHERE rowid > 3 ORDER BY id')).toEqual(made);
  }
});

test('a token that is limited to tables can use them, and reaches no other table', async () => {
  const { holder } = await secured('scopes', `${SCHEMA} CREATE TABLE secret (n)`);
  const db = await holder('app', { rights: ['read', 'write'], tables: ['t'] });
  await db.execute("INSERT INTO t (name) SELECT 'x' || value FROM generate_series(1, 2)");
  expect(await db.queryColumn('SELECT count(*) FROM t, series')).toEqual([15]);
  const beyond = 'SELECT value FROM generate_series(1, (SELECT count(*) FROM secret))';
  expect(await codeOf(db.query(beyond))).toBe('FORBIDDEN');
  expect(await codeOf(db.execute(`INSERT INTO t (name) ${beyond}`))).toBe('FORBIDDEN');
});

test('the query cache stores all results but those with new UUIDs', async () => {
  const db = await embedded();
  await db.batch(`${SCHEMA} CREATE VIEW fresh AS SELECT uuid7() AS id; CREATE TABLE unrelated (n)`);
  for (const sql of ['SELECT uuid4()', 'SELECT id FROM fresh']) {
    const read = () => db.query(sql, [], { cache: true });
    expect(await read()).not.toEqual(await read());
  }
  const sql = "SELECT count(*) AS n FROM t, series WHERE casefold(name) REGEXP 'ä'";
  await db.query(sql, [], { cache: true });
  await db.execute('INSERT INTO unrelated VALUES (1)');
  await db.query(sql, [], { cache: true });
  expect(await db.queryCache.stats()).toMatchObject({ hits: 1, uncacheable: 4 });
  const live = db.live(sql);
  expect((await live.next()).value).toEqual([{ n: 9 }]);
  await db.transaction(async (tx) => {
    await tx.query(sql);
    await tx.execute("INSERT INTO t (name) VALUES ('ä')");
  });
  expect((await live.next()).value).toEqual([{ n: 12 }]);
  await live.return();
});

test.each([{ format: 'sqlite' }, { format: 'sql' }, { format: 'sqlite', tables: ['t'] }] as const)(
  'a schema that uses them survives export and import: %j',
  async (options) => {
    const [source, target] = [await embedded(), await embedded()];
    await source.batch(SCHEMA);
    await target.import(Buffer.concat(await all(source.export(options))));
    expect(await target.query('SELECT * FROM t')).toEqual(await source.query('SELECT * FROM t'));
    expect(await codeOf(target.execute("INSERT INTO t (name) VALUES ('ä1')"))).toBe(
      'SQL_CONSTRAINT',
    );
    await target.execute("INSERT INTO t (name) VALUES ('new')");
    expect(await target.queryColumn('PRAGMA integrity_check')).toEqual(['ok']);
  },
);

test('a table may be named generate_series', async () => {
  const [source, target] = [await embedded(), await embedded()];
  await source.execute('DROP TABLE IF EXISTS generate_series');
  await source.batch(`DROP TABLE IF EXISTS generate_series; CREATE TABLE generate_series (n);
    INSERT INTO generate_series VALUES (1)`);
  await target.import(Buffer.concat(await all(source.export({ format: 'sql' }))));
  const live = target.live('SELECT sum(n) AS n FROM generate_series');
  expect((await live.next()).value).toEqual([{ n: 1 }]);
  await target.execute('INSERT INTO generate_series VALUES (2)');
  expect((await live.next()).value).toEqual([{ n: 3 }]);
  await live.return();
});
