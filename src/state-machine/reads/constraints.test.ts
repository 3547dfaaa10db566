import { expect, test } from 'vitest';
import { applyNext, execute, openTestMachine, run } from '../../../test/support/entries.ts';
import { explain } from '../../node/reports/explain.ts';
import type { SchemaSource } from '../contract.ts';

test('a constraint error names its table and columns even if the first schema query times out', () => {
  const machine = openTestMachine();
  run(machine, 'CREATE TABLE t ("a.b" INTEGER PRIMARY KEY, b)');
  const [outcome] = applyNext(machine, execute('INSERT INTO t VALUES (1, 2), (1, 2)'));
  const { schema } = machine;
  const looks = new Set<string>();
  const slow: SchemaSource = {
    ...schema!,
    ask(sql, params) {
      const rows = schema!.ask(sql, params);
      const isFirst = !looks.has(sql);
      looks.add(sql);
      return isFirst ? null : rows;
    },
  };
  expect(outcome).toMatchObject({ ok: false });
  const { error } = outcome as Extract<typeof outcome, { ok: false }>;
  const named = { kind: 'primaryKey', table: 't', columns: ['a.b'] };
  expect(explain(slow, error).constraint).toEqual(named);
  machine.close();
});
