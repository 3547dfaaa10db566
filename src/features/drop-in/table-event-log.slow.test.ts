/** The rule of table rebuilds holds for the connections of drop-in drivers. */
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { openTestConnection, TestFile } from '../../../test/support/driver-files.ts';
import { startNode } from '../../runtime/node/start-node.ts';
import type { RunningNode } from '../../runtime/servers/running-node.ts';

const CREATE = 'CREATE TABLE new_t (id INTEGER PRIMARY KEY, item NOT NULL)';
const COPY = 'INSERT INTO new_t SELECT * FROM t';
const INSERT = "INSERT INTO t (item) VALUES ('cake')";
const [DROP, RENAME] = ['DROP TABLE t', 'ALTER TABLE new_t RENAME TO t'];
const KEYS_OFF = 'PRAGMA foreign_keys = OFF';
const CHANGED = { codeName: 'SQLITE_AUTH', message: expect.stringContaining('t has changed') };

let node: RunningNode;
let db: ReturnType<typeof openTestConnection>;

const run = (...statements: string[]) => db.exec(statements.join(';\n'));
const items = () => node.client.queryColumn('SELECT item FROM t');

describe.each([
  ['pages', true],
  ['statements', false],
])('with commits of %s', (_, commitsPages) => {
  beforeEach(async () => {
    node = await startNode({ storage: 'memory', listen: false, log: 'error' });
    await node.client.batch(
      "CREATE TABLE t (id INTEGER PRIMARY KEY, item); INSERT INTO t VALUES (1, 'tea')",
    );
    db = openTestConnection(new TestFile(node, { commitsPages }));
  });

  afterEach(async () => {
    db.connection.close();
    await node.shutdown();
  });

  test.each<[string, () => Promise<unknown>]>([
    ['a client', () => node.client.execute(INSERT)],
    ['the driver', () => run(INSERT)],
    ['a migration', () => run('BEGIN', INSERT, 'CREATE TABLE other (a)', 'COMMIT')],
  ])('the drop is refused after a write of %s, and the advice works', async (_, write) => {
    await run(CREATE, COPY);
    await write();
    await expect(run(DROP)).rejects.toMatchObject(CHANGED);
    await expect(node.client.execute(DROP)).rejects.toThrow('t has changed');
    await expect(run('BEGIN', DROP, RENAME, 'COMMIT')).rejects.toMatchObject(CHANGED);
    if (db.connection.inTransaction) await run('ROLLBACK');
    expect(await db.all('SELECT item FROM t')).toEqual([['tea'], ['cake']]);
    await run(KEYS_OFF, 'BEGIN', 'DELETE FROM new_t', COPY, DROP, RENAME, 'COMMIT');
    expect(await items()).toEqual(['tea', 'cake']);
  });

  test('a full-text table is protected, also if it was empty', async () => {
    const create = (name: string) => `CREATE VIRTUAL TABLE ${name} USING fts5(item)`;
    await run(DROP, create('t'), create('new_t'), COPY, INSERT);
    await expect(run(DROP)).rejects.toMatchObject(CHANGED);
    await run('BEGIN', 'CREATE TABLE t_saved AS SELECT * FROM t', DROP, 'COMMIT');
  });

  test('a rebuild on a quiet database runs', async () => {
    const others = ['CREATE INDEX by_item ON t (item)', 'ANALYZE', 'CREATE TABLE other (a)'];
    await run(CREATE, COPY, ...others, 'INSERT INTO other VALUES (1)', DROP, RENAME, INSERT);
    expect(await items()).toEqual(['tea', 'cake']);
    await run(DROP);
  });

  test('a rebuild in one transaction runs beside an outdated backup', async () => {
    await run('CREATE TABLE t_copy AS SELECT * FROM t', INSERT);
    const back = ['CREATE TABLE t AS SELECT * FROM b', 'DROP TABLE b'];
    await run('BEGIN', 'CREATE TEMP TABLE b AS SELECT * FROM t', DROP, ...back, 'COMMIT');
    await run('DROP TABLE t_copy', 'CREATE TABLE t_copy AS SELECT * FROM t', INSERT);
    await run('BEGIN', CREATE, COPY, DROP, RENAME, 'COMMIT');
    expect(await items()).toEqual(['tea', 'cake', 'cake']);
  });

  test('a copy that was rolled back does not count', async () => {
    await run(CREATE, COPY, INSERT);
    const undone = ['SAVEPOINT a', 'DELETE FROM new_t', COPY, 'ROLLBACK TO a'];
    await run('BEGIN', "UPDATE new_t SET item = 'x'", ...undone, 'COMMIT');
    await expect(run(DROP)).rejects.toMatchObject(CHANGED);
  });

  test('child rows stay', async () => {
    await run('CREATE TABLE c (t REFERENCES t ON DELETE CASCADE)', 'INSERT INTO c VALUES (1)');
    await expect(run(CREATE, COPY, DROP)).rejects.toThrow('rows of c');
    await run(KEYS_OFF, 'BEGIN', DROP, RENAME, 'COMMIT');
    expect(await node.client.queryColumn('SELECT t FROM c')).toEqual([1]);
  });
});

test('a commit of pages can have more events than an entry holds', async () => {
  node = await startNode({ storage: 'memory', listen: false, log: 'error' });
  await node.client.settings.set({ entryBytes: 65_536 });
  db = openTestConnection(new TestFile(node));
  const name = 'n'.repeat(100);
  await run('CREATE TABLE t (item)', INSERT, `CREATE TABLE ${name} (item)`);
  await run('BEGIN', ...Array(400).fill(`INSERT INTO ${name} SELECT * FROM t`), 'COMMIT');
  expect(await node.client.queryValue(`SELECT count(*) FROM ${name}`)).toBe(400);
  db.connection.close();
  await node.shutdown();
});
