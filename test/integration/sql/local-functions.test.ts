/** JavaScript functions of the option `functions`. */
import { describe, expect, onTestFinished, test } from 'vitest';
import { DEFAULT_LIMITS } from '../../../src/config/limits.ts';
import {
  connect,
  type NodeConfig,
  type ReadFunctions,
  startNode,
} from '../../../src/exports/index.ts';
import { ReadGate } from '../../../src/node/reads/read-gate.ts';
import { ApplyWaiters } from '../../../src/node/replica/apply-waiters.ts';
import type { StateMachine } from '../../../src/state-machine/contract.ts';
import type { QuorliteError } from '../../../src/util/error.ts';
import { all, codeOf } from '../../support/access.ts';

async function start(functions: ReadFunctions, config: NodeConfig = {}) {
  const node = await startNode({ storage: 'memory', log: 'silent', functions, ...config });
  onTestFinished(() => node.shutdown());
  await node.client.ready();
  return node;
}

function errorOf(work: Promise<unknown>): Promise<unknown> {
  return work.then(
    () => null,
    ({ code, message, hint, outcome }: QuorliteError) => ({ code, message, hint, outcome }),
  );
}

const twice = (n: number): number => 2 * n;

describe.each(['sqlite', 'sqljs'] as const)('on %s', (engine) => {
  test('values pass in both directions', async () => {
    const functions = {
      same: (value: unknown) => value as null,
      none: () => undefined,
      yes: () => true,
    };
    const { client } = await start(functions, { engine });
    const values = [
      null,
      7,
      2 ** 40,
      -(2n ** 63n),
      1.5,
      '',
      'é\0🦊',
      'x'.repeat(1e6),
      new Uint8Array(0),
      Uint8Array.of(0, 255),
    ];
    for (const value of values) {
      const sql = 'SELECT SAME(?1) AS v, typeof(same(?1)) = typeof(?1) AS fits';
      expect(await client.queryOne(sql, [value])).toEqual({ v: value, fits: 1 });
    }
    expect(await client.queryOne('SELECT none() AS a, yes(1, 2) AS b')).toEqual({ a: null, b: 1 });
  });

  test('a failing function fails only its statement', async () => {
    let nested: Promise<string> | undefined;
    const failing = {
      throws: () => {
        throw new Error('mine');
      },
      throws_oddly: () => {
        throw Object.create(null);
      },
      overflows: (): number => failing.overflows() + 1,
      rejects: () => Promise.reject(new Error('later')),
      object: () => ({}),
      huge: () => 2n ** 63n,
    };
    const queries = (): null => {
      nested = codeOf(client.query('SELECT twice(1)', [], { consistency: 'stale' }));
      return null;
    };
    const { client } = await start({ ...(failing as object), twice, queries }, { engine });
    await client.batch('CREATE TABLE t (n); INSERT INTO t VALUES (1), (2)');
    const stream = client.stream('SELECT twice(n) AS n FROM t')[Symbol.asyncIterator]();
    expect((await stream.next()).value).toEqual({ n: 2 });
    for (const name of Object.keys(failing))
      expect(await codeOf(client.query(`SELECT ${name}()`)), name).toBe('SQL_ERROR');
    await expect(client.query('SELECT throws()')).rejects.toThrow(/mine/);
    expect(await client.queryColumn('SELECT ifnull(queries(), n) FROM t')).toEqual([1, 2]);
    expect(await nested).toMatch(/^(OK|BAD_REQUEST)$/);
    expect((await stream.next()).value).toEqual({ n: 4 });
    await stream.return?.();
  });
});

test('writes and transactions fail in the same way with and without the function', async () => {
  const errors: unknown[][] = [];
  for (const functions of [{ twice }, {}]) {
    const { client } = await start(functions);
    await client.execute('CREATE TABLE t (n)');
    const tx = await client.begin();
    const found = [await errorOf(tx.query('SELECT twice(1)'))];
    await tx.rollback();
    for (const sql of [
      'INSERT INTO t VALUES (twice(1))',
      'CREATE INDEX i ON t (twice(n))',
      'CREATE TABLE u (n CHECK (twice(n)))',
      'CREATE TABLE u (n, m AS (twice(n)))',
    ])
      found.push(await errorOf(client.execute(sql)));
    errors.push(found);
  }
  const refusal = {
    code: 'SQL_ERROR',
    outcome: 'not-applied',
    hint: expect.stringMatching(/reads/),
  };
  expect(errors[0]).toMatchObject(Array(5).fill(refusal));
  expect(errors[0]).toEqual(errors[1]);
});

