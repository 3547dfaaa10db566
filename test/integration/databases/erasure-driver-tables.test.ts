/** Deleted data in the virtual tables that only a drop-in driver can open. */
import { expect, onTestFinished, test } from 'vitest';
import { collect } from '../../../src/backup/async-helpers.ts';
import { loadExtension } from '../../../src/features/drop-in/engine/extensions.ts';
import type { Node } from '../../../src/node/node.ts';
import { startNode } from '../../../src/runtime/node/start-node.ts';
import { runHere } from '../../support/cli.ts';
import { openTestConnection, TestFile } from '../../support/driver-files.ts';

/** An R-Tree stores an id as eight bytes, and this one reads `zqxgeoqz`. */
const SHAPE = Buffer.from('zqxgeoqz').readBigInt64BE();
const VECTOR = `x'${Buffer.from('zqxvecqz').toString('hex')}'`;
const SQUARE = "'[[0,0],[1,0],[1,1],[0,0]]'";

async function withTables(eraseMs: number) {
  const options = { storage: 'memory', listen: '127.0.0.1:0', log: 'silent' } as const;
  const node = await startNode({ ...options, limits: { eraseMs } });
  onTestFinished(() => node.shutdown());
  /** An open connection would hold old pages, for which a compaction waits. */
  async function exec(sql: string): Promise<void> {
    const file = new TestFile(node);
    const db = openTestConnection(file);
    try {
      loadExtension(db.connection.local, 'vec0');
      await db.exec(sql);
    } finally {
      db.connection.close();
      file.releasePins();
    }
  }
  await exec(`CREATE VIRTUAL TABLE words USING fts4 (a, b, prefix=2); CREATE VIRTUAL TABLE old USING fts3;
    CREATE VIRTUAL TABLE terms USING fts4aux (words);
    CREATE VIRTUAL TABLE shapes USING geopoly (label);
    CREATE VIRTUAL TABLE points USING vec0 (place float[2], note text);
    INSERT INTO words SELECT 'stays', hex(randomblob(20)) || ' stays' FROM generate_series(1, 500);
    INSERT INTO words (docid, a) VALUES (0, 'zqxftsqz'); INSERT INTO old VALUES ('stays'), ('zqxoldqz');
    INSERT INTO shapes (rowid, _shape) VALUES (1, ${SQUARE}), (${SHAPE}, ${SQUARE});
    INSERT INTO points (rowid, place, note) VALUES (1, '[1, 2]', 'stays'), (2, ${VECTOR}, 'zqxnoteqz and more')`);
  /** The markers in the database's pages, including their unused space. */
  function markers(): string[] {
    const pin = (node.service.inside as Node).replica.stateMachine.main.pinPages();
    const pages = Array.from({ length: pin.pageCount }, (_, at) =>
      Buffer.from(pin.page(at + 1) ?? []),
    );
    pin.release();
    const found = Buffer.concat(pages)
      .toString('latin1')
      .matchAll(/zqx([a-z]+?)qz/g);
    return [...new Set(Array.from(found, ([, name]) => name!))].sort();
  }
  const cli = (...args: string[]) => runHere([...args, node.url!]);
  const erase = () =>
    exec(`DELETE FROM words WHERE docid = 0; UPDATE old SET content = 'stays' WHERE docid = 2;
      DELETE FROM shapes WHERE rowid > 1; DELETE FROM points WHERE rowid = 2`);
  return { node, exec, erase, markers, cli };
}

