/** Short keys, and keys across the JWTs of a subject. One replica restarts before every entry, and must agree with one that does not. */
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import {
  applyEntry,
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
import { ERASE } from '../../wire/modules/erasures.ts';
import type { Operation } from '../../wire/operation.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import { shortKey } from '../../wire/short-key.ts';
import * as Since from '../../wire/since.ts';
import type { StateMachine } from '../contract.ts';
import { isDeferred } from './deferral.ts';

const MINUTE = 60_000;
const DAY = 86_400_000;
const SECRET = execute("SELECT 'a secret row'");
const LONG = execute('WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT max(i) FROM n');
let steady: StateMachine;
let restarted: StateMachine;
let wall: number;
let elapsed: number;
let serial = 0;

function start(level?: number) {
  [steady, restarted] = [openTestMachine(), openTestMachine()];
  [wall, elapsed] = [1_800_000_000_000, 0];
  for (const machine of [steady, restarted]) raiseLevel(machine, level);
  call(CREATE, 'a');
  call(CREATE, 'b');
}

function stop() {
  steady.close();
  restarted.close();
}

beforeEach(() => start());
afterEach(stop);

function pass(ms: number) {
  wall += ms;
  elapsed += ms;
}

function summary(outcome: CommandOutcome) {
  if (outcome.ok) return outcome.index === steady.applied.index ? 'ran' : 'replayed';
  return isDeferred(outcome) ? 'deferred' : `${outcome.error.code} ${outcome.error.outcome}`;
}

function apply(...commands: (TestCommand | Operation)[]) {
  const checkpoint = new MemoryCheckpoint().add(restarted.cut(0, EMPTY_MEMBERSHIP)).content();
  restarted.close();
  restarted = openTestMachine({ checkpoint });
  const entry = entryOf({ index: steady.applied.index + 1, wall, elapsed }, commands);
  const outcomes = applyEntry(steady, entry).map(summary);
  expect(applyEntry(restarted, entry).map(summary)).toEqual(outcomes);
  expect(restarted.stats()['shortKeyBytes']).toBe(usedBytes());
  return outcomes;
}

function call({ code }: { code: number }, ...params: string[]) {
  expect(apply({ op: 'call', code, params })).toEqual(['ran']);
}

const usedBytes = () => steady.stats()['shortKeyBytes'];
const fresh = (aheadMs = 0) => shortKey(wall + aheadMs, String(serial++));

function command(
  key: string,
  { name = 'a', scope = 'token', subject = '', body = 0, operation = SECRET } = {},
) {
  const hash = new Uint8Array(KEY_HASH_BYTES).fill(body);
  const database = steady.databases.find(name)!.database.id;
  return { key: { scope, subject, key, hash }, operation, extras: { database } };
}

const send = (...args: Parameters<typeof command>) => apply(command(...args))[0];

function stored() {
  const cut = steady.cut(0, EMPTY_MEMBERSHIP);
  const parts = cut.sections.flatMap(({ entries }) => [...entries()].flat());
  cut.release();
  return parts.map((bytes) => new TextDecoder().decode(bytes ?? undefined)).join();
}

const REFUSED = 'KEY_REFUSED not-applied';

describe('a short key', () => {
  test('is replayed for ten minutes, and refused for a day after that', () => {
    const key = fresh();
    expect(send(key)).toBe('ran');
    pass(10 * MINUTE);
    expect(send(key)).toBe('replayed');
    expect(send(key, { body: 1 })).toBe('IDEMPOTENCY_MISMATCH not-applied');
    pass(1);
    expect(send(key)).toBe(REFUSED);
    expect(usedBytes()).toBe(0);
    pass(DAY - 1);
    expect(send(key)).toBe(REFUSED);
    pass(1);
    expect(send(fresh(-2 * DAY))).toBe('ran');
  });

  test('runs once if one entry has it twice', () => {
    const create = command(fresh(), { operation: execute('CREATE TABLE t (x)') });
    expect(apply(create, create)).toEqual(['ran', 'ran']);
  });

  test('counts against no limit of ordinary keys, and asks for no tick', () => {
    call(SET_LIMITS, 'a', '{"keys":2}');
    apply({ op: 'settings', patch: { keys: 16, keysPerToken: 16 } });
    const outcomes = apply(...Array.from({ length: 50 }, () => command(fresh())));
    expect(new Set(outcomes)).toEqual(new Set(['ran']));
    expect(steady.nextExpiry()).toBe(Infinity);
  });

  test('from a clock that is ahead is an ordinary key, and raises no horizon', () => {
    const key = fresh(60 * MINUTE);
    send(key);
    pass(11 * MINUTE);
    expect(send(fresh())).toBe('ran');
    pass(120 * MINUTE);
    expect(send(key)).toBe('replayed');
  });

  test("stays refused when the cluster's date is set back", () => {
    const key = fresh();
    send(key);
    pass(11 * MINUTE);
    wall -= 365 * DAY;
    expect(send(key)).toBe(REFUSED);
    expect(send(fresh(), { name: 'b' })).toBe('ran');
  });

  test('is an ordinary key below its feature level, and stays one', () => {
    stop();
    start(Since.shortKeys - 1);
    const key = fresh();
    send(key);
    expect(usedBytes()).toBe(0);
    for (const machine of [steady, restarted]) raiseLevel(machine);
    send(fresh());
    pass(60 * MINUTE);
    expect(send(key)).toBe('replayed');
  });

  test('keeps its record while its write is unresolved, and for ten minutes after', () => {
    apply({ op: 'settings', patch: { softSteps: 100, hardSteps: hardStepLimit(100) } });
    const long = command(fresh(), { operation: LONG });
    expect(apply(long)).toEqual(['deferred']);
    pass(60 * MINUTE);
    const resolution = { error: new QuorliteError('ABORTED', 'cancelled') };
    apply({ ...long, extras: { ...long.extras, resolution } });
    pass(10 * MINUTE);
    expect(apply(long)).toEqual(['ABORTED not-applied']);
    pass(2 * DAY);
    expect(apply(long)).toEqual([REFUSED]);
    expect(usedBytes()).toBe(0);
  });

  test('does not run in a new database of the same name, and its result is erased', () => {
    const old = fresh();
    send(old);
    pass(11 * MINUTE);
    const recent = fresh();
    send(recent);
    expect(stored()).toContain('a secret row');
    call(DELETE, 'a');
    expect(stored()).not.toContain('a secret row');
    call(CREATE, 'a');
    expect([send(old), send(recent)]).toEqual([REFUSED, 'RESULT_NOT_KEPT unknown']);
    pass(11 * MINUTE);
    expect([send(recent), send(fresh())]).toEqual([REFUSED, 'ran']);
  });

  test('is recognized after an erasure', () => {
    const key = fresh();
    send(key, { name: 'main' });
    call(ERASE);
    expect(stored()).not.toContain('a secret row');
    expect(send(key, { name: 'main' })).toBe('RESULT_NOT_KEPT applied');
  });

  test('withholds its result from another token', () => {
    const key = fresh();
    send(key);
    expect(send(key, { scope: 'other' })).toBe('RESULT_NOT_KEPT applied');
  });
});

describe('the budget of short keys', () => {
  beforeEach(() => void apply({ op: 'settings', patch: { shortKeyBytes: 16 * 1024 } }));

  test('refuses only the database that fills it, for a minute, and never admits a refused key', () => {
    const keys: string[] = [];
    do {
      pass(1);
      keys.push(fresh());
    } while (send(keys.at(-1)!) === 'ran' && keys.length < 100);
    expect(usedBytes()).toBeLessThan(17 * 1024);
    expect(send(fresh(), { name: 'b' })).toBe('ran');
    pass(MINUTE - 100);
    expect(send(keys[0]!)).toBe('replayed');
    pass(200);
    expect([send(keys[0]!), send(keys.at(-1)!), send(fresh())]).toEqual([REFUSED, REFUSED, 'ran']);
  });

  test('is not filled by large results', () => {
    const operation = execute('SELECT zeroblob(5000)');
    const writes = Array.from({ length: 10 }, () => command(fresh(), { operation }));
    for (const write of writes) expect(apply(write)).toEqual(['ran']);
    expect(apply(writes[0]!, writes[9]!)).toEqual(['replayed', 'RESULT_NOT_KEPT applied']);
  });
});

describe('an ordinary key of a JWT', () => {
  const first = { scope: 'jwt:1', subject: 'ann' };
  const renewed = { scope: 'jwt:2', subject: 'ann' };

  test('is a retry under another grant only with the same subject and body', () => {
    send('k', first);
    expect(send('k', first)).toBe('replayed');
    expect(send('k', renewed)).toBe('RESULT_NOT_KEPT applied');
    expect(send('k', { scope: 'jwt:3', subject: 'bob' })).toBe('ran');
    expect(send('k', { ...renewed, body: 1 })).toBe('ran');
    pass(DAY);
    expect(send('k', renewed)).toBe('ran');
  });

  test('reports the first outcome, as far as it is known', () => {
    const operation = execute('SELECT * FROM missing');
    send('failed', { ...first, operation });
    expect(send('failed', { ...renewed, operation })).toBe('RESULT_NOT_KEPT not-applied');
    const together = apply(command('k', first), command('k', renewed));
    expect(together).toEqual(['ran', 'RESULT_NOT_KEPT unknown']);
  });

  test('matches its record from before the upgrade', () => {
    send('k', { scope: first.scope });
    expect(send('k', first)).toBe('replayed');
  });
});

describe('after a correction of the date', () => {
  test.each([0, 30])(
    'that was wrong for %i minutes, new keys run and no old one does',
    (minutes) => {
      const used: string[] = [];
      function write(count: number, aheadMs = 0) {
        return Array.from({ length: count }, () => {
          pass(MINUTE);
          used.push(fresh(aheadMs));
          return send(used.at(-1)!);
        });
      }
      write(12);
      wall += 365 * DAY;
      write(1 + minutes);
      // A client whose clock is right.
      expect(write(1, -365 * DAY)).toEqual([minutes > 0 ? REFUSED : 'ran']);
      wall -= 365 * DAY;
      expect(new Set(write(15))).toEqual(new Set(['ran']));
      pass(11 * MINUTE);
      expect(new Set(apply(...used.map((key) => command(key))))).toEqual(new Set([REFUSED]));
    },
  );
});
