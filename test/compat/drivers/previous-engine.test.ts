/** A driver has this release's SQLite, while its cluster may still run the previous one. */
import { expect, test } from 'vitest';
import { scratchDirectory } from '../../support/driver-process.ts';
import { describeFiles, startApplication, startCluster } from '../../support/file-application.ts';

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

describeFiles('on a cluster with the previous engine', () => {
  test.for(['pages', 'write'] as const)(
    "a driver with the %s right and the cluster read each other's writes",
    async (right) => {
      const { env, node } = await startCluster({ ...SECRETS, featureLevel: 5 });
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
});
