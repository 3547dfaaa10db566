/** What SQLite 3.55 does differently from 3.54, and the steps that the upgrade guide gives for it. */
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import { startNode } from '../../../src/runtime/node/start-node.ts';
import type { RunningNode } from '../../../src/runtime/servers/running-node.ts';
import type { StateMachine } from '../../../src/state-machine/contract.ts';
import { engineOf } from '../../../src/state-machine/database/engines.ts';
import type { Engine } from '../../../wasm/engine.ts';
import { loadSqliteEngine } from '../../../wasm/load/node.ts';
import { loadPreviousEngine } from '../../../wasm/load/previous-node.ts';
import { openTestConnection, TestFile } from '../../support/driver-files.ts';
import {
  applyNext,
  execute,
  failure,
  openTestMachine,
  raiseLevel,
  rowsOf,
  run,
} from '../../support/entries.ts';

const PREVIOUS = loadPreviousEngine();
const CURRENT = loadSqliteEngine();
const TABLE = 'CREATE TABLE t (a, b)';
const TOO_BIG = { sqliteCode: 'SQLITE_TOOBIG' };
const valueBytes = 4096;
const LARGEST = `zeroblob(${valueBytes})`;
/** Each value fits, but the row does not. SQLite keeps no statement journal for a single row. */
const OVERSIZED = `INSERT INTO t VALUES (${LARGEST}, ${LARGEST})`;

function insert(value: number | string): string {
  return `INSERT INTO t (a) VALUES (${value})`;
}

function open(engine: Engine): StateMachine {
  const machine = openTestMachine({ engine, extraEngines: [CURRENT] });
  onTestFinished(() => machine.close());
  raiseLevel(machine);
  run(machine, TABLE);
  return machine;
}

test.each([
  ['3.54', PREVIOUS, false],
  ['3.55', CURRENT, true],
])('on %s, an oversized row fails no other write of its entry', (_, engine, rollsBack) => {
  const machine = open(engine);
  applyNext(machine, { op: 'settings', patch: { valueBytes } });
  const outcomes = applyNext(
    machine,
    execute(insert(1)),
    execute(OVERSIZED),
    { op: 'batch', atomic: false, sql: [insert(2), OVERSIZED, insert(3)].join(';') },
    { op: 'batch', atomic: true, sql: [insert(8), OVERSIZED, insert(9)].join(';') },
    execute(insert(4)),
  );
  expect(outcomes).toMatchObject([
    { ok: true },
    failure('SQL_ERROR', TOO_BIG),
    { result: { results: [{ rowsAffected: 1 }, { error: TOO_BIG }, { rowsAffected: 1 }] } },
    failure('SQL_ERROR', { ...TOO_BIG, statement: 1 }),
    { ok: true },
  ]);
  expect(rowsOf(machine, 'SELECT a FROM t')).toEqual([[1], [2], [3], [4]]);
  expect(machine.stats()['redos'] !== 0).toBe(rollsBack);
});

describe('an oversized row', () => {
  let node: RunningNode;
  let client: Client;

  beforeAll(async () => {
    node = await startNode({ storage: 'memory', log: 'silent' });
    client = node.client;
    await client.settings.set({ valueBytes });
    await client.execute(TABLE);
  });
  afterAll(() => node.shutdown());
  beforeEach(() => client.execute('DELETE FROM t'));

  async function expectOnlyNextWrite(): Promise<void> {
    await client.execute(insert(7));
    expect(await client.queryValue('SELECT group_concat(a) FROM t')).toBe('7');
  }

  test.each(['immediate', 'deferred', 'concurrent'] as const)(
    'ends a transaction of mode %s',
    async (mode) => {
      const tx = await client.begin({ mode });
      await tx.execute(insert(1));
      await tx.execute('SAVEPOINT s');
      await expect(tx.execute(OVERSIZED)).rejects.toMatchObject(TOO_BIG);
      await expect(tx.execute(insert(2))).rejects.toMatchObject({ code: 'TRANSACTION_ENDED' });
      await expect(tx.commit()).rejects.toMatchObject({ code: 'TRANSACTION_ENDED' });
      await expectOnlyNextWrite();
    },
  );

  test('leaves the transaction open if a parameter alone is too large', async () => {
    const tx = await client.begin();
    const write = tx.execute(insert('?'), [new Uint8Array(valueBytes + 1)]);
    await expect(write).rejects.toMatchObject(TOO_BIG);
    await tx.execute(insert(1));
    await tx.commit();
    expect(await client.queryValue('SELECT group_concat(a) FROM t')).toBe('1');
  });

  test('fails a long write', async () => {
    const write = client.batch(`${insert(1)}; ${OVERSIZED}`, { slow: true });
    await expect(write).rejects.toMatchObject(TOO_BIG);
    await expectOnlyNextWrite();
  });

  test.each([true, false])(
    "rolls back a driver's transaction (page commits: %s)",
    async (commitsPages) => {
      const db = openTestConnection(new TestFile(node, { commitsPages }));
      onTestFinished(() => db.connection.close());
      await db.exec(`BEGIN; ${insert(1)}`);
      // The cluster's limit does not apply to the local run.
      await db.exec(OVERSIZED);
      await expect(db.exec(insert('zeroblob(3e9)'))).rejects.toMatchObject({
        codeName: 'SQLITE_TOOBIG',
      });
      for (const sql of [insert(2), 'SAVEPOINT s'])
        await expect(db.exec(sql)).rejects.toThrow('run ROLLBACK');
      await expect(db.exec('COMMIT')).rejects.toThrow('no transaction is active');
      await expectOnlyNextWrite();
    },
  );

  test.each([true, false])(
    'a driver drops a column beside an iterator, which keeps its rows (page commits: %s)',
    async (commitsPages) => {
      await client.batch(
        'CREATE TABLE wide (a, b, c); INSERT INTO wide VALUES (1, 2, 3), (4, 5, 6), (7, 8, 9)',
      );
      onTestFinished(async () => void (await client.execute('DROP TABLE wide')));
      const { connection } = openTestConnection(new TestFile(node, { commitsPages }));
      onTestFinished(() => connection.close());
      const statement = (await connection.prepareAsync('SELECT b FROM wide')).statement!;
      await statement.startAsync([]);
      const rows = [statement.next(false)];
      await connection.execAsync('ALTER TABLE wide DROP COLUMN a');
      rows.push(statement.next(false), statement.next(false), statement.next(false));
      expect(rows).toEqual([[2], [5], [8], undefined]);
      expect(await client.query('SELECT * FROM wide LIMIT 1')).toEqual([{ b: 2, c: 3 }]);
    },
  );
});

