/** Each scenario runs twice, the second time with every message of Quorlite reworded, as a later release might do. */
import { describe, expect, onTestFinished, test } from 'vitest';
import { ADA, act, BOB, openLists, outcomesOf, upload } from '../../test/support/actions.ts';
import {
  applyNext,
  execute,
  openTestMachine,
  raiseLevel,
  TEST_WALL,
} from '../../test/support/entries.ts';
import { QuorliteError } from '../util/error.ts';
import { KEY_HASH_BYTES } from '../wire/command.ts';
import { failureOf } from '../wire/result.ts';
import { shortKey } from '../wire/short-key.ts';
import * as Since from '../wire/since.ts';
import { ERASING_HEAD } from '../wire/upload.ts';
import { digestOf } from './interactive/transcript.ts';
import { runToCompletion, TimeSlicer } from './time-slicing.ts';

class Reworded extends Error {
  constructor(message: string, options?: ErrorOptions) {
    super(message && `${message}, in other words`, options);
  }
}

const REFUSED = act('', 'tick', { group: BOB, id: 'b' });

function open(level?: number) {
  const machine = openTestMachine();
  onTestFinished(() => machine.close());
  raiseLevel(machine, level);
  return machine;
}

const SCENARIOS = {
  'rejected and skipped offline writes, and their quota': (level: number) => {
    const machine = openLists({}, '', undefined, level);
    applyNext(machine, upload('ada', [REFUSED, act('', 'gone')], { first: 3 }));
    return machine.databaseHash();
  },
  'erased rejections': (level: number) => {
    const machine = openLists({}, '', undefined, level);
    applyNext(machine, upload('ada', [REFUSED]));
    applyNext(machine, { op: 'upload', head: ERASING_HEAD, writes: [] });
    return machine.databaseHash();
  },
  'the budget of short keys': (level: number) => {
    const machine = open(level);
    const key = { scope: '', key: shortKey(TEST_WALL, '1'), hash: new Uint8Array(KEY_HASH_BYTES) };
    applyNext(machine, { key, operation: execute('COMMIT') });
    return machine.stats()['shortKeyBytes'];
  },
  'the digest of a failed statement': (level: number) => {
    const details = { sqliteCode: 'SQLITE_CONSTRAINT_FOREIGNKEY' };
    const error = new QuorliteError('SQL_CONSTRAINT', 'FOREIGN KEY constraint failed', details);
    const context = { level, slicer: new TimeSlicer(null) };
    return runToCompletion(digestOf(error, new Uint8Array(32), context));
  },
};

describe.each(Object.entries(SCENARIOS))('%s', (_, scenario) => {
  function dependsOnWording(level: number) {
    const first = scenario(level);
    Object.setPrototypeOf(QuorliteError, Reworded);
    try {
      return scenario(level) !== first;
    } finally {
      Object.setPrototypeOf(QuorliteError, Error);
    }
  }

  test('depend on wording at level 7, and not later', () => {
    expect(dependsOnWording(Since.wordingFreeState - 1)).toBe(true);
    expect(dependsOnWording(Since.wordingFreeState)).toBe(false);
  });
});

test('a rejected write has its message, and keeps its code if it is sent again', () => {
  const machine = openLists();
  const sent = upload('ada', [REFUSED, act('', 'add', { group: ADA, id: 'c', text: '' })]);
  const [first, again] = applyNext(machine, sent, sent).map((one) =>
    failureOf(outcomesOf(one)[0]!),
  );
  expect(first).toMatchObject({ code: 'FORBIDDEN', message: expect.stringContaining('action') });
  expect(again).toMatchObject({
    code: 'FORBIDDEN',
    outcome: 'not-applied',
    message:
      'an earlier upload rejected this write with FORBIDDEN; its message is no longer available',
  });
});

test('a short key does not store a message that is far above its charge', () => {
  const machine = open();
  const key = { scope: '', key: shortKey(TEST_WALL, '1'), hash: new Uint8Array(KEY_HASH_BYTES) };
  const command = { key, operation: { op: 'settings' as const, patch: { ['x'.repeat(5000)]: 1 } } };
  const [first, again] = [0, 1].map(() => failureOf(applyNext(machine, command)[0]!));
  expect(first!.message.length).toBeGreaterThan(5000);
  expect(again).toMatchObject({ code: first!.code, message: expect.stringContaining('not kept') });
});
