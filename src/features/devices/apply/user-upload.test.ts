import { expect, test } from 'vitest';
import {
  ADA,
  act,
  BOB,
  codeOf,
  epochAt,
  openLists,
  outcomesOf,
  script,
  upload,
} from '../../../../test/support/actions.ts';
import {
  applyEntry,
  applyNext,
  applyOne,
  entryOf,
  execute,
  operationBytes,
  resultOf,
  rowsOf,
  TEST_WALL,
} from '../../../../test/support/entries.ts';
import { QuorliteError } from '../../../util/error.ts';
import { Op } from '../../../wire/operation.ts';
import { encodeOutcome } from '../../../wire/result.ts';

const DAY_MS = 86_400_000;
const REJECTION = encodeOutcome({
  ok: false,
  index: 0,
  error: new QuorliteError('ABORTED', 'x'.repeat(4000), { hint: 'y'.repeat(4000) }),
});
const REJECTIONS: Uint8Array[] = Array(1024).fill(REJECTION);
const IDS = 'SELECT id FROM items ORDER BY 1';

function add(id: string, text: string = '') {
  return act('', 'add', { group: ADA, id, text });
}

test('each call runs once as the uploader, and a wrong one is rejected alone', () => {
  const machine = openLists();
  const sent = upload('ada', [
    add('c'),
    act('bob', 'tick', { group: BOB, id: 'b' }),
    act('', 'tick', { group: ADA, id: 'b' }),
    act('', 'gone'),
    act('', 'add'),
    REJECTION,
    add('d'),
  ]);
  for (const outcome of applyNext(machine, sent, sent))
    expect(outcomesOf(outcome).map(codeOf).join(' ')).toBe(
      'ok FORBIDDEN EXPECTATION_FAILED NOT_FOUND BAD_REQUEST ABORTED ok',
    );
  expect(rowsOf(machine, IDS).join()).toBe('a,b,c,d');
  // Another user has a separate record of the same epoch.
  expect(outcomesOf(applyNext(machine, upload('eve', [add('c')]))[0]).map(codeOf)).toEqual([
    'FORBIDDEN',
  ]);
});

test("a user's upload has no SQL, and an ordinary one has no actions", () => {
  const machine = openLists();
  const sql = execute('DELETE FROM items');
  expect(() => upload('ada', [sql])).toThrow(expect.objectContaining({ code: 'FORBIDDEN' }));
  const body = operationBytes(sql);
  const withSql = upload('ada', [body]).operation;
  // Change its kind from rejected to ordinary.
  withSql[withSql.length - body.length - 2] = 0;
  const bound = upload('ada', [{ ...add('c'), subject: 'ada' }]).operation;
  const unbound = Uint8Array.of(Op.upload, ...bound.subarray(5));
  for (const operation of [withSql, unbound]) {
    expect(() => machine.validate(operation)).toThrow(/a write of an upload/);
    expect(codeOf(applyNext(machine, { operation })[0])).toBe('BAD_REQUEST');
  }
  expect(codeOf(applyNext(machine, upload('ada', [add('c')], { epoch: '' }))[0])).toBe(
    'BAD_REQUEST',
  );
  expect(rowsOf(machine, IDS).join()).toBe('a,b');
});

test('an older or invalid definition and a full database delay the upload', () => {
  const machine = openLists({ quotaBytes: 2 ** 30 });
  const sent = upload(
    'ada',
    Array.from({ length: 30 }, (_, n) => add(`n${n}`, 'x'.repeat(60_000))),
  );
  const limit = (maxPageCount: number) =>
    resultOf(applyOne(machine, { op: 'settings', patch: { maxPageCount } }));
  const outcomes = applyNext(
    machine,
    upload('ada', [add('c'), { ...add('d'), version: 2 }]),
    script('ALTER TABLE items RENAME TO things'),
    sent,
    script('ALTER TABLE things RENAME TO items'),
  );
  expect(outcomes.map(codeOf)).toEqual(['NOT_READY', 'ok', 'NOT_READY', 'ok']);
  limit(256);
  expect(codeOf(applyNext(machine, sent)[0])).toBe('NOT_READY');
  expect(rowsOf(machine, IDS).join()).toBe('a,b');
  limit(10_000);
  expect(outcomesOf(applyNext(machine, sent)[0]).map(codeOf)).toEqual(Array(30).fill('ok'));
});

