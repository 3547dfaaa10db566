/** The work for a script is linear in its length. */
import { describe, expect, it } from 'vitest';
import { applyNext, openTestMachine, run } from '../../../test/support/entries.ts';
import { charactersReadBy } from '../../../test/support/text-work.ts';
import type { Operation } from '../../wire/operation.ts';

const FEW = 50;
const insert = (i: number): string => `INSERT INTO t (name) VALUES ('page_size; number ${i % 10}')`;
const create = (i: number): string => `CREATE TABLE t${i % 10}x${i} (a INTEGER CHECK (a > 0), b)`;
const scriptOf = (count: number, statement: (i: number) => string): string =>
  Array.from({ length: count }, (_, i) => statement(i)).join(';\n-- "\n');

describe('ten times as many statements scan about ten times as much SQL', () => {
  it.each<[string, (count: number) => Operation]>([
    ['batch', (count) => ({ op: 'batch', sql: scriptOf(count, insert), atomic: true })],
    ['batch, each', (count) => ({ op: 'batch', sql: scriptOf(count, insert), atomic: false })],
    ['tables', (count) => ({ op: 'batch', sql: scriptOf(count, create), atomic: true })],
    [
      'migrate',
      (count) => ({
        op: 'migrate',
        migrations: [{ id: 1, name: 'rows', sql: scriptOf(count, insert) }],
      }),
    ],
  ])('%s', (_, operationOf) => {
    const characters = [FEW, 10 * FEW].map((count) => {
      const machine = openTestMachine();
      run(machine, 'CREATE TABLE t (id INTEGER PRIMARY KEY, name)');
      const operation = operationOf(count);
      const read = charactersReadBy(() => {
        expect(applyNext(machine, operation)).toMatchObject([{ ok: true }]);
      });
      machine.close();
      return read;
    });
    expect(characters[1]! / characters[0]!).toBeLessThan(15);
  });
});
