import { expect, test } from 'vitest';
import { fakeSnapshot, holderOf, pendingWrite, requestOf } from '../../../test/support/holders.ts';
import { QuorliteError } from '../../util/error.ts';
import { encodeStatement, FLAG_LOCK_ONLY } from '../../wire/transaction-steps.ts';
import type { ActiveDatabase, Holder, Transaction } from './holder.ts';
import type { Host } from './host.ts';
import { Reports } from './reports.ts';
import { WriteLock } from './write-lock.ts';

const STOPPED = new QuorliteError('ABORTED', 'stopped');

/** A database in which `holder` has the lock, and has run an UPDATE since the time 0. */
function setUp() {
  const clock = { now: 0 };
  const logged: object[] = [];
  const ended: [Holder, QuorliteError][] = [];
  let draws = 0;
  const entropy = { fill: (bytes: Uint8Array) => bytes.fill(++draws) };
  const logger = { info: (event: string, fields: object) => logged.push({ event, ...fields }) };
  const options = { platform: { entropy }, logger };
  const host = {
    options,
    replica: { stateMachine: { main: {} } },
    now: () => clock.now,
  } as unknown as Host;
  const ignore = (): void => {};
  const deps = {
    enqueue: ignore,
    sqlWrites: () => 0,
    whenDrained: ignore,
    betweenEntries: ignore,
    granted: ignore,
  };
  const long = { current: null, running: null as object | null, waiting: 0, cancel: () => false };
  const database = { lock: new WriteLock<Holder>(deps), long } as unknown as ActiveDatabase;
  const holder = holderOf(requestOf({ action: 'immediate' }), database) as Transaction;
  const bytes = encodeStatement('UPDATE t SET v = 7', undefined);
  const { command } = requestOf({ action: 'statement', statement: bytes });
  const statement = { bytes, position: 0, flags: 0, wall: 0, digest: 0 };
  database.lock.acquire(holder);
  holder.snapshot = fakeSnapshot();
  const work = { command, statement, arrivedAt: 0, since: 0, runMs: 0 };
  holder.state = { name: 'running', work };
  const reports = new Reports(host, (...end) => ended.push(end));
  return { reports, database, long, holder, statement, clock, logged, ended };
}

test("the holder's statement is a long write after 100 ms, with one id and no values", () => {
  const { reports, database, holder, clock } = setUp();
  clock.now = 99;
  expect(reports.longWrite(database)).toBeNull();
  clock.now = 100;
  const write = reports.longWrite(database);
  expect(write).toMatchObject({ sql: 'UPDATE t SET v = ?', startedAt: 0 });
  expect(reports.longWrite(database)).toBe(write);
  // It waits for earlier writes to be applied.
  holder.snapshot = null;
  expect(reports.longWrite(database)).toBeNull();
});

test("the holder's statement is logged once, after a second, as a transaction", () => {
  const { reports, database, clock, logged } = setUp();
  for (clock.now of [999, 1000, 2000]) reports.log(database, clock.now);
  const event = 'a transaction holds the write lock: other SQL writes wait';
  expect(logged).toMatchObject([{ event, sql: 'UPDATE t SET v = ?', ms: 1000 }]);
});

test('only the id that was reported cancels the statement', () => {
  const { reports, database, holder, clock, ended } = setUp();
  clock.now = 100;
  const { id } = reports.longWrite(database)!;
  expect(reports.cancel(database, id + 1, STOPPED)).toBe(false);
  expect(reports.cancel(database, id, STOPPED)).toBe(true);
  expect(ended).toEqual([[holder, STOPPED]]);
});

test('the list shows the state and the newest statement of each holder', () => {
  const { reports, database, holder, statement, ended } = setUp();
  const bare = holderOf(requestOf({ action: 'immediate', flags: FLAG_LOCK_ONLY }), database);
  const idle = holderOf(requestOf({ action: 'deferred' }), database) as Transaction;
  database.lock.acquire(bare);
  database.lock.hold(pendingWrite());
  idle.state = { name: 'idle', since: 0 };
  idle.transcript.push(statement);
  const list = [...reports.running([holder, bare, idle], [database])];
  expect(
    list.map(({ mode, state, sql, waitingWriters }) => [mode, state, sql, waitingWriters]),
  ).toEqual([
    ['immediate', 'running', 'UPDATE t SET v = 7', 2],
    ['immediate', 'waiting', 'BEGIN IMMEDIATE', undefined],
    ['deferred', 'idle', 'UPDATE t SET v = 7', undefined],
  ]);
  list[1]!.cancel!(STOPPED);
  expect(ended).toMatchObject([
    [{ kind: 'lock' }, { code: 'TRANSACTION_ENDED', retryable: false }],
  ]);
});

test('a trial is listed with its progress', () => {
  const { reports, database, long } = setUp();
  long.running = { status: { token: '', steps: 5, maxSteps: 9 }, isProposed: true };
  long.waiting = 3;
  const progress = { steps: 5, maxSteps: 9 };
  expect([...reports.running([], [database])]).toMatchObject([
    { kind: 'write', state: 'committed', token: null, waitingWriters: 3, progress },
  ]);
});
