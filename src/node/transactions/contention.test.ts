import { expect, test } from 'vitest';
import { encodeStatement } from '../../wire/transaction-steps.ts';
import { type Attempt, Contention, type Origin } from './contention.ts';

const SQL = 'SELECT n FROM t1 WHERE id = ?';
const CONFLICT: Attempt = { isConflict: true, turn: null, hasOverrun: false, durationMs: 10 };
const SUCCESS: Attempt = { ...CONFLICT, isConflict: false };

function origin(sql = SQL, { owner = '', database = 0, value = 1 } = {}): Origin {
  return { payer: { owner, database }, statement: encodeStatement(sql, [value]) };
}

function heated(hot = origin(), contention = new Contention()): Contention {
  for (let count = 0; count < 4; count++) contention.record(hot, CONFLICT, 0);
  return contention;
}

test('a kind is a database, a token and a first statement without its values', () => {
  const contention = heated(origin("SELECT n FROM t1 WHERE id IN (1, 2) AND s = 'a'"));
  const takesTurn = (sql: string, more = {}) => contention.admit(origin(sql, more), 0) !== null;
  const alike = "SELECT n FROM t1 WHERE id IN (-30.5, ?, 7) AND s = 'b c'";
  expect(takesTurn(alike, { value: 2 })).toBe(true);
  expect(takesTurn(alike.replace('t1', 't2'))).toBe(false);
  expect(takesTurn(alike, { owner: 'other' })).toBe(false);
  expect(takesTurn(alike, { database: 1 })).toBe(false);
});

test('probes follow a number of turns or some time, and their successes end the turns', () => {
  const contention = heated();
  const turns = Array.from({ length: 200 }, () => contention.admit(origin(), 0));
  expect([turns.indexOf(null), turns.lastIndexOf(null)]).toEqual([128, 128]);
  const other = origin(SQL, { value: 2 });
  expect(contention.admit(other, 1000)).toBe(null);
  expect(contention.admit(other, 1000)).not.toBe(null);
  contention.record(other, SUCCESS, 1000);
  expect([contention.admit(other, 1000), contention.admit(other, 1000)]).toEqual([null, null]);
});

test('turns that conflict block writes for a while, and for twice as long the next time', () => {
  const contention = heated();
  function blockingTurns(): number {
    const turn = contention.admit(origin(), 0);
    for (let count = 0; count < 3; count++) contention.record(origin(), { ...CONFLICT, turn }, 0);
    return Array.from({ length: 300 }, () => contention.admit(origin(), 0)).filter(
      (it) => it?.blocksWrites,
    ).length;
  }
  expect([blockingTurns(), blockingTurns()]).toEqual([64, 128]);
});

test('a kind that rarely conflicts gives the lock to a repeated loser, but not often', () => {
  const contention = new Contention();
  function lose(value: number, now: number): void {
    contention.record(origin(SQL, { value }), CONFLICT, now);
    for (let count = 0; count < 8; count++) contention.record(origin(), SUCCESS, now);
  }
  const blocks = (value: number) => contention.admit(origin(SQL, { value }), 0)?.blocksWrites;
  lose(5, 0);
  expect(blocks(5)).toBe(undefined);
  lose(5, 10);
  expect([blocks(1), blocks(5), blocks(5)]).toEqual([undefined, true, undefined]);
  lose(5, 20);
  expect(blocks(5)).toBe(undefined);
  // Each attempt of this loser begins with another value.
  lose(6, 100);
  lose(7, 200);
  expect([blocks(8), blocks(9)]).toEqual([true, undefined]);
});

test('one database cannot make the leader forget the kinds of another, and old kinds are forgotten', () => {
  const contention = heated(origin(SQL, { database: 1 }));
  for (let count = 0; count < 5000; count++)
    contention.record(origin(`SELECT c${count}`), CONFLICT, 0);
  expect(contention.size).toBe(2048);
  heated(origin(SQL, { database: 2 }), heated(origin(), contention));
  for (const database of [0, 1, 2])
    expect(contention.admit(origin(SQL, { database }), 0)).not.toBe(null);
  contention.forgetOld(60_000);
  expect(contention.size).toBe(0);
});
