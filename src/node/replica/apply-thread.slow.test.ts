/**
 * Tests that long entries give the same results in real apply threads, whatever happens to the
 * thread.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, expect, test } from 'vitest';
import type { TestCommand } from '../../../test/support/entries.ts';
import {
  applyNext,
  entryOf,
  execute,
  openTestMachine,
  raiseLevel,
} from '../../../test/support/entries.ts';
import { eventsBehind } from '../../../test/support/feed-reader.ts';
import { type TestThreads, testThreads } from '../../../test/support/reader-threads.ts';
import type { Engine } from '../../../wasm/engine.ts';
import { loadSqliteEngine } from '../../../wasm/load/node.ts';
import { loadSqljsEngine } from '../../../wasm/load/sqljs-node.ts';
import { createLogger } from '../../platform/logger.ts';
import { createNodePlatform } from '../../runtime/servers/platform.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import { engineOf } from '../../state-machine/database/engines.ts';
import { ADD, GET } from '../../wire/modules/counters.ts';
import { CREATE as CREATE_DATABASE, FORK } from '../../wire/modules/databases.ts';
import type { Operation } from '../../wire/operation.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import { applyThreadOver } from './apply-thread.ts';

const { clock, timers } = createNodePlatform();

let threads: TestThreads;
/** `threaded` has an apply thread, and `alone` does not. */
let threaded: StateMachine;
let alone: StateMachine;
let events: string[];
let extraEngines: Engine[] = [];

/** `now` is the main thread's clock. */
async function open(entry?: URL, now = (): number => clock.monotonicMs()): Promise<void> {
  threads = await testThreads(3, entry);
  events = [];
  const logger = createLogger({
    level: 'info',
    format: 'json',
    wallMs: () => 0,
    write: (line) => events.push(JSON.parse(line).event),
  });
  const thread = applyThreadOver(threads)!({
    get engine() {
      return threaded.engine.parts!;
    },
    clock,
    timers,
    logger,
  });
  const scheduler = { now, soon: (run: () => void) => timers.soon(run) };
  threaded = openTestMachine({ scheduler, thread, extraEngines });
  alone = openTestMachine({ extraEngines });
}

afterEach(() => {
  threaded.close();
  alone.close();
  expect(threads.running).toHaveLength(0);
});

/**
 * Applies an entry to both machines and compares the results. `meanwhile` is polled until it
 * finishes.
 */
async function apply(
  operations: readonly (Operation | TestCommand)[],
  meanwhile: () => void = () => {},
): Promise<CommandOutcome[]> {
  const outcomes: CommandOutcome[] = [];
  let ended = false;
  threaded.apply(
    entryOf({ index: threaded.applied.index + 1, elapsed: threaded.elapsed + 1 }, operations),
    (ordinal, outcome) => {
      outcomes[ordinal] = outcome;
    },
    (error) => {
      expect(error).toBeNull();
      ended = true;
    },
  );
  for (; !ended; await sleep(1)) meanwhile();
  expect(outcomes).toEqual(applyNext(alone, ...operations));
  expect(threaded.databaseHash()).toBe(alone.databaseHash());
  return outcomes;
}

const left = (): number => threaded.stats()['leftEntries']!;

const CREATE = 'CREATE TABLE t (id INTEGER PRIMARY KEY, name UNIQUE, r DEFAULT (random()))';
/** Long enough for several time slices. */
const FILL = `WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 12000)
  INSERT INTO t (name) SELECT printf('%050d', i) FROM n`;

test('the thread starts as soon as a database has writeSteps', async () => {
  await open();
  for (const machine of [threaded, alone]) raiseLevel(machine);
  const create = (...params: string[]) =>
    apply([{ op: 'call', code: CREATE_DATABASE.code, params }]);
  await create('trusted');
  expect(threads.running).toHaveLength(0);
  await create('tenant', '{"writeSteps":1000}');
  expect(threads.running).toHaveLength(1);
});

test('after two slow entries, the next goes to the thread without an attempt', async () => {
  await open(undefined, () => 0);
  await apply([execute(CREATE)]);
  const [slow, quick] = [`${FILL} WHERE true ON CONFLICT DO UPDATE SET r = 1`, 'DELETE FROM t'];
  const counts: number[] = [];
  for (const sql of [slow, quick, slow, slow, quick, quick]) {
    await apply([execute(sql)]);
    counts.push(left());
  }
  expect(counts).toEqual([1, 1, 2, 3, 4, 4]);
});

