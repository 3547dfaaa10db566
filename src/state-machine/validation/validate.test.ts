/** Validation before an operation is proposed. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { openTestMachine, operationBytes, raiseLevel } from '../../../test/support/entries.ts';
import type { StateMachine } from '../contract.ts';

let machine: StateMachine;
beforeEach(() => {
  machine = openTestMachine();
});
afterEach(() => machine.close());

const validate = (sql: string, atomic: boolean): void =>
  machine.validate(operationBytes({ op: 'batch', sql, atomic }));

describe('a non-atomic batch that loosens foreign keys', () => {
  const scripts = [
    'PRAGMA foreign_keys=OFF; CREATE TABLE n2 (id); DROP TABLE nn; ALTER TABLE n2 RENAME TO nn',
    'SELECT 1; /* ; */ pragma main.defer_foreign_keys(1); DROP TABLE nn',
  ];

  it.each(scripts)('is refused below feature level 2: %s', (sql) => {
    expect(() => validate(sql, false)).toThrow(
      expect.objectContaining({
        code: 'SQL_NOT_ALLOWED',
        outcome: 'not-applied',
      }),
    );
    validate(sql, true);
    raiseLevel(machine);
    validate(sql, false);
  });

  it.each([
    'PRAGMA foreign_keys = ON; DROP TABLE nn',
    "SELECT 'PRAGMA foreign_keys = OFF'",
    '-- PRAGMA foreign_keys = OFF',
  ])('others pass: %s', (sql) => validate(sql, false));
});
