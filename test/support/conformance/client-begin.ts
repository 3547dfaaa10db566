/** Client suite: interactive transactions. */
import { describe, expect, test } from 'vitest';
import type { ClientFixture } from './client.ts';
import { expectCode } from './client-support.ts';

export function testClientBegin(fixture: ClientFixture): void {
  const column = (table: string) => fixture.second.queryColumn(`SELECT * FROM ${table} ORDER BY 1`);

  describe('begin', () => {
    test('statements see each other, are invisible before the commit, and commit exactly the returned rows', async () => {
      const table = await fixture.table(
        "id INTEGER PRIMARY KEY, day, chance DEFAULT (randomblob(8)), at DEFAULT (unixepoch('subsec'))",
      );
      const insert = `INSERT INTO ${table} (day) VALUES (?) RETURNING *`;
      const tx = await fixture.client.begin();
      await tx.query('SELECT random()');
      const [first, second] = await Promise.all([
        tx.execute(insert, [new Date(0)]),
        tx.execute(insert, [2n ** 60n]),
      ]);
      expect(second).toMatchObject({ rowsAffected: 1, lastInsertRowid: 2 });
      expect(second.rows[0]!['chance']).not.toEqual(first.rows[0]!['chance']);
      expect(await tx.queryOne('SELECT last_insert_rowid() a, changes() b')).toEqual({
        a: 2,
        b: 1,
      });
      expect(await column(table)).toEqual([]);
      expect((await tx.commit()).index).toBeGreaterThan(0);
      const rows = await fixture.second.query(`SELECT * FROM ${table}`);
      expect(rows).toEqual([...first.rows, ...second.rows]);
      await expectCode(tx.query('SELECT 1'), 'TRANSACTION_ENDED');
      await tx.rollback();
    });

    test('a failed statement rolls back only itself; OR ROLLBACK aborts the transaction', async () => {
      const table = await fixture.table('n UNIQUE');
      const tx = await fixture.client.begin({ mode: 'immediate' });
      await tx.execute(`INSERT INTO ${table} VALUES (1)`);
      const twice = tx.execute(`INSERT OR FAIL INTO ${table} VALUES (2), (1)`);
      expect((await expectCode(twice, 'SQL_CONSTRAINT')).constraint).toMatchObject({ table });
      await expectCode(tx.execute('SELEC ?', [1]), 'SQL_ERROR');
      await expectCode(tx.execute('SELECT ?', [1, 2]), 'BAD_REQUEST');
      await expectCode(tx.execute(`DELETE FROM ${table} RETURNING n, n`), 'BAD_REQUEST');
      await expectCode(tx.execute('VACUUM'), 'SQL_NOT_ALLOWED');
      await expectCode(tx.execute('COMMIT'), 'SQL_ERROR');
      const script = tx.batch(`INSERT INTO ${table} VALUES (3); INSERT INTO ${table} VALUES (3)`);
      expect((await expectCode(script, 'SQL_CONSTRAINT')).statement).toBe(1);
      await tx.commit();
      const next = await fixture.client.begin();
      await next.execute(`INSERT INTO ${table} VALUES (4)`);
      await expectCode(
        next.execute(`INSERT OR ROLLBACK INTO ${table} VALUES (1)`),
        'SQL_CONSTRAINT',
      );
      expect(next.isOpen).toBe(false);
      await expectCode(next.commit(), 'TRANSACTION_ENDED');
      expect(await column(table)).toEqual([1, 3]);
    });

    test('savepoints work as calls and as SQL, also around schema changes', async () => {
      const table = await fixture.table('n');
      const tx = await fixture.client.begin();
      await tx.savepoint('a"; b');
      await tx.batch(`INSERT INTO ${table} VALUES (1); SAVEPOINT txn; DROP TABLE ${table}`);
      await tx.execute('rollback to savepoint [TXN]');
      expect(await tx.queryColumn(`SELECT n FROM ${table}`)).toEqual([1]);
      await tx.rollbackTo('a"; b');
      await expectCode(tx.release('txn'), 'SQL_ERROR');
      await tx.execute(`INSERT INTO ${table} VALUES (2)`);
      await tx.commit();
      expect(await column(table)).toEqual([2]);
    });

    test('without a mode, it holds the write lock when it returns', async () => {
      const table = await fixture.table('n');
      await fixture.client.execute(`INSERT INTO ${table} VALUES (1)`);
      await (await fixture.client.begin()).rollback();
      const tx = await fixture.client.begin();
      const waiting = fixture.second.execute(`UPDATE ${table} SET n = n * 10`);
      expect(await column(table)).toEqual([1]);
      const n = await tx.queryValue<number>(`SELECT n FROM ${table}`);
      await tx.execute(`UPDATE ${table} SET n = ?`, [n + 1]);
      await Promise.all([tx.commit(), waiting]);
      expect(await column(table)).toEqual([20]);
    });

    test('deferred reads use a stable snapshot; the first write conflicts only if rows that were read have changed', async () => {
      const { client, second } = fixture;
      const table = await fixture.table('n, id');
      await client.execute(`INSERT INTO ${table} VALUES (10, 1), (20, 2)`);
      const read = `SELECT n FROM ${table} WHERE id = ?`;
      const add = `UPDATE ${table} SET n = n + 1 WHERE id = ?`;
      const stale = await client.begin({ mode: 'deferred' });
      const fine = await client.begin({ mode: 'deferred' });
      const reader = await client.begin({ mode: 'readonly' });
      await Promise.all([stale.query(read, [1]), fine.query(read, [2]), reader.query(read, [2])]);
      await second.execute(add, [1]);
      expect(await stale.queryValue(read, [1])).toBe(10);
      expect(await expectCode(stale.execute(add, [2]), 'CONFLICT')).toMatchObject({
        sqliteCode: 'SQLITE_BUSY_SNAPSHOT',
        outcome: 'not-applied',
      });
      await fine.execute(add, [2]);
      await fine.commit();
      await expectCode(reader.execute(add, [1]), 'SQL_READ_ONLY');
      expect(await reader.queryColumn(`SELECT n FROM ${table}`)).toEqual([10, 20]);
      await reader.commit();
      expect(await column(table)).toEqual([11, 21]);
    });

    test('sixteen concurrent transactions serialize on an AUTOINCREMENT table, among plain writes and rollbacks', async () => {
      const table = await fixture.table('id INTEGER PRIMARY KEY AUTOINCREMENT, seen');
      const plain = `INSERT INTO ${table} (seen) SELECT count(*) FROM ${table}`;
      async function work(_: unknown, i: number): Promise<void> {
        const tx = await (i % 2 ? fixture.client : fixture.second).begin({ mode: 'immediate' });
        const seen = await tx.queryValue<number>(`SELECT count(*) FROM ${table}`);
        const made = await tx.execute(`INSERT INTO ${table} (seen) VALUES (?)`, [seen]);
        expect(made.lastInsertRowid).toBe(seen + 1);
        if (i % 5 > 0) await tx.commit();
        else await Promise.all([fixture.client.execute(plain), tx[Symbol.asyncDispose]()]);
      }
      await Promise.all(Array.from({ length: 16 }, work));
      expect(await fixture.client.queryValue(`SELECT sum(id = seen + 1) FROM ${table}`)).toBe(16);
    });

    test('concurrent transactions overlap, get row ids in commit order, and conflict only over changed results', async () => {
      const table = await fixture.table('id INTEGER PRIMARY KEY, n');
      const all = await Promise.all(
        [1, 2, 3].map(() => fixture.client.begin({ mode: 'concurrent' })),
      );
      for (const [n, tx] of all.entries()) await tx.query(`INSERT INTO ${table} (n) VALUES (${n})`);
      expect(await all[2]!.queryColumn(`SELECT id FROM ${table}`)).toEqual([1]);
      await all[1]!.commit();
      await all[0]!.commit();
      await expectCode(all[2]!.commit(), 'CONFLICT');
      expect(await fixture.client.queryColumn(`SELECT n FROM ${table} ORDER BY id`)).toEqual([
        1, 0,
      ]);
    });

    test('concurrent callbacks on one row all finish, and lose no update', async () => {
      const table = await fixture.table('n');
      await fixture.client.execute(`INSERT INTO ${table} VALUES (0)`);
      const increment = () =>
        fixture.client.transaction(
          async (tx) => {
            const n = await tx.queryValue<number>(`SELECT n FROM ${table}`);
            await tx.execute(`UPDATE ${table} SET n = ?`, [n + 1]);
            return n;
          },
          { mode: 'concurrent' },
        );
      const seen = await Promise.all(Array.from({ length: 8 }, increment));
      expect(seen.sort()).toEqual([0, 1, 2, 3, 4, 5, 6, 7]);
      expect(await column(table)).toEqual([8]);
    });

    test('deferred foreign keys are checked at commit', async () => {
      const parent = await fixture.table('id INTEGER PRIMARY KEY');
      const child = await fixture.table(`p REFERENCES ${parent} DEFERRABLE INITIALLY DEFERRED`);
      for (const id of [2, 1]) {
        const tx = await fixture.client.begin();
        await tx.execute(`INSERT INTO ${child} VALUES (1)`);
        await tx.execute(`INSERT INTO ${parent} VALUES (?)`, [id]);
        await (id === 1 ? tx.commit() : expectCode(tx.commit(), 'SQL_CONSTRAINT'));
      }
      expect(await column(parent)).toEqual([1]);
    });

    test('aborting the signal rolls back; unknown options are rejected', async () => {
      const { client } = fixture;
      const table = await fixture.table('n');
      const stop = new AbortController();
      const tx = await client.begin({ signal: stop.signal });
      await tx.execute(`INSERT INTO ${table} VALUES (1)`);
      stop.abort();
      await expectCode(tx.commit(), 'ABORTED');
      await client.execute(`INSERT INTO ${table} VALUES (2)`);
      expect(await column(table)).toEqual([2]);
      await expectCode(client.begin({ mode: 'write' as never }), 'BAD_REQUEST');
      await expectCode(client.begin({ readonly: true } as never), 'BAD_REQUEST');
    });
  });
}