test("the thread does not reuse one database's cached pages for another", async () => {
  await open();
  for (const machine of [threaded, alone]) raiseLevel(machine);
  await apply([execute(CREATE)]);
  await apply([{ op: 'call', code: FORK.code, params: ['main', 'copy'] }]);
  await apply([execute(FILL)]);
  const [outcome] = await apply([{ operation: execute(FILL), extras: { database: 1 } }]);
  expect(outcome!.ok).toBe(true);
  expect([left(), threaded.databases.get(1)!.stats()['leftEntries']]).toEqual([1, 1]);
  expect(threaded.databases.hash()).toBe(alone.databases.hash());
});

test('a long entry runs in the thread, and later entries see its result', async () => {
  await open();
  await apply([execute(CREATE)]);
  expect(left()).toBe(0);
  await apply([
    execute('INSERT INTO t (name) VALUES (1)'),
    execute(FILL),
    execute('SELECT max(id) FROM t'),
  ]);
  expect(left()).toBe(1);
  await apply([execute('UPDATE t SET name = name || hex(zeroblob(60)) RETURNING id')]);
  await apply([execute('CREATE INDEX late ON t (r, name)')]);
  await apply([execute('DELETE FROM t WHERE id > 10000')]);
  await apply([execute('VACUUM')]);
  const before = left();
  expect(before).toBeGreaterThan(2);
  await apply([execute('INSERT INTO t (name) VALUES (2) RETURNING *')]);
  expect(left()).toBe(before);
  expect(threads.started).toBe(1);
});

test.each([0, 1000])('a thread that starts %i ms ahead of a large entry applies it', async (ms) => {
  await open();
  await apply([execute(CREATE)]);
  threaded.expectEntry(100_000);
  expect(threads.started).toBe(0);
  threaded.expectEntry(10_000_000);
  expect(threads.started).toBe(1);
  await sleep(ms);
  await apply([execute(FILL)]);
  expect([left(), threads.started, events]).toEqual([1, 1, []]);
});

test('the thread is replaced after an engine switch', async () => {
  extraEngines = [loadSqliteEngine(), loadSqljsEngine()];
  await open();
  await apply([execute(CREATE)]);
  // SQL of this length always goes to the thread. Its rows show which engine ran it.
  const rows = Array.from({ length: 18_000 }, (_, i) => `('n${i}')`);
  const insert = execute(`INSERT INTO t (name)
    SELECT column1 || sqlite_compileoption_used('ENABLE_FTS5') FROM (VALUES ${rows})`);
  await apply([insert]);
  const other = extraEngines.find((engine) => engine !== alone.engine)!;
  for (const machine of [threaded, alone]) machine.setEngine(engineOf(other));
  expect(await apply([insert])).toMatchObject([{ ok: true }]);
  expect([left(), threads.started]).toEqual([2, 2]);
});

test('the change feed is the same with a thread, and many captured rows move an entry there', async () => {
  await open();
  for (const machine of [threaded, alone]) raiseLevel(machine);
  await apply([{ op: 'settings', patch: { changeMs: 1e9 } }, execute(CREATE)]);
  await apply([execute('INSERT INTO t (name) VALUES (1)'), execute(FILL), execute(FILL)]);
  await apply([execute('DELETE FROM t')]);
  expect(left()).toBe(2);
  await apply([execute('INSERT INTO t (name) VALUES (1)')]);
  expect(eventsBehind(threaded, 0).flatMap(({ changes }) => changes)).toHaveLength(24_003);
});

test('long SQL is compiled in the thread, and a failure there leaves no changes', async () => {
  await open();
  await apply([execute(CREATE)]);
  const rows = Array.from({ length: 18_000 }, (_, i) => `('n${i}')`);
  await apply([execute(`INSERT INTO t (name) VALUES ${rows}`)]);
  const [outcome] = await apply([execute(`INSERT INTO t (name) VALUES ${rows.reverse()}`)]);
  expect(outcome).toMatchObject({ ok: false, error: { code: 'SQL_CONSTRAINT' } });
  const batch = `INSERT INTO t (name) VALUES (7); ${FILL}; ${FILL}`;
  for (const atomic of [true, false]) await apply([{ op: 'batch', sql: batch, atomic }]);
  expect(left()).toBe(4);
});

