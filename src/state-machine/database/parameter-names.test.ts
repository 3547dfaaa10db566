/** SQLite allows almost any character in a parameter of the form `$name(…)`. */
import { expect, onTestFinished, test } from 'vitest';
import { applyNext, execute, openTestMachine, raiseLevel } from '../../../test/support/entries.ts';

test.each([
  [2, { ok: true }],
  [3, { ok: false, error: { code: 'SQL_NOT_ALLOWED' } }],
])('a parameter that hides a forbidden table, at feature level %i', (level, outcome) => {
  const machine = openTestMachine();
  onTestFinished(() => machine.close());
  raiseLevel(machine, level);
  const [hidden, harmless] = applyNext(
    machine,
    execute('SELECT $a(;), * FROM pragma_data_version', { '$a(;)': 1 }),
    execute('SELECT $a(b), $c::d', { '$a(b)': 1, '$c::d': 2 }),
  );
  expect(hidden).toMatchObject(outcome);
  expect(harmless).toMatchObject({ ok: true });
});
