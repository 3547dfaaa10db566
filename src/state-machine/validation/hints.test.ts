/** SQLite errors that suggest no remedy get a hint, in writes and in reads. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { applyNext, execute, openTestMachine, run } from '../../../test/support/entries.ts';
import { explain } from '../../node/reports/explain.ts';
import type { QuorliteError } from '../../util/error.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import type { StateMachine } from '../contract.ts';

let machine: StateMachine;
beforeEach(() => {
  machine = openTestMachine();
  run(machine, 'CREATE TABLE t (id INTEGER PRIMARY KEY, a)');
});
afterEach(() => machine.close());

const repeated = (count: number, term: (i: number) => string, by: string): string =>
  Array.from({ length: count }, (_, i) => term(i)).join(by);
const union = repeated(401, (i) => `SELECT ${i}`, ' UNION ALL ');
const condition = repeated(260, (i) => `a * ${i}`, ' + ');

const ways: readonly (readonly [sql: string, hint: RegExp])[] = [
  [`INSERT INTO t (a) ${union}`, /VALUES/],
  [union, /VALUES/],
  [`SELECT count(*) FROM t WHERE ${condition}`, /parentheses/],
  [`DELETE FROM t WHERE ${condition}`, /parentheses/],
  ['DELETE FROM t LIMIT 1 ORDER BY id', /order of clauses/],
  ['SELECT ?99999', /json_each/],
  [`SELECT ${repeated(2001, String, ', ')}`, /2000 columns/],
];

function errorOf(outcome: CommandOutcome): QuorliteError {
  if (outcome.ok) throw new Error('the command did not fail');
  return outcome.error;
}

function thrownBy(run: () => unknown): QuorliteError {
  try {
    run();
  } catch (error) {
    return error as QuorliteError;
  }
  throw new Error('nothing was thrown');
}

describe('hints', () => {
  it.each(ways.map(([sql, hint]) => [sql.slice(0, 40), sql, hint] as const))(
    '%s',
    (_, sql, hint) => {
      const failed = { code: 'SQL_ERROR', hint: expect.stringMatching(hint) };
      const [outcome] = applyNext(machine, execute(sql));
      // The stored error has no hint, so its size does not depend on the release.
      expect(outcome).not.toHaveProperty('error.hint');
      expect(explain(machine.schema, errorOf(outcome!))).toMatchObject(failed);
      const request = { sql, deadlineMs: 1000, maxRows: 10, maxBytes: 1000 };
      expect(
        explain(
          machine.schema,
          thrownBy(() => machine.readNow(request)),
        ),
      ).toMatchObject(failed);
    },
  );

  it.each([
    ['BEGIN; DELETE FROM t; COMMIT', /^remove it/],
    ['PRAGMA foreign_keys = OFF; DROP TABLE t', /as one migration/],
    ['PRAGMA hard_heap_limit', /foreign_keys, .*journal_mode, /],
  ])('%s, in a batch and in a migration', (sql, hint) => {
    const shown = applyNext(
      machine,
      { op: 'batch', atomic: true, sql },
      { op: 'migrate', migrations: [{ id: 1, name: 'a', sql }] },
    ).filter(({ ok }) => !ok);
    expect(shown.length).toBe(sql.includes('foreign_keys') ? 1 : 2);
    for (const outcome of shown) {
      expect(explain(machine.schema, errorOf(outcome))).toMatchObject({
        code: 'SQL_NOT_ALLOWED',
        hint: expect.stringMatching(hint),
      });
    }
  });

  it('the error for an unknown PRAGMA lists all supported ones', () => {
    const request = { deadlineMs: 1000, maxRows: 1000, maxBytes: 100_000 };
    const ask = (name: string) => machine.readNow({ ...request, sql: `PRAGMA ${name}` })!.rows;
    const { message, hint } = explain(
      machine.schema,
      thrownBy(() => ask('hard_heap_limit')),
    );
    const named = new Set(`${message} ${hint}`.match(/\w+/g));
    const works = (name: string): boolean => {
      try {
        ask(name);
        return true;
      } catch {
        return false;
      }
    };
    const listed = ask('pragma_list').map(([name]) => String(name));
    expect(listed.length).toBeGreaterThan(50);
    expect(listed.filter((name) => works(name) && !named.has(name))).toEqual([]);
  });

  it('a read with oversized SQL is reported as too large', () => {
    const list = Array.from({ length: 40_000 }, (_, i) => i + 100_000);
    const sql = `SELECT a FROM t WHERE id IN (${list})`;
    const request = { sql, deadlineMs: 10_000, maxRows: 10, maxBytes: 1000 };
    const error = thrownBy(() => machine.readNow(request));
    expect(explain(machine.schema, error)).toMatchObject({
      message: expect.stringContaining('the statement is too large'),
      hint: expect.stringContaining('json_each'),
    });
  });

  it('an unrelated error gets no hint', () => {
    const [outcome] = applyNext(machine, execute('SELECT nothing FROM t'));
    const shown = explain(machine.schema, errorOf(outcome!));
    expect(shown.code).toBe('SQL_ERROR');
    expect(shown.hint).toBeUndefined();
  });
});
