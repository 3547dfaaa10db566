/** The newest methods of `node:sqlite`, which the differential tests do not call. The values are those of Node.js 26.15. */
import { expect, test } from 'vitest';
import { Database, Statement } from '../../../../src/exports/node-sqlite.ts';

const INVALID_STATE = expect.objectContaining({ code: 'ERR_INVALID_STATE' });

test('undefined binds as NULL', () => {
  const statement = new Database(':memory:').prepare('SELECT :a a, ? b');
  expect(statement).toBeInstanceOf(Statement);
  expect(statement.get({ a: undefined }, undefined)).toEqual({ a: null, b: null });
});

test('a statement counts its work until resetStats', () => {
  const db = new Database(':memory:');
  db.exec('CREATE TABLE t (a); INSERT INTO t VALUES (1), (2), (3)');
  const statement = db.prepare('SELECT * FROM t ORDER BY a DESC');
  const counts = (): number[] =>
    (['fullscanStep', 'sort', 'run'] as const).map((name) => statement.stat(name));
  statement.all();
  expect(counts()).toEqual([2, 1, 1]);
  statement.resetStats();
  expect(counts()).toEqual([0, 0, 0]);
  expect(() => statement.stat('x' as never)).toThrow(
    expect.objectContaining({ code: 'ERR_INVALID_ARG_VALUE' }),
  );
});

test('close and dispose finalize a statement, and only dispose can be repeated', () => {
  const db = new Database(':memory:');
  for (const method of ['close', Symbol.dispose] as const) {
    const statement = db.prepare('VALUES (1), (2)');
    const rows = statement.iterate();
    rows.next();
    statement[method]();
    statement[Symbol.dispose]();
    expect(() => rows.next()).toThrow(INVALID_STATE);
    expect(() => statement.close()).toThrow(INVALID_STATE);
  }
});
