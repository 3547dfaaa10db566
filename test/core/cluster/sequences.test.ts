/** Sequences in a cluster, in virtual time. */
import { afterEach, describe, expect, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import type { InteractiveTransaction } from '../../../src/client/interactive/contract.ts';
import { SEQUENCES_MAX } from '../../../src/state-machine/sequences/sequences.ts';
import { loadSqljsEngine } from '../../../wasm/load/sqljs-node.ts';
import { expectCode } from '../../support/conformance/client-support.ts';
import { TOKEN } from '../../support/guarded-cluster.ts';
import { keepDriving, type ServedClusterOptions } from '../../support/virtual-clients.ts';
import { RestoringCluster } from '../../support/virtual-restores.ts';

const ORDERS = 'CREATE TABLE orders (id INTEGER PRIMARY KEY, note UNIQUE)';
const ADD = 'INSERT INTO orders DEFAULT VALUES RETURNING id';
const IDS = 'SELECT id FROM orders ORDER BY id';
const CONCURRENT = { mode: 'concurrent' } as const;

let stop: (() => Promise<void>) | undefined;
afterEach(() => stop?.());

function start(options: ServedClusterOptions = {}): { cluster: RestoringCluster; db: Client } {
  const cluster = new RestoringCluster(1, { size: 1, ...options });
  stop = keepDriving(cluster.world);
  const ids = options.size === 3 ? [1, 2, 3] : [1];
  return { cluster, db: cluster.connect(ids, { token: options.token }) };
}

async function withOrders(options?: ServedClusterOptions, schema = ORDERS) {
  const started = start(options);
  await started.db.batch(schema);
  await started.db.sequences.enable('orders');
  return started;
}

async function add(db: Client): Promise<number> {
  return (await db.execute(ADD)).lastInsertRowid as number;
}

function addIn(tx: InteractiveTransaction): Promise<number> {
  return tx.queryValue(ADD) as Promise<number>;
}

/** Leaves the leader with spare ids. */
async function warm(db: Client): Promise<number[]> {
  const tx = await db.begin(CONCURRENT);
  const ids = [await addIn(tx), await addIn(tx)];
  await tx.rollback();
  return ids;
}

async function tablesOf(db: Client): Promise<string[]> {
  return (await db.sequences.list()).map(({ table }) => table);
}

describe('concurrent transactions', () => {
  const FORMS: [string, (tx: InteractiveTransaction, note: string) => Promise<unknown[]>][] = [
    [
      'RETURNING',
      (tx, note) => tx.queryColumn('INSERT INTO orders (note) VALUES (?) RETURNING id', [note]),
    ],
    [
      'lastInsertRowid',
      async (tx, note) => [
        (await tx.execute('INSERT INTO orders (note) VALUES (?)', [note])).lastInsertRowid,
      ],
    ],
    [
      'last_insert_rowid()',
      async (tx, note) => {
        await tx.execute('INSERT INTO orders (note) VALUES (?)', [note]);
        expect(await tx.query('SELECT changes() AS last, total_changes() AS total')).toEqual([
          { last: 1, total: 1 },
        ]);
        return tx.queryColumn('SELECT last_insert_rowid()');
      },
    ],
    [
      'NULL ids in several rows',
      (tx, note) =>
        tx.queryColumn('INSERT INTO orders VALUES (null, ?), (?, null) RETURNING id', [note, null]),
    ],
    [
      'INSERT … SELECT',
      (tx) =>
        tx.queryColumn(
          'INSERT INTO orders (note) SELECT null FROM generate_series(1, 300) RETURNING id',
        ),
    ],
    [
      'an upsert',
      (tx, note) =>
        tx
          .queryColumn(
            `INSERT INTO orders (note) VALUES (?1), (?1), (?1 || '+')
      ON CONFLICT DO UPDATE SET note = note || '!' RETURNING id`,
            [note],
          )
          .then((ids) => [...new Set(ids)]),
    ],
    [
      'a trigger',
      async (tx, note) => {
        await tx.execute('INSERT INTO inbox VALUES (?)', [note]);
        return tx.queryColumn('SELECT id FROM orders WHERE note = ?', [note]);
      },
    ],
    [
      'a script',
      async (tx) => (await tx.batch(`${ADD}; ${ADD}`)).results.map((one) => one.lastInsertRowid),
    ],
  ];

  test.each([
    ['plain', ORDERS],
    [
      'AUTOINCREMENT',
      'CREATE TABLE "Orders" ("id" INTEGER NOT NULL PRIMARY KEY AUTOINCREMENT, note UNIQUE)',
    ],
  ])('commit in any order with the ids that they saw: %s', async (_, schema) => {
    const { cluster, db } = await withOrders(
      { size: 3 },
      `${schema}; CREATE VIEW inbox (note) AS SELECT 1;
      CREATE TRIGGER filed INSTEAD OF INSERT ON inbox BEGIN INSERT INTO orders (note) VALUES (new.note); END`,
    );
    const seen: unknown[] = [];
    for (const [name, insert] of FORMS) {
      const all = await Promise.all([0, 1, 2].map(() => db.begin(CONCURRENT)));
      seen.push(...(await Promise.all(all.map((tx, i) => insert(tx, `${name} ${i}`)))).flat());
      seen.push(await add(db));
      for (const tx of all.reverse()) await tx.commit();
    }
    expect(await db.queryColumn(IDS)).toEqual((seen as number[]).sort((a, b) => a - b));
    expect(await db.queryValue('PRAGMA integrity_check')).toBe('ok');
    cluster.converge();
  });

  test('conflict over their ids without a sequence, and over what they read with one', async () => {
    const { db } = await withOrders();
    async function race(body: (tx: InteractiveTransaction) => Promise<unknown>): Promise<void> {
      const [a, b] = [await db.begin(CONCURRENT), await db.begin(CONCURRENT)];
      await body(a);
      await body(b);
      await a.commit();
      await expectCode(b.commit(), 'CONFLICT');
    }
    await race((tx) => tx.query('SELECT count(*) FROM orders').then(() => addIn(tx)));
    await db.sequences.disable('orders');
    await race(addIn);
  });

  test('a reservation does not move the time of a transaction', async () => {
    const { db } = await withOrders();
    for (const mode of ['concurrent', 'deferred', 'immediate'] as const) {
      const tx = await db.begin({ mode });
      await tx.query("SELECT unixepoch('subsec')");
      await tx.query(
        "INSERT INTO orders SELECT null, null FROM generate_series(1, 50) RETURNING id, unixepoch('subsec')",
      );
      await tx.commit();
    }
  });

  test('a reservation does not change the result of resetting AUTOINCREMENT', async () => {
    const { db } = await withOrders(
      {},
      'CREATE TABLE orders (id INTEGER PRIMARY KEY AUTOINCREMENT)',
    );
    for (const rowsAffected of [1, 0]) {
      const tx = await db.begin({ mode: 'immediate' });
      expect(await tx.execute('DELETE FROM sqlite_sequence')).toMatchObject({ rowsAffected });
      await addIn(tx);
      await tx.commit();
      await db.execute('DELETE FROM sqlite_sequence');
    }
  });

  test('rows that only the replay inserts get ids too', async () => {
    const { db } = await withOrders(
      {},
      `${ORDERS}; CREATE TABLE items (n); CREATE TABLE runs (n);
      CREATE TRIGGER each AFTER INSERT ON runs BEGIN INSERT INTO orders (note) SELECT n FROM items; END; INSERT INTO items VALUES (1)`,
    );
    const tx = await db.begin(CONCURRENT);
    await tx.execute('INSERT INTO runs VALUES (1)');
    await db.execute('INSERT INTO items VALUES (2), (3)');
    await tx.commit();
    expect(await db.queryColumn('SELECT note FROM orders ORDER BY 1')).toEqual([1, 2, 3]);
  });

  test('many ids need few log entries', async () => {
    const { db } = await withOrders();
    const { index } = await db.execute(ADD);
    const tx = await db.begin({ mode: 'immediate' });
    for (let i = 0; i < 200; i++) await addIn(tx);
    expect((await tx.commit()).index - index).toBeLessThan(10);
  });
});

// Sequelize and TypeORM compute the ids of a bulk insert from the last id and the number of rows.
describe('the ids of one statement', () => {
  const BULK = 'INSERT INTO orders (note) SELECT null FROM generate_series(1, ?) RETURNING id';

  test.each([1, 5])('are consecutive at the end of a block: %i clients', async (clients) => {
    const { db } = await withOrders();
    const seen: number[] = [];
    async function insertAll(): Promise<void> {
      for (const length of [2, 7, 7, 20, 20, 3, 90, 90, 400, 1]) {
        seen.push(await add(db));
        const tx = await db.begin(CONCURRENT);
        const ids = await tx.queryColumn<number>(BULK, [length]);
        expect(ids).toEqual(Array.from({ length }, (_, i) => ids[0]! + i));
        const next = await addIn(tx);
        expect(next).toBeGreaterThan(ids.at(-1)!);
        await tx.commit();
        seen.push(...ids, next);
      }
    }
    await Promise.all(Array.from({ length: clients }, insertAll));
    expect(await db.queryColumn(IDS)).toEqual(seen.sort((a, b) => a - b));
  });

  test('are found even if it takes a part of every block as explicit ids', async () => {
    const { db } = await withOrders(
      {},
      `${ORDERS}; CREATE TRIGGER twin AFTER INSERT ON orders BEGIN INSERT INTO orders (id) VALUES (new.id + 1); END`,
    );
    await db.transaction((tx) => tx.query(BULK, [20]), CONCURRENT);
    expect(await db.queryValue('SELECT count(*) FROM orders')).toBe(40);
  });
});

describe('an id is not reused', () => {
  test('by AUTOINCREMENT without the sequence', async () => {
    const { db } = await withOrders(
      {},
      `CREATE TABLE Orders (id INTEGER PRIMARY KEY autoincrement);
      CREATE TABLE plain (id INTEGER PRIMARY KEY /* AUTOINCREMENT */, "AUTOINCREMENT")`,
    );
    await db.sequences.enable('plain');
    await db.transaction((tx) => tx.execute('INSERT INTO plain DEFAULT VALUES'), CONCURRENT);
    const ids = await warm(db);
    await db.sequences.disable('orders');
    expect(await add(db)).toBeGreaterThan(Math.max(...ids));
    expect(await db.queryColumn('SELECT name FROM sqlite_sequence')).toEqual(['Orders']);
  });

  test('after a delete, a rollback or a savepoint, in any mode', async () => {
    const { db } = await withOrders({}, `${ORDERS}; INSERT INTO orders (id) VALUES (7)`);
    await db.execute('DELETE FROM orders');
    const ids = [await add(db)];
    expect(ids).toEqual([8]);
    for (const mode of ['concurrent', 'deferred', 'immediate'] as const) {
      await db.execute('DELETE FROM orders');
      const tx = await db.begin({ mode });
      await tx.savepoint('a');
      ids.push(await addIn(tx));
      await tx.rollbackTo('a');
      ids.push(await addIn(tx));
      await tx.rollback();
      ids.push(await add(db));
    }
    expect(new Set(ids).size).toBe(ids.length);
  });

  test('by the next leader', async () => {
    const { cluster, db } = await withOrders({ size: 3 });
    const lost = await db.begin(CONCURRENT);
    const ids = [await addIn(lost), await addIn(lost), await addIn(lost)];
    cluster.leader()!.process.crash();
    cluster.elect();
    const later = [await db.transaction(addIn, CONCURRENT), await add(db)];
    expect(Math.min(...later)).toBeGreaterThan(Math.max(...ids));
  });

  test('in a fork, which counts on its own', async () => {
    const { db } = await withOrders({ databases: ['copy'] });
    const ids = await warm(db);
    await db.databases.fork('main', 'copy');
    const copy = db.database('copy');
    const first = await copy.transaction(addIn, CONCURRENT);
    expect(first).toBeGreaterThan(Math.max(...ids));
    expect(await add(db)).toBe(first);
  });

  test('after a restore, which discards the blocks of the leader', async () => {
    const { cluster, db } = await withOrders();
    await add(db);
    const backup = await cluster.copy();
    await warm(db);
    await cluster.restore(backup);
    expect(await db.sequences.list()).toEqual([{ table: 'orders', next: 2 }]);
    const tx = await db.begin(CONCURRENT);
    await addIn(tx);
    await db.execute('INSERT INTO orders (note) SELECT null FROM generate_series(1, 20)');
    await tx.commit();
    expect(await db.queryValue('SELECT count(*) FROM orders')).toBe(22);
  });
});

describe('explicit ids', () => {
  test('are skipped, also within a reserved block', async () => {
    const { db } = await withOrders();
    await warm(db);
    await db.execute("INSERT INTO orders VALUES (3, 'a'), (4, 'b'), (500, 'c')");
    expect(await db.transaction(addIn, CONCURRENT)).toBe(5);
    expect(await add(db)).toBe(501);
    const seeded = await db.transaction(
      async (tx) => {
        await tx.execute(
          'INSERT OR IGNORE INTO orders (id) SELECT value FROM generate_series(1, 5000)',
        );
        return addIn(tx);
      },
      { mode: 'immediate' },
    );
    expect(seeded).toBe(5001);
  });

  test('are never overwritten by a transaction that drew the same id', async () => {
    const { db } = await withOrders();
    const [reader, blind] = [await db.begin(CONCURRENT), await db.begin(CONCURRENT)];
    const id = await addIn(reader);
    await db.execute("INSERT INTO orders VALUES (?, 'explicit')", [id]);
    await expectCode(reader.commit(), 'CONFLICT');
    await blind.rollback();
    await db.transaction(async (tx) => {
      await tx.execute("INSERT INTO orders (note) VALUES ('unread')");
      await db.execute("INSERT OR IGNORE INTO orders VALUES (?, 'second')", [id + 1]);
    }, CONCURRENT);
    expect(await db.queryColumn('SELECT note FROM orders ORDER BY id')).toEqual([
      'explicit',
      'second',
      'unread',
    ]);
  });

  test.each(['', 'AUTOINCREMENT'])(
    'beyond 2^53 are exact, and the largest does not stop the table %s',
    async (clause) => {
      const { db } = await withOrders(
        {},
        `CREATE TABLE orders (id INTEGER PRIMARY KEY ${clause}, rowid)`,
      );
      const insert = (id: bigint) => db.execute('INSERT INTO orders (id) VALUES (?)', [id]);
      await insert(2n ** 63n - 1n);
      expect(await add(db)).toBe(1);
      await insert(2n ** 60n);
      expect(await add(db)).toBe(2n ** 60n + 1n);
      expect(await db.transaction(addIn, CONCURRENT)).toBe(2n ** 60n + 2n);
      for (const above of [0n, 1n, 2n]) await insert(2n ** 62n + above);
      expect(await add(db)).toBe(2n ** 62n + 3n);
    },
  );
});

describe('the schema', () => {
  test('enabling is idempotent, atomic with its migration, and checked', async () => {
    const { db } = start();
    expect(await db.sequences.list()).toEqual([]);
    const sql = `${ORDERS}; PRAGMA quorlite_enable_sequence("Orders"); ${ADD}; DELETE FROM orders`;
    await expectCode(
      db.migrate([{ id: 1, name: 'a', sql: `${sql}; SELECT nothing` }]),
      'SQL_ERROR',
    );
    expect(await db.sequences.list()).toEqual([]);
    await db.migrate([{ id: 1, name: 'a', sql }]);
    await db.run('pragma main.quorlite_enable_sequence = orders');
    expect(await db.sequences.list()).toEqual([{ table: 'orders', next: 2 }]);
    await db.batch(`CREATE TABLE a (id); CREATE TABLE b (id INT PRIMARY KEY); CREATE TABLE c (id INTEGER PRIMARY KEY) WITHOUT ROWID;
      CREATE TABLE d (id INTEGER PRIMARY KEY DESC); CREATE VIEW e AS SELECT 1; CREATE VIRTUAL TABLE f USING fts5(t)`);
    for (const table of ['a', 'b', 'c', 'd', 'e', 'f', 'f_data', 'missing', 'quorlite_migrations'])
      await expectCode(db.sequences.enable(table), 'SQL_ERROR');
    await expectCode(db.sequences.disable('missing'), 'SQL_ERROR');
    for (const wrong of ['quorlite_enable_sequence', 'temp.quorlite_disable_sequence(orders)'])
      await expectCode(db.execute(`PRAGMA ${wrong}`), 'SQL_ERROR');
    await expectCode(db.query('PRAGMA quorlite_disable_sequence(orders)'), 'SQL_READ_ONLY');
    await expectCode(db.execute('DELETE FROM quorlite_sequences'), 'SQL_NOT_ALLOWED');
    const readonly = await db.begin({ mode: 'readonly' });
    await expectCode(readonly.execute('PRAGMA quorlite_disable_sequence(orders)'), 'SQL_READ_ONLY');
    await readonly.rollback();
    expect(await tablesOf(db)).toEqual(['orders']);
  });

  test('a transaction can enable a sequence and use it', async () => {
    const { db } = start();
    await db.execute(ORDERS);
    const tx = await db.begin(CONCURRENT);
    await tx.execute('PRAGMA quorlite_enable_sequence(orders)');
    expect([await addIn(tx), await addIn(tx)]).toEqual([1, 2]);
    await tx.execute('DELETE FROM orders');
    expect(await addIn(tx)).toBe(3);
    await tx.commit();
    expect(await db.sequences.list()).toEqual([{ table: 'orders', next: 4 }]);
  });

  test('a sequence follows a rename, survives VACUUM, and is dropped with its table', async () => {
    const { db } = await withOrders({}, `CREATE TABLE first (a); ${ORDERS}; DROP TABLE first`);
    await add(db);
    await db.execute('VACUUM');
    await db.batch(
      `DELETE FROM orders; ${ADD}; CREATE TEMP TABLE orders (id INTEGER PRIMARY KEY); ${ADD}; ALTER TABLE orders RENAME TO other`,
    );
    await db.execute('ALTER TABLE orders RENAME TO sales');
    await db.execute(ORDERS);
    expect(await db.sequences.list()).toEqual([{ table: 'sales', next: 3 }]);
    await db.execute('DROP TABLE sales');
    await db.execute('ALTER TABLE orders RENAME TO sales');
    expect(await db.sequences.list()).toEqual([]);
  });

  const NEW = 'CREATE TABLE new_orders (id INTEGER PRIMARY KEY, note, more)';
  test.each([
    [
      NEW,
      'INSERT INTO new_orders SELECT *, 0 FROM orders',
      'DROP TABLE orders',
      'ALTER TABLE new_orders RENAME TO orders',
    ],
    [
      'ALTER TABLE orders RENAME TO old',
      ORDERS,
      'INSERT INTO orders SELECT * FROM old',
      'DROP TABLE old',
    ],
  ])('a sequence survives a rebuild: %s', async (...statements) => {
    const { db } = await withOrders();
    await db.batch(`${ADD}; ${ADD}; DELETE FROM orders WHERE id = 2`);
    await db.batch(statements.join(';'));
    expect(await db.sequences.list()).toEqual([{ table: 'orders', next: 3 }]);
    await db.batch(
      'ALTER TABLE orders RENAME TO t; CREATE TABLE orders (id INTEGER PRIMARY KEY, note); DROP TABLE t',
    );
    await db.transaction(
      async (tx) => {
        for (const sql of statements) await tx.execute(sql);
      },
      { mode: 'immediate' },
    );
    expect(await db.query('SELECT * FROM quorlite_sequences')).toEqual([
      { name: 'orders', next: 3 },
    ]);
  });

  test('the number of sequences is limited', async () => {
    const { db } = start();
    const create = (i: number) =>
      `CREATE TABLE t${i} (id INTEGER PRIMARY KEY); PRAGMA quorlite_enable_sequence(t${i})`;
    await db.batch(Array.from({ length: SEQUENCES_MAX }, (_, i) => create(i)).join(';'));
    await expect(db.batch(create(SEQUENCES_MAX))).rejects.toThrow(`${SEQUENCES_MAX} sequences`);
    await db.execute('ALTER TABLE t0 RENAME TO renamed');
    expect(await tablesOf(db)).toHaveLength(SEQUENCES_MAX);
  });
});

describe('refusals', () => {
  test('a token that cannot change the schema draws ids, but manages no sequence', async () => {
    const { cluster, db } = await withOrders({ token: TOKEN });
    for (const grant of [
      { rights: ['read', 'edit'] },
      { rights: ['read', 'write'], tables: ['orders'] },
    ] as const) {
      const { token } = await db.tokens.create(`app-${grant.rights[1]}`, grant);
      const app = cluster.connect([1], { token });
      expect(await app.transaction(addIn, CONCURRENT)).not.toBe(await add(app));
      await expectCode(app.sequences.disable('orders'), 'FORBIDDEN');
      await expectCode(app.execute("PRAGMA quorlite_reserve_ids('5,1,orders')"), 'FORBIDDEN');
    }
    const { token } = await db.tokens.create('owner', { rights: ['read', 'write'] });
    await cluster.connect([1], { token }).sequences.disable('orders');
    expect(await tablesOf(db)).toEqual([]);
  });

  test('an engine without the hook', async () => {
    const engines = { 1: [await loadSqljsEngine()] };
    await expect(withOrders({ engines })).rejects.toThrow(
      'this SQL engine does not support sequences',
    );
  });
});
