/** Sessions and idempotency keys across databases. The machine restarts before every entry. */
import { afterEach, beforeEach, expect, test } from 'vitest';
import {
  applyEntry,
  applyNext,
  entryOf,
  execute,
  MemoryCheckpoint,
  openTestMachine,
  raiseLevel,
  type TestCommand,
} from '../../../test/support/entries.ts';
import { hardStepLimit } from '../../../wasm/limits.ts';
import { QuorliteError } from '../../util/error.ts';
import { KEY_HASH_BYTES } from '../../wire/command.ts';
import { EMPTY_MEMBERSHIP } from '../../wire/membership.ts';
import { CREATE, DELETE, FORK, SET_LIMITS } from '../../wire/modules/databases.ts';
import { ERASE } from '../../wire/modules/erasures.ts';
import type { Operation } from '../../wire/operation.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import * as Since from '../../wire/since.ts';
import type { StateMachine } from '../contract.ts';
import { ErasureStep } from '../steps/erasure/step.ts';
import { isDeferred, isPostponed } from './deferral.ts';

const SHORT = execute('SELECT 1');
const LONG = execute('WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT max(i) FROM n');
const key = { scope: '', key: 'k', hash: new Uint8Array(KEY_HASH_BYTES) };
let machine: StateMachine;

function apply(command: TestCommand | Operation): CommandOutcome {
  const checkpoint = new MemoryCheckpoint().add(machine.cut(0, EMPTY_MEMBERSHIP)).content();
  machine.close();
  machine = openTestMachine({ checkpoint });
  return applyNext(machine, command)[0]!;
}

function send(
  database: number,
  sequence: number,
  operation: Operation,
  error?: QuorliteError,
): string {
  const outcome = apply({
    session: 5,
    sequence,
    operation,
    extras: { database, resolution: error && { error } },
  });
  if (outcome.ok) return 'ok';
  return isDeferred(outcome) ? 'deferred' : isPostponed(outcome) ? 'postponed' : outcome.error.code;
}

function start(level?: number): void {
  machine = openTestMachine();
  raiseLevel(machine, level);
  apply({ op: 'settings', patch: { softSteps: 100, hardSteps: hardStepLimit(100) } });
  apply({ op: 'openSession', session: 5 });
  for (const name of ['a', 'b']) apply({ op: 'call', code: CREATE.code, params: [name] });
}

function catalog({ code }: { code: number }, ...params: string[]): void {
  expect(apply({ op: 'call', code, params }).ok).toBe(true);
}

function withKey(name: string, text: string, operation = SHORT, hash = key.hash): string {
  const database = machine.databases.find(name)!.database.id;
  const outcome = apply({ key: { ...key, key: text, hash }, operation, extras: { database } });
  return outcome.ok ? 'ok' : outcome.error.code;
}

/** The keys and values of a full checkpoint. */
function stored(): string {
  const cut = machine.cut(0, EMPTY_MEMBERSHIP);
  const parts = cut.sections.flatMap(({ entries }) => [...entries()].flat());
  cut.release();
  return parts.map((bytes) => new TextDecoder().decode(bytes ?? undefined)).join();
}

beforeEach(() => start());

afterEach(() => machine.close());

test('each database has its own idempotency keys', () => {
  const indexes = () =>
    [0, 1, 2].map((database) => apply({ key, operation: SHORT, extras: { database } }).index);
  const first = indexes();
  expect(new Set(first).size).toBe(3);
  expect(indexes()).toEqual(first);
});

test('the limit keys bounds all tokens of a database together, until its keys expire', () => {
  apply({ op: 'call', code: SET_LIMITS.code, params: ['a', '{"keys":2}'] });
  function codeOf(database: number, scope: string): string {
    const outcome = apply({ key: { ...key, scope }, operation: SHORT, extras: { database } });
    return outcome.ok ? 'ok' : outcome.error.code;
  }
  const tokens = ['x', 'y', 'z', 'x'];
  expect(tokens.map((scope) => codeOf(1, scope))).toEqual(['ok', 'ok', 'OVERLOADED', 'ok']);
  expect(tokens.map((scope) => codeOf(2, scope))).toEqual(['ok', 'ok', 'ok', 'ok']);
  const elapsed = machine.elapsed + machine.settings()['keyMs']!;
  const later = ['u', 'v', 'w'].map((scope) => ({
    key: { ...key, scope },
    operation: SHORT,
    extras: { database: 1 },
  }));
  const entry = entryOf({ index: machine.applied.index + 1, elapsed }, later);
  expect(applyEntry(machine, entry).map(({ ok }) => ok)).toEqual([true, true, false]);
});

test('a retry in another database neither runs nor gets the first outcome', () => {
  expect([1, 2, 0, 1].map((id) => send(id, 1, SHORT))).toEqual([
    'ok',
    'RESULT_NOT_KEPT',
    'RESULT_NOT_KEPT',
    'ok',
  ]);
});

test('a deferred write postpones only its own database, until it is resolved or that is deleted', () => {
  expect([send(1, 1, LONG), send(2, 2, LONG), send(0, 3, SHORT)]).toEqual([
    'deferred',
    'deferred',
    'ok',
  ]);
  expect(send(2, 2, { op: 'tick' }, new QuorliteError('ABORTED', 'stopped'))).toBe('ABORTED');
  expect([send(2, 4, SHORT), send(1, 5, SHORT)]).toEqual(['ok', 'postponed']);
  apply({ op: 'call', code: DELETE.code, params: ['a'] });
  expect([send(1, 1, LONG), send(1, 5, SHORT)]).toEqual(['NOT_FOUND', 'NOT_FOUND']);
});