test('a server reads the previous engine only when it runs SQL', async () => {
  const unread = loadPreviousEngine(() => {
    throw new Error('it was read');
  });
  const { client, shutdown } = await startNode({
    storage: 'memory',
    log: 'silent',
    extraEngines: [unread],
  });
  onTestFinished(shutdown);
  await client.execute(TABLE);
  expect((await client.cluster.status()).engines!.available).toHaveLength(1);
  expect(() => unread.parts!.modules).toThrow('it was read');
});

test('the first statement on an fts5vocab table fails with its own error', async () => {
  const node = await startNode({ storage: 'memory', log: 'silent' });
  onTestFinished(() => node.shutdown());
  const { client } = node;
  await client.batch(
    'CREATE VIRTUAL TABLE f USING fts5 (a); CREATE VIRTUAL TABLE v USING fts5vocab (f, row)',
  );
  // The writer then connects to the table again.
  await client.batch(`${TABLE}; ALTER TABLE t ADD c`);
  const error = {
    code: 'SQL_ERROR',
    message: 'no such column: rowid',
    hint: expect.stringContaining('fts5vocab'),
  };
  await expect(client.query('SELECT rowid FROM v')).rejects.toMatchObject(error);
  await expect(client.execute('INSERT INTO t (a) SELECT rowid FROM v')).rejects.toMatchObject(
    error,
  );
  const refusal = { code: 'SQL_NOT_ALLOWED', message: expect.stringContaining('PRAGMA encoding') };
  await expect(client.query('EXPLAIN PRAGMA encoding')).rejects.toMatchObject(refusal);
  await expect(client.execute('EXPLAIN PRAGMA encoding')).rejects.toMatchObject(refusal);
});

test.each([
  ['log(a, 8)', '0.5', null, -3],
  ['log(2, a)', "'8x'", 3, null],
  ['length(substr(a, 1))', "x''", null, 0],
  ['round(a)', '0.49999999999999994', 1, 0],
  ["date(a, 'start of day')", "'2023-02-31'", '2023-02-31', '2023-03-03'],
  ["date(a, '+24:00')", "'2023-01-01'", '2023-01-01', '2023-01-02'],
  ["strftime('%Y', a)", "'-0001-01-01'", '-001', '-0001'],
  ['CAST(a AS REAL)', "'Inf'", 0, Infinity],
  ["printf('%#06x', a)", '1', '0x000001', '0x0001'],
])('the upgrade steps find and repair stored results of %s', (expression, input, before, after) => {
  const machine = open(PREVIOUS);
  run(machine, `ALTER TABLE t ADD g AS (${expression}) STORED`);
  run(machine, `CREATE INDEX i ON t (${expression})`);
  run(machine, insert(input));
  machine.setEngine(engineOf(CURRENT));
  expect(rowsOf(machine, 'PRAGMA integrity_check')).not.toEqual([['ok']]);
  run(machine, 'REINDEX');
  expect(rowsOf(machine, 'PRAGMA integrity_check')).toEqual([['ok']]);
  expect(rowsOf(machine, 'SELECT g FROM t')).toEqual([[before]]);
  run(machine, `UPDATE t SET a = a WHERE g IS NOT (${expression})`);
  expect(rowsOf(machine, 'SELECT g FROM t')).toEqual([[after]]);
});

test('a row that is rewritten before the switch keeps the default of an added column', () => {
  const machine = open(PREVIOUS);
  run(machine, 'INSERT INTO t (a) VALUES (1), (2)');
  run(machine, 'ALTER TABLE t ADD c TEXT DEFAULT 1.50');
  run(machine, 'UPDATE t SET c = c WHERE a = 1');
  machine.setEngine(engineOf(CURRENT));
  expect(rowsOf(machine, 'SELECT c FROM t')).toEqual([['1.50'], ['1.5']]);
});

test.each([
  ['3.54', PREVIOUS],
  ['3.55', CURRENT],
])('on %s, negative zero is stored as the INTEGER 0', (_, engine) => {
  const machine = open(engine);
  run(machine, 'CREATE TABLE typed (n INTEGER) STRICT');
  applyNext(machine, execute('INSERT INTO typed VALUES (?)', [-0]));
  expect(rowsOf(machine, 'SELECT n, typeof(n) FROM typed')).toEqual([[0, 'integer']]);
});
