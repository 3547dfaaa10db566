/** Counters restored by `ConnectionState`. */
import { expect, onTestFinished, test } from 'vitest';
import { applyNext, openTestMachine, raiseLevel } from '../../../test/support/entries.ts';
import type { StatementResult } from '../../wire/result.ts';
import { ConnectionState, plain } from './state.ts';

function connect(): (...texts: string[]) => Promise<StatementResult[]> {
  const machine = openTestMachine();
  onTestFinished(() => machine.close());
  raiseLevel(machine);
  const state = new ConnectionState();
  return (...texts) =>
    state.run(texts.map(plain), async (statements) => {
      const [outcome] = applyNext(machine, { op: 'txn', statements });
      if (!outcome!.ok) throw outcome!.error;
      return (outcome!.result as { results: unknown }).results as StatementResult[];
    });
}

test('the next command sees the counters', async () => {
  const run = connect();
  await run('CREATE TABLE t (id INTEGER PRIMARY KEY)', 'INSERT INTO t VALUES (40), (41)');
  expect(await run('SELECT last_insert_rowid(), changes()')).toMatchObject([{ rows: [[41, 2]] }]);
});

test('an error has the position of its statement, and a violation resets changes()', async () => {
  const run = connect();
  await run('CREATE TABLE t (id INTEGER PRIMARY KEY)', 'INSERT INTO t VALUES (40)');
  await expect(run('SELECT 1', 'INSERT INTO t VALUES (last_insert_rowid())')).rejects.toMatchObject(
    {
      code: 'SQL_CONSTRAINT',
      statement: 1,
    },
  );
  expect(await run('SELECT last_insert_rowid(), changes()')).toMatchObject([{ rows: [[40, 0]] }]);
});

test('total_changes() is refused once an earlier command has changed rows', async () => {
  const run = connect();
  const [insert, total] = ['INSERT INTO t VALUES (1)', 'SELECT "total_changes" ( )'];
  await run('CREATE TABLE t (total_changes)');
  expect(await run(insert, total)).toMatchObject([{}, { rows: [[1]] }]);
  await expect(run(insert, total)).rejects.toMatchObject({ code: 'SQL_NOT_ALLOWED', statement: 1 });
  await run('CREATE VIEW v AS SELECT total_changes()');
  const mention = "SELECT count(total_changes), 'total_changes()' FROM t";
  expect(await run(mention)).toMatchObject([{ rows: [[1, 'total_changes()']] }]);
});