test('an export has no parts of deleted rows in FTS5 indexes, R-Trees and samples', async () => {
  const node = await startNode({ storage: 'memory', listen: '127.0.0.1:0', log: 'silent' });
  onTestFinished(() => node.shutdown());
  const file = new TestFile(node);
  const { connection, exec } = openTestConnection(file);
  await exec(`CREATE VIRTUAL TABLE words USING fts5 (a); CREATE VIRTUAL TABLE boxes USING rtree (id, x, y);
    CREATE VIRTUAL TABLE shapes USING geopoly (label); CREATE TABLE sampled (a UNIQUE);
    CREATE VIRTUAL TABLE bare USING fts5 (a, content = '', contentless_delete = 1);
    CREATE VIRTUAL TABLE once USING fts5 (a);
    INSERT INTO words SELECT hex(randomblob(100)) || ' stays' FROM generate_series(1, 2000);
    INSERT INTO words (rowid, a) VALUES (0, 'zqxftsqz'); INSERT INTO bare (rowid, a) VALUES (1, 'stays'), (2, 'zqxbareqz');
    INSERT INTO boxes VALUES (1, 0, 1), (${SHAPE}, 0, 1); INSERT INTO shapes (rowid, _shape) VALUES (1, ${SQUARE}), (${SHAPE}, ${SQUARE});
    INSERT INTO sampled VALUES ('zqxsampleqz'); ANALYZE sampled`);
  await exec(`DELETE FROM words WHERE rowid = 0; DELETE FROM bare WHERE rowid = 2; DELETE FROM boxes WHERE id > 1;
    DELETE FROM shapes WHERE rowid > 1; DELETE FROM sampled;
    BEGIN; INSERT INTO once VALUES ('stays'), ('zqxonceqz'); DELETE FROM once WHERE rowid = 2; COMMIT`);
  connection.close();
  file.releasePins();

  const stored = node.service.openExport();
  const markers = Buffer.from(stored.read(stored.bytes)!)
    .toString('latin1')
    .match(/qx[a-z]+qz/g);
  stored.close();
  expect([...new Set(markers)].sort().join()).toBe('qxbareqz,qxftsqz,qxgeoqz,qxonceqz,qxsampleqz');

  const { hash } = node.service.databaseHash();
  const target = await startNode({ storage: 'memory', log: 'silent' });
  onTestFinished(() => target.shutdown());
  const tables = ['words', 'boxes'];
  for (const options of [{}, { tables }, { format: 'sql' }, { format: 'sql', tables }] as const) {
    const bytes = Buffer.concat(await collect(node.client.export(options)));
    const text = bytes
      .toString('latin1')
      .replace(/X'(\w*)'/gi, (_, hex) => Buffer.from(hex, 'hex').toString('latin1'));
    expect(text.match(/qx[a-z]+qz/g), JSON.stringify(options)).toBeNull();
    if ('format' in options) continue;
    await target.client.import(bytes, { pages: true, existing: 'replace' });
    expect(await target.client.queryValue("SELECT count(*) FROM words('stays')")).toBe(2000);
    expect(await target.client.queryValue("PRAGMA integrity_check('words')")).toBe('ok');
    expect(await target.client.queryColumn('SELECT id FROM boxes')).toEqual([1]);
  }
  expect(node.service.databaseHash().hash).toBe(hash);
});

test('compact fails until the application has run the statements that it prints', async () => {
  const { node, exec, erase, markers, cli } = await withTables(0);
  expect(markers()).toEqual(['fts', 'geo', 'note', 'old', 'vec']);
  expect((await cli('compact')).code).toBe(0);
  await erase();
  const { code, stdout } = await cli('compact');
  expect([code, markers()]).toEqual([1, ['fts', 'old']]);
  const statements = stdout.match(/INSERT INTO .*/g)!;
  expect(statements).toHaveLength(2);
  for (const sql of statements) await exec(sql);
  await exec("INSERT INTO words (a) VALUES ('later')");
  expect([(await cli('compact')).code, markers()]).toEqual([0, []]);
  expect(Buffer.concat(await collect(node.client.export())).includes('zqx')).toBe(false);

  // An older sqlite-vec leaves the slot of a deleted row as it was.
  await exec('UPDATE points_chunks SET validity = zeroblob(length(validity))');
  expect(await cli('compact')).toMatchObject({
    code: 1,
    stdout: expect.stringContaining('"points" has deleted vectors'),
  });
});

test('the cleaning erases shapes and vectors, and doctor reports the words that it leaves', async () => {
  const { node, exec, erase, markers, cli } = await withTables(200);
  await erase();
  const unerased = () => node.service.status().unerased;
  await expect.poll(unerased).toEqual([0]);
  await expect.poll(markers).toEqual(['fts', 'old']);
  expect((await cli('doctor')).stdout).toMatch(/could not erase: main/);
  // The cleaning is another writer, so the driver may have to repeat its statements.
  const optimize = (table: string) => () =>
    exec(`INSERT INTO ${table} (${table}) VALUES ('optimize')`).then(() => true);
  for (const table of ['words', 'old']) await expect.poll(optimize(table)).toBe(true);
  await expect.poll(() => [unerased(), markers()]).toEqual([undefined, []]);
});
