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
import { CREATE, DELETE, SET_LIMITS } from '../../wire/modules/databases.ts';
import type { Operation } from '../../wire/operation.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import type { StateMachine } from '../contract.ts';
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

beforeEach(() => {
  machine = openTestMachine();
  raiseLevel(machine);
  apply({ op: 'settings', patch: { softSteps: 100, hardSteps: hardStepLimit(100) } });
  apply({ op: 'openSession', session: 5 });
  for (const name of ['a', 'b']) apply({ op: 'call', code: CREATE.code, params: [name] });
});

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
