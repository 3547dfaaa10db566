/** Client suite: SQLite behaviour that drivers, ORMs and migration tools rely on. */
import { describe, expect, test } from 'vitest';
import { engineUnderTest } from '../engine.ts';
import type { ClientFixture } from './client.ts';
import { expectCode } from './client-support.ts';

/** PRAGMAs that tools send routinely, with SQLite's results. */
const ANSWERED: readonly (readonly [sql: string, rows: object[]])[] = [
  ['PRAGMA foreign_keys', [{ foreign_keys: 1 }]],
  ['PRAGMA foreign_keys = ON', []],
  ['PRAGMA encoding', [{ encoding: 'UTF-8' }]],
  ['PRAGMA busy_timeout = 5000', [{ timeout: 5000 }]],
  ['PRAGMA journal_mode = WAL', [{ journal_mode: 'wal' }]],
  ['PRAGMA synchronous = NORMAL', []],
  ['PRAGMA database_list', [{ seq: 0, name: 'main', file: '' }]],
];

export function testClientTools(fixture: ClientFixture): void {
  describe('tool compatibility', () => {
    test('rowids and counts belong to the statement, regardless of earlier statements', async () => {
      const { client } = fixture;
      const other = await fixture.table('id INTEGER PRIMARY KEY');
      const table = await fixture.table('id INTEGER PRIMARY KEY, k UNIQUE');
      const ignored = `INSERT OR IGNORE INTO ${table} (k) VALUES ('taken')`;
      await client.execute(ignored);
      const nothing = { rowsAffected: 0, lastInsertRowid: 0 };
      const found = await client.txn([
        { sql: `INSERT INTO ${other} VALUES (500)` },
        { sql: ignored },
        { sql: `INSERT OR IGNORE INTO ${table} (k) VALUES (?)`, many: [['taken'], ['taken']] },
        { sql: `UPDATE ${table} SET k = 'taken'` },
      ]);
      const own = [{ lastInsertRowid: 500 }, nothing, nothing, { ...nothing, rowsAffected: 1 }];
      expect(found).toMatchObject(own);
      const text = `INSERT INTO ${other} VALUES (501); ${ignored}; CREATE INDEX i_${table} ON ${table} (k)`;
      for (const atomic of [true, false]) {
        const { results } = await client.batch(text, { atomic });
        expect(results).toMatchObject([{ lastInsertRowid: 501 }, nothing, nothing]);
        await client.batch(`DROP INDEX i_${table}; DELETE FROM ${other} WHERE id = 501`);
      }
      expect(await client.execute('VACUUM')).toMatchObject(nothing);
      if (!engineUnderTest().capabilities.fts5) return;
      const create = `CREATE VIRTUAL TABLE f_${table} USING fts5(a)`;
      expect(await client.execute(create)).toMatchObject(nothing);
    });

    test.each(ANSWERED)('%s works as a read and as a write', async (sql, rows) => {
      const { client, second } = fixture;
      expect(await second.query(sql)).toEqual(rows);
      expect((await client.execute(sql)).rows).toEqual(rows);
      expect((await client.txn([{ sql }]))[0]!.rows).toEqual(rows);
    });

    test('a migration with different line endings is unchanged; an empty one is rejected', async () => {
      const { client, second } = fixture;
      const sql = 'CREATE TABLE saved (a);\nINSERT INTO saved VALUES (1);\n';
      await client.migrate([{ id: 1000, name: 'saved', sql }]);
      const again = sql.replaceAll('\n', '\r\n\r\n');
      const { applied } = await second.migrate([{ id: 1000, name: 'saved', sql: again }]);
      expect(applied).toEqual([]);
      const empty = [{ id: 1001, name: 'empty', sql: '-- later\n;' }];
      expect((await expectCode(client.migrate(empty), 'BAD_REQUEST')).message).toMatch(/"empty"/);
    });
  });
}