test('a retry with a key does not run in a later database of the same name, until the key expires', () => {
  expect(withKey('a', 'k')).toBe('ok');
  catalog(FORK, 'a', 'past');
  catalog(DELETE, 'a');
  // A node that resends the write must not report that nothing was applied.
  expect(apply({ key, operation: SHORT, extras: { database: 1 } })).toMatchObject({
    error: { code: 'RESULT_NOT_KEPT', outcome: 'unknown' },
  });
  catalog(FORK, 'past', 'a');
  expect([withKey('a', 'k'), withKey('a', 'new'), withKey('b', 'k')]).toEqual([
    'RESULT_NOT_KEPT',
    'ok',
    'ok',
  ]);
  catalog(DELETE, 'a');
  catalog(CREATE, 'a');
  expect([withKey('a', 'k'), withKey('a', 'new')]).toEqual(['RESULT_NOT_KEPT', 'RESULT_NOT_KEPT']);
  expect(withKey('a', 'new', SHORT, new Uint8Array(KEY_HASH_BYTES).fill(1))).toBe('ok');
  const elapsed = machine.elapsed + machine.settings()['keyMs']!;
  applyEntry(
    machine,
    entryOf({ index: machine.applied.index + 1, elapsed }, [{ operation: { op: 'tick' } }]),
  );
  expect(withKey('a', 'k')).toBe('ok');
});

test('traces of keys count against no limit, and refuse all keys of a name instead of growing', () => {
  apply({ op: 'settings', patch: { keys: 16 } });
  for (let life = 0; life < 11; life++) {
    const extras = { database: machine.databases.find('a')!.database.id };
    const commands = Array.from({ length: 16 }, (_, n) => ({
      key: { ...key, key: `${life} ${n}` },
      operation: SHORT,
      extras,
    }));
    const entry = entryOf({ index: machine.applied.index + 1, elapsed: machine.elapsed }, commands);
    expect(applyEntry(machine, entry).every(({ ok }) => ok)).toBe(true);
    catalog(DELETE, 'a');
    catalog(CREATE, 'a');
  }
  expect([withKey('a', '0 0'), withKey('a', 'new'), withKey('b', 'new')]).toEqual([
    'RESULT_NOT_KEPT',
    'RESULT_NOT_KEPT',
    'ok',
  ]);
});

test.each([
  [Since.erasure, []],
  [Since.erasure - 1, ['in-key', 'in-session', 'key-text']],
])('at level %d, a checkpoint has these strings of a deleted database: %j', (level, left) => {
  machine.close();
  start(level);
  withKey('a', 'key-text', execute("SELECT 'in-key'"));
  send(1, 1, execute("SELECT 'in-session'"));
  send(2, 2, execute("SELECT 'of-neighbour'"));
  catalog(DELETE, 'a');
  const all = ['in-key', 'in-session', 'key-text', 'of-neighbour'];
  expect(all.filter((text) => stored().includes(text))).toEqual([...left, 'of-neighbour']);
});

test('an erasure drops the stored rows and messages of its database, and retries still do not run', () => {
  const [rows, failing] = [execute("SELECT 'private'"), execute('SELECT private')];
  const bare = execute('CREATE TABLE t (a)');
  const attempts = () => [
    withKey('a', 'k', rows),
    send(1, 1, rows),
    send(1, 2, failing),
    send(1, 3, bare),
    send(2, 4, SHORT),
  ];
  expect(attempts()).toEqual(['ok', 'ok', 'SQL_ERROR', 'ok', 'ok']);
  expect(stored()).toContain('private');
  const { index } = apply({
    operation: { op: 'call', code: ERASE.code, params: [] },
    extras: { database: 1 },
  });
  expect(stored()).not.toContain('private');
  expect(attempts()).toEqual(['RESULT_NOT_KEPT', 'RESULT_NOT_KEPT', 'SQL_ERROR', 'ok', 'ok']);
  expect(machine.databases.step(ErasureStep).lastIndex).toBe(index);
});

test.each([
  [Since.erasure, 'ok'],
  [Since.erasure - 1, 'RESULT_NOT_KEPT'],
])('at level %d, a retry beside a database that fills keptBytes gives %s', (level, code) => {
  machine.close();
  start(level);
  apply({ op: 'settings', patch: { keptBytes: 24_000 } });
  const large = execute('SELECT zeroblob(3000)');
  for (let n = 0; n < 8; n++) withKey('a', `${n}`, large);
  expect(withKey('a', '7', large)).toBe('RESULT_NOT_KEPT');
  expect([withKey('b', 'k', large), withKey('b', 'k', large)]).toEqual(['ok', code]);
});

test.each([
  ['keys', Since.keyShares, [16, 4, 2, 1, 1, 1, 1, 1]],
  ['keysPerToken', Since.keyShares, [16, 4, 2, 1, 1, 1, 1, 1]],
  ['keys', Since.keyShares - 1, [16, 0, 0, 0, 0, 0, 0, 0]],
  ['keysPerToken', Since.keyShares - 1, [16, 0, 0, 0, 0, 0, 0, 0]],
])('databases that fill %s in turn at level %d get %j', (setting, level, expected) => {
  machine.close();
  start(level);
  for (const name of 'cdefgh') catalog(CREATE, name);
  apply({ op: 'settings', patch: { [setting]: 16 } });
  const accepted = [...'abcdefgh'].map((name) => {
    let count = 0;
    while (count < 20 && withKey(name, `${count}`) === 'ok') count++;
    return count;
  });
  expect(accepted).toEqual(expected);
});
