import { expect, it } from 'vitest';
import { QuorliteError } from '../util/error.ts';
import { ByteReader, ByteWriter } from './bytes.ts';
import { isLongOutcome, readLongOutcome, type Steps, writeLongOutcome } from './long-result.ts';
import { type CommandOutcome, encodeOutcome, type StatementResult } from './result.ts';

const columns = [
  { name: 'a', decltype: 'TEXT' },
  { name: 'b', decltype: null },
];
const rows = (count: number) =>
  Array.from({ length: count }, (_, i) => [`ä${i}`, i % 2 ? null : -i]);
const read: StatementResult = {
  rowsAffected: 0,
  lastInsertRowid: 7n ** 20n,
  columns,
  rows: rows(3000),
};
const text = 'ä'.repeat(1e5);
const long: StatementResult = {
  ...read,
  columns: Array.from('abcde', (name) => ({ name, decltype: null })),
  rows: [[text, new Uint8Array(9), text, text, text]],
};
const written: StatementResult = { rowsAffected: 5, lastInsertRowid: 9 };
const error = new QuorliteError('SQL_ERROR', 'no such table: x', { statement: 1 });
const done = (result: (CommandOutcome & { ok: true })['result']): CommandOutcome => {
  return { ok: true, index: 12, result };
};

function count<T>(steps: Steps<T>): { steps: number; value: T } {
  for (let taken = 1; ; taken++) {
    const step = steps.next();
    if (step.done) return { steps: taken, value: step.value };
  }
}

it.each<[string, CommandOutcome, number]>([
  ['rows', done({ type: 'statement', result: read }), 90],
  ['statements', done({ type: 'statements', results: [read, { error }, written, read] }), 180],
  ['a row of long values', done({ type: 'statement', result: long }), 3],
  ['a statement without rows', done({ type: 'statement', result: written }), 0],
  ['settings', done({ type: 'settings', settings: { keys: 5 } }), 0],
  ['an error', { ok: false, index: 3, error }, 0],
])('%s: incremental encoding and decoding match the plain functions', (_, outcome, least) => {
  expect(isLongOutcome(outcome)).toBe(least > 0);
  const out = new ByteWriter();
  expect(count(writeLongOutcome(out, outcome)).steps).toBeGreaterThan(least);
  const bytes = encodeOutcome(outcome);
  expect(Buffer.compare(out.view(), bytes)).toBe(0);
  const again = count(readLongOutcome(new ByteReader(bytes)));
  expect(again.steps).toBeGreaterThan(least);
  expect(again.value).toEqual(outcome);
  const cut = new ByteReader(bytes.subarray(0, -1));
  expect(() => count(readLongOutcome(cut))).toThrow('malformed bytes');
});
