/** Tests the pool with real threads and a manual clock. */

import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, expect, test } from 'vitest';
import { run, TEST_WALL } from '../../../test/support/entries.ts';
import { testThreads } from '../../../test/support/reader-threads.ts';
import type { Engine } from '../../../wasm/engine.ts';
import { loadSqliteEngine } from '../../../wasm/load/node.ts';
import { loadSqljsEngine } from '../../../wasm/load/sqljs-node.ts';
import { DEFAULT_LIMITS } from '../../config/limits.ts';
import { FEATURES } from '../../features/apply.ts';
import { silentLogger } from '../../platform/logger.ts';
import type { ReadRequest, StateMachine } from '../../state-machine/contract.ts';
import { openStateMachine } from '../../state-machine/state-machine.ts';
import type { QuorliteError } from '../../util/error.ts';
import type { SqlValue } from '../../wire/value.ts';
import { ThreadPool } from './thread-pool.ts';

const IDLE_MS = 10_000;

let machine: StateMachine;
let pool: ThreadPool;
let clock: { now: number };
let inForce: Engine;

function openMachine(engine: Engine): StateMachine {
  const readHost = { wallMs: () => TEST_WALL, monotonicMs: () => clock.now, random() {} };
  const opened = openStateMachine({
    features: FEATURES,
    engine,
    checkpoint: null,
    maxPageBytes: 2 ** 26,
    readHost,
  }).main;
  run(opened, 'CREATE TABLE t (n INTEGER)');
  return opened;
}

async function open(readerThreads: number): ReturnType<typeof testThreads> {
  inForce = loadSqliteEngine();
  clock = { now: 0 };
  machine = openMachine(inForce);
  const threads = await testThreads(5);
  pool = new ThreadPool(threads, {
    limits: { ...DEFAULT_LIMITS, readerThreads },
    get engine() {
      return inForce.parts!;
    },
    logger: silentLogger,
    now: () => clock.now,
  });
  return threads;
}

afterEach(() => {
  pool.close();
  machine.close();
});

interface Answer {
  readonly error: QuorliteError | null;
  readonly rows: SqlValue[][];
  readonly index: number;
}

function read(sql: string, more: Partial<ReadRequest> = {}, until = Infinity): Promise<Answer> {
  const request = { sql, deadlineMs: Infinity, maxRows: 100, maxBytes: 1e6, ...more };
  const rows: SqlValue[][] = [];
  let index = 0;
  return new Promise((resolve) => {
    const handle = pool.run({
      request,
      until,
      detach() {
        const detached = machine.detachRead!(request);
        index = detached.index;
        return detached;
      },
      events: {
        rows(batch) {
          rows.push(...batch);
          handle.more();
        },
        ended: (error) => resolve({ error, rows, index }),
        unavailable: () => resolve({ error: null, rows: [['unavailable']], index }),
      },
    });
  });
}

test('one thread runs successive reads, each on its own snapshot, and exits when idle', async () => {
  const threads = await open(2);
  for (let i = 1; i <= 5; i++) {
    run(machine, `INSERT INTO t VALUES (${i})`);
    const { rows, index } = await read('SELECT sum(n), count(*) FROM t WHERE n > ?', {
      params: [0],
    });
    expect([rows, index]).toEqual([[[(i * (i + 1)) / 2, i]], machine.applied.index]);
  }
  expect(threads.started).toBe(1);
  clock.now += IDLE_MS - 1;
  pool.expire();
  expect(pool.size).toBe(1);
  clock.now += 1;
  pool.expire();
  expect([pool.size, threads.running.length, pool.crashes]).toEqual([0, 0, 0]);
  expect((await read('SELECT max(n) FROM t')).rows).toEqual([[5]]);
  expect(threads.started).toBe(2);
});

test('a thread is replaced when its page store is closed, which frees the shared memory', async () => {
  const threads = await open(1);
  await read('SELECT count(*) FROM t');
  machine.close();
  machine = openMachine(inForce);
  run(machine, 'INSERT INTO t VALUES (7)');
  expect((await read('SELECT n FROM t')).rows).toEqual([[7]]);
  expect([threads.started, threads.running.length, pool.crashes]).toEqual([2, 1, 0]);
});

test('a thread is replaced after an engine switch, also while it is starting', async () => {
  const threads = await open(1);
  const hasFts5 = "SELECT sqlite_compileoption_used('ENABLE_FTS5')";
  const first = read(hasFts5);
  inForce = loadSqljsEngine();
  expect((await first).rows).toEqual([[0]]);
  inForce = loadSqliteEngine();
  expect((await read(hasFts5)).rows).toEqual([[1]]);
  expect([threads.started, pool.size, pool.crashes]).toEqual([3, 1, 0]);
});

test('an invalid read fails when it starts, and the thread survives', async () => {
  const threads = await open(1);
  const bad = [
    read('SELECT n FROM gone'),
    read('DELETE FROM t'),
    read('SELECT ?', { params: [] }),
    read('SELECT 1 UNION ALL SELECT 2', { maxRows: 1 }),
    read('SELECT zeroblob(1000)', { maxBytes: 999 }),
  ];
  const codes = (await Promise.all(bad)).map(({ error }) => error?.code);
  expect(codes).toEqual([
    'SQL_ERROR',
    'SQL_READ_ONLY',
    'BAD_REQUEST',
    'RESULT_TOO_LARGE',
    'RESULT_TOO_LARGE',
  ]);
  expect((await read('SELECT 1')).rows).toEqual([[1]]);
  expect([threads.started, pool.crashes]).toEqual([1, 0]);
});

test('without SharedArrayBuffer, reads fall back to the main thread', async () => {
  await open(1);
  const { SharedArrayBuffer: real } = globalThis;
  try {
    Reflect.deleteProperty(globalThis, 'SharedArrayBuffer');
    const answer = read('SELECT 1');
    expect(pool.isUsable).toBe(false);
    pool.expire();
    expect((await answer).rows).toEqual([['unavailable']]);
  } finally {
    globalThis.SharedArrayBuffer = real;
  }
});

test('pages stay pinned exactly as long as a read runs', async () => {
  await open(1);
  const { rows } = await read('SELECT count(*) FROM t');
  expect(rows).toEqual([[0]]);
  const held = (): number => {
    const { pageBytes = 0, pages = 0 } = machine.stats();
    return pageBytes - pages * 4096;
  };
  const endless = read(
    'WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c) SELECT count(*) FROM c, t',
    {},
    1,
  );
  while (pool.running === 0) await sleep(1);
  run(machine, 'INSERT INTO t VALUES (1)');
  expect(held()).toBeGreaterThan(0);
  clock.now = 1;
  pool.expire();
  expect((await endless).error?.code).toBe('SQL_TIMEOUT');
  expect(held()).toBe(0);
});
