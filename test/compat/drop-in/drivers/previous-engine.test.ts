/** A driver has this release's SQLite, while its cluster may still run the previous one. */

import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { loadSqliteEngine } from '../../../../wasm/load/node.ts';
import { loadPreviousEngine } from '../../../../wasm/load/previous-node.ts';
import { scratchDirectory } from '../../../support/driver-process.ts';
import {
  describeFiles,
  startApplication,
  startCluster,
} from '../../../support/file-application.ts';

const SECRETS = { secretApi: 'a-secret-for-the-api', secretRaft: 'a-secret-for-raft-too' };
const WRITES = `CREATE TABLE notes (body UNIQUE);
  CREATE VIRTUAL TABLE words USING fts5 (body);
  WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 500)
    INSERT INTO notes SELECT 'note ' || i FROM n;
  DELETE FROM notes ORDER BY rowid DESC LIMIT 100;
  UPDATE notes SET body = 'draft ' || rowid ORDER BY rowid LIMIT 10;
  INSERT INTO words SELECT body FROM notes`;
const STATE = `SELECT sqlite_version() AS version, (SELECT count(*) FROM words('note')) AS notes,
  integrity_check AS verdict FROM pragma_integrity_check`;

function onPrevious() {
  return { engine: loadPreviousEngine(), extraEngines: [loadSqliteEngine()] };
}

describeFiles('on a cluster with the previous engine', () => {
  test.for(['pages', 'write'] as const)(
    "a driver with the %s right and the cluster read each other's writes",
    async (right) => {
      const { env, node } = await startCluster({ ...SECRETS, ...onPrevious() });
      await node.client.databases.create('a.db');
      const { token } = await node.client.tokens.create('app', {
        rights: ['observe', right],
        databases: ['a.db'],
      });
      const app = startApplication(scratchDirectory(), { ...env, QUORLITE_TOKEN: token });
      await app.run(`withFile('a.db', (db) => db.exec(${JSON.stringify(WRITES)}))`);

      const database = node.client.database('a.db');
      await database.execute('DELETE FROM words WHERE rowid > 300');
      const state = { notes: 290, verdict: 'ok' };
      expect(await database.query(STATE)).toEqual([{ ...state, version: '3.54.1' }]);
      const read = `return withFile('a.db', (db) => db.prepare(${JSON.stringify(STATE)}).get())`;
      // The replicas repeat statement commits, so those run on the cluster's engine.
      const version = right === 'pages' ? '3.55.0' : '3.54.1';
      expect(await app.run(read)).toEqual({ ...state, version });
    },
  );

  test.for(['its own node', 'a cluster'])(
    'the first query of an imported file finds every row, on %s',
    async (where) => {
      const { node } = await startCluster(onPrevious());
      const day = "date(due, 'start of day')";
      await node.client.batch(`CREATE TABLE bills (due TEXT); CREATE INDEX by_day ON bills (${day});
        INSERT INTO bills VALUES ('2023-02-31')`);
      const directory = scratchDirectory();
      await writeFile(join(directory, 'a.db'), node.client.export());

      const env = where === 'a cluster' ? (await startCluster()).env : {};
      const query = `SELECT count(*) AS n FROM bills INDEXED BY by_day WHERE ${day} = '2023-03-03'`;
      const read = `return withFile('a.db', (db) => db.prepare(${JSON.stringify(query)}).get())`;
      expect(await startApplication(directory, env).run(read)).toEqual({ n: 1 });
    },
  );

  test('a connection that commits statements follows a switch between transactions', async () => {
    const { env, node } = await startCluster({ ...SECRETS, ...onPrevious() });
    await node.client.databases.create('a.db');
    const { token } = await node.client.tokens.create('app', {
      rights: ['observe', 'write'],
      databases: ['a.db'],
    });
    const app = startApplication(scratchDirectory(), { ...env, QUORLITE_TOKEN: token });
    const driver = new URL('../../../../dist/src/exports/better-sqlite3.js', import.meta.url);
    await app.run(`
      const { default: Database } = await import('${driver}');
      const query = 'SELECT sqlite_version(), twice(21), (SELECT n FROM one), last_insert_rowid()';
      self.open = () => {
        const db = new Database('a.db', { timeout: 1234 });
        db.function('twice', (n) => 2 * n);
        db.table('one', { columns: ['n'], *rows() { yield [1]; } });
        db.pragma('foreign_keys = OFF');
        db.exec('CREATE TABLE IF NOT EXISTS t (a); INSERT INTO t VALUES (0)');
        return { db, read: db.prepare(query).raw(), write: db.prepare('INSERT INTO t VALUES (sqlite_version())') };
      };
      [self.idle, self.writer, self.withTemp, self.busy] = [self.open(), self.open(), self.open(), self.open()];
      self.withTemp.db.exec('CREATE TEMP TABLE own AS SELECT 1');
      self.busy.db.exec('BEGIN');
      self.busy.read.get()`);
    await node.client.cluster.switchEngine('sqlite/3.55.0');

    expect(await app.run('return self.idle.read.get()')).toEqual(['3.55.0', 42, 1, 1]);
    const pragmas =
      "['foreign_keys', 'busy_timeout'].map((name) => self.idle.db.pragma(name, { simple: true }))";
    expect(await app.run(`return ${pragmas}`)).toEqual([0, 1234]);
    expect(await app.run('return self.busy.read.get()[0]')).toBe('3.54.1');
    expect(await app.run("self.busy.db.exec('COMMIT'); return self.busy.read.get()[0]")).toBe(
      '3.55.0',
    );
    expect(await app.run('return self.writer.write.run()')).toEqual({
      changes: 1,
      lastInsertRowid: 5,
    });
    expect(await app.run('return self.withTemp.read.get()[0]')).toBe('3.54.1');
    await expect.poll(() => app.stderr).toContain('still runs the previous one');
    const dropped = "self.withTemp.db.exec('DROP TABLE own'); return self.withTemp.read.get()[0]";
    expect(await app.run(dropped)).toBe('3.55.0');
    await app.run(
      'for (const name of ["idle", "writer", "withTemp", "busy"]) self[name].db.close()',
    );
  });
});