test("random values and the time in ids are the cluster's", () => {
  const run = ['INSERT INTO items (id, list, text) VALUES (uuid7(), :group, random())'];
  const machine = openLists({ actions: { draw: { allow: ['owner'], run } } });
  const draw = act('', 'draw', { group: ADA });
  for (const first of [1, 3]) applyNext(machine, upload('ada', [draw, draw], { first }));
  const time = epochAt(TEST_WALL).slice(0, 8);
  expect(
    rowsOf(machine, `SELECT count(DISTINCT text) FROM items WHERE id LIKE '${time}%'`),
  ).toEqual([[4]]);
});

test('an upload ends after a call that rolls the transaction back', () => {
  const machine = openLists(
    {},
    "CREATE TRIGGER t BEFORE INSERT ON items WHEN new.id = '' BEGIN SELECT RAISE(ROLLBACK, 'no id'); END",
  );
  const [outcome] = applyNext(machine, upload('ada', [add('c'), add(''), add(''), add('d')]));
  expect(outcomesOf(outcome).map(codeOf)).toEqual(['ok', 'SQL_CONSTRAINT']);
  expect(rowsOf(machine, IDS).join()).toBe('a,b,c');
});

test('stored rejections are limited for each user and day', () => {
  const machine = openLists();
  const sent = [0, 1, 2, 3, 4].map((n) => upload('eve', REJECTIONS, { first: 1 + n * 1024 }));
  const outcomes = [...sent, sent[0]!, upload('ada', [add('c')])].map(
    (one) => applyNext(machine, one)[0],
  );
  expect(outcomes.map(codeOf).join(' ')).toBe('ok ok ok ok RATE_LIMITED ok ok');
  const tomorrow = entryOf({ index: machine.applied.index + 1, wall: TEST_WALL + DAY_MS }, [
    sent[4]!,
  ]);
  expect(codeOf(applyEntry(machine, tomorrow)[0])).toBe('ok');
});

test("a large expired epoch is deleted in parts, so that it cannot fail another user's upload", () => {
  const machine = openLists();
  const old = upload('eve', REJECTIONS, { epoch: epochAt(TEST_WALL - 400 * DAY_MS) });
  applyNext(machine, old);
  const left = [1, 2, 3].map((n) => {
    const outcomes = applyNext(
      machine,
      upload('ada', [add(`n${n}`)], { epoch: epochAt(TEST_WALL + n) }),
      old,
    );
    expect(outcomes.map(codeOf)).toEqual(['ok', 'INDEX_GONE']);
    return rowsOf(machine, 'SELECT count(rejection) FROM quorlite_uploads')[0]![0];
  });
  expect(left).toEqual([525, 26, 0]);
});

test('no changed byte of an upload stops the node or reaches another group', () => {
  const machine = openLists();
  const rejection = encodeOutcome({
    ok: false,
    index: 0,
    error: new QuorliteError('ABORTED', 'x'),
  });
  const calls = [rejection, act('', 'tick', { group: ADA, id: 'b' })];
  for (let at = 1; at < upload('ada', calls).operation.length; at++) {
    const variants = [0, 1, 127, 255].map((byte) => {
      const { operation } = upload('ada', calls, { epoch: epochAt(TEST_WALL + 256 * at + byte) });
      return { operation: operation.fill(byte, at, at + 1) };
    });
    applyNext(machine, ...variants);
  }
  expect(rowsOf(machine, 'SELECT sum(done) FROM items')).toEqual([[0]]);
});