test('an entry whose thread crashes is applied on the main thread', async () => {
  await open();
  await apply([execute(CREATE)]);
  await apply([execute(FILL)]);
  let polls = 0;
  await apply([execute('UPDATE t SET name = -id')], () => {
    // Pages are in transit by then.
    if (polls++ === 20) threads.running[0]!.crash();
  });
  expect(left()).toBe(1);
  expect(events).toEqual(['apply thread exited']);
  await apply([execute('UPDATE t SET name = id')]);
  expect(left()).toBe(2);
  expect(threads.started).toBe(2);
});

test('after a thread fails to start, no other is tried', async () => {
  await open(new URL('data:text/javascript,throw new Error("broken")'));
  await apply([execute(CREATE)]);
  await apply([execute(FILL)]);
  await apply([execute('UPDATE t SET name = id')]);
  expect(threads.started).toBe(1);
  expect(events).toEqual(['cannot start the apply thread: long writes will delay other requests']);
});

test('closing the state machine during an entry suppresses its callback', async () => {
  await open();
  await apply([execute(CREATE)]);
  const ends: unknown[] = [];
  threaded.apply(entryOf({ index: 2 }, [execute(FILL)]), null, (error) => ends.push(error));
  await sleep(50);
  threaded.close();
  await sleep(50);
  expect(ends).toEqual([]);
});

const add: Operation = { op: 'call', code: ADD.code, params: ['n', 1, null, null, null] };
/** Counts up to `most`, stores the count as a row's name, and runs `sql`. */
const counted = (sql: string, most: number | null = null): Operation => ({
  op: 'txn',
  statements: [
    { sql: ADD.name, params: ['n', 1, null, null, most], call: true },
    { sql: 'INSERT INTO t (name) VALUES (?)', params: [{ $ref: { statement: 0, column: 0 } }] },
    { sql },
  ],
});

test.each<[string, Operation[], { ok: string; count: number; left: number }]>([
  ['beside it', [add, execute(FILL), add], { ok: '+++', count: 2, left: 1 }],
  [
    'in its transaction',
    [add, counted(FILL), counted('SELECT 1')],
    { ok: '+++', count: 3, left: 1 },
  ],
  [
    'that refuse a transaction',
    [counted(FILL), counted('SELECT 1', 1), add],
    { ok: '+-+', count: 2, left: 1 },
  ],
  ['whose SQL fails', [counted(FILL), counted('no SQL'), add], { ok: '+-+', count: 2, left: 1 }],
  [
    'that depend on failed SQL',
    [execute(FILL), counted('no SQL'), counted('SELECT 1', 1)],
    { ok: '+-+', count: 1, left: 0 },
  ],
])('a long statement with module operations %s', async (_, operations, wanted) => {
  await open();
  for (const machine of [threaded, alone]) raiseLevel(machine);
  await apply([execute(CREATE)]);
  const count = (): unknown => threaded.readModule(GET.name, ['n']).rows[0]![0];
  const outcomes = await apply(operations, () => expect(count()).toBe(0));
  const ok = outcomes.map((outcome) => (outcome.ok ? '+' : '-')).join('');
  expect({ ok, count: count(), left: left() }).toEqual(wanted);
  await apply([execute('UPDATE t SET name = name || hex(zeroblob(60))'), add]);
});

test('one instruction that reads many pages moves to the thread only if that is slow', async () => {
  let [nowMs, stepMs] = [0, 0];
  await open(undefined, () => (nowMs += stepMs));
  for (const machine of [threaded, alone]) raiseLevel(machine);
  await apply([execute('CREATE TABLE pages (x)')]);
  const fill = execute('INSERT INTO pages SELECT zeroblob(3900) FROM generate_series(1, 2000)');
  const counts: number[] = [];
  for (const ms of [0, 10]) {
    stepMs = 0;
    await apply([fill]);
    stepMs = ms;
    await apply([execute('DELETE FROM pages')]);
    counts.push(left());
  }
  expect(counts).toEqual([0, 1]);
});

test('a statement with few steps moves to the thread only if those steps are slow', async () => {
  let [nowMs, stepMs] = [0, 0];
  await open(undefined, () => (nowMs += stepMs));
  const fill = execute(
    'INSERT INTO slow WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT 2000) SELECT x FROM c',
  );
  await apply([execute('CREATE TABLE slow (x)'), fill]);
  expect(threads.running).toHaveLength(0);
  stepMs = 4;
  await apply([execute('INSERT INTO slow VALUES (1)')]);
  expect(threads.running).toHaveLength(0);
  expect(await apply([fill])).toMatchObject([{ ok: true }]);
  expect(threads.running).toHaveLength(1);
});