test('views, triggers and defaults cannot use one', async () => {
  const node = await start({ twice }, { listen: '127.0.0.1:0' });
  const remote = connect(node.url);
  onTestFinished(() => remote.close());
  await remote.execute('CREATE TABLE t (n)');
  for (const db of [node.client, remote]) {
    for (const sql of [
      'CREATE VIEW v AS SELECT 1, "Twice" /**/ (n) FROM t',
      'CREATE TRIGGER r AFTER INSERT ON t BEGIN SELECT 1; UPDATE t SET n = twice(n); END',
      'CREATE TABLE u (n DEFAULT (twice(1)))',
    ]) {
      expect(await codeOf(db.execute(sql))).toBe('SQL_ERROR');
      expect(await codeOf(db.batch(`INSERT INTO t VALUES (1); ${sql}`))).toBe('SQL_ERROR');
      expect(await codeOf(db.txn([{ sql }]))).toBe('SQL_ERROR');
      expect(await codeOf(db.migrate([{ id: 1, name: 'a', sql }]))).toBe('SQL_ERROR');
      const tx = await db.begin();
      expect(await codeOf(tx.execute(sql))).toBe('SQL_ERROR');
      expect(tx.isOpen).toBe(false);
      await db.execute('INSERT INTO t VALUES (2)');
    }
  }
  expect(await remote.queryColumn('SELECT twice(n) FROM t')).toEqual(Array(6).fill(4));
  expect(await remote.queryColumn('SELECT name FROM sqlite_schema')).toEqual(['t']);
  // Other things may have the same name.
  await remote.batch(`CREATE TABLE twice (a twice(3), b DEFAULT 'twice(1)' REFERENCES twice (a));
    CREATE INDEX i ON twice (a); CREATE VIEW w AS WITH x AS (SELECT 1), twice(a) AS (SELECT 2) SELECT * FROM twice;
    CREATE TRIGGER r AFTER DELETE ON t BEGIN INSERT INTO twice (a) VALUES (1); END`);
  await remote.import(Buffer.from('CREATE VIEW v AS SELECT twice(1)'));
  expect(await codeOf(remote.query('SELECT * FROM v'))).toBe('SQL_ERROR');
});

test('long reads, large statements and streams stay where the function is', async () => {
  const { client } = await start(
    { twice },
    { limits: { readerThreads: 1, readSliceMs: 1 }, electionMs: 60_000 },
  );
  const series = 'FROM generate_series(1, 30000)';
  const sum = 30_000 * 30_001;
  const reads = [1, 2, 3].map(() => client.queryColumn(`SELECT sum(twice(value)) ${series}`));
  expect(await Promise.all(reads)).toEqual([[sum], [sum], [sum]]);
  expect(await all(client.stream(`SELECT sum(twice(value)) AS n ${series}`))).toEqual([{ n: sum }]);
  const large = `SELECT twice(1) ${' UNION SELECT 2 WHERE 1 IN (1 + 1, 2 + 2, 3 + 3, 4 + 4, 5 + 5)'.repeat(240)}`;
  expect(await client.queryColumn(`${large} -- ${'x'.repeat(200_000)}`)).toEqual([2]);
  const endless = client.query('SELECT sum(twice(value)) FROM generate_series(1)', [], {
    timeoutMs: 200,
  });
  expect(await codeOf(endless)).toMatch(/TIMEOUT$/);
});

test('a stalled node forwards only the reads without one', () => {
  const forwarded: string[] = [];
  const forward = ({ sql }: { sql: string }) => {
    forwarded.push(sql);
    return () => {};
  };
  const gate = new ReadGate({
    limits: DEFAULT_LIMITS,
    electionMs: 1000,
    applyWaiters: new ApplyWaiters(1),
    stateMachine: () =>
      ({ callsLocalFunction: (sql: string) => sql === 'local' }) as unknown as StateMachine,
    now: () => 0,
    wake: () => {},
    soon: () => {},
    lagMs: () => 0,
    history: () => '',
    isStalled: () => true,
    elsewhere: () => ({ query: forward, stream: forward }),
  });
  for (const sql of ['local', 'plain'])
    gate.query({ sql, consistency: 'session', minIndex: 2, timeoutMs: 100 }, () => {});
  gate.expire(true);
  expect(forwarded).toEqual(['plain']);
});

test('results are not cached, and live queries follow their tables', async () => {
  let calls = 0;
  const { client } = await start({ next_number: () => ++calls, twice });
  const read = () => client.query('SELECT next_number() AS n', [], { cache: true });
  expect(await read()).not.toEqual(await read());
  await client.execute('CREATE TABLE t (n)');
  const live = client.live('SELECT twice(n) AS n FROM t');
  expect((await live.next()).value).toEqual([]);
  await client.execute('INSERT INTO t VALUES (4)');
  expect((await live.next()).value).toEqual([{ n: 8 }]);
  await live.return();
});

test('an observer has functions of its own', async () => {
  const node = await start({}, { listen: '127.0.0.1:0' });
  const { client } = await start({ twice }, { observe: [node.url], listen: false });
  await node.client.execute('CREATE TABLE t (n)');
  const linearizable = { consistency: 'linearizable' } as const;
  await node.client.execute('INSERT INTO t VALUES (2)');
  expect(await client.queryColumn('SELECT twice(?) FROM t', [2], linearizable)).toEqual([4]);
  await node.client.execute('UPDATE t SET n = 3');
  const rows = client.stream('SELECT twice(n) AS n FROM t', [], linearizable);
  expect(await all(rows)).toEqual([{ n: 6 }]);
  expect(await codeOf(node.client.query('SELECT twice(2)'))).toBe('SQL_ERROR');
});

test.each([{ LOWER: twice }, { 'a b': twice }, { a: 1 }, { a: twice, A: twice }, [twice], 'file'])(
  'invalid functions are refused: %#',
  async (functions) => {
    expect(await codeOf(start(functions as never))).toBe('CONFIG_INVALID');
  },
);
