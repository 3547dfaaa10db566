import { describe, expect, test } from 'vitest';
import { BatchingSplitter, UNDO } from './batching-splitter.ts';
import type { ScriptPart } from './script-splitter.ts';

function shown({ line, kind, text, error }: ScriptPart): string {
  return `${line} ${kind}: ${error?.message ?? text}`;
}

function partsOf(script: string): string[] {
  const splitter = new BatchingSplitter();
  const parts: string[] = [];
  for (const line of script.split(/(?<=\n)/)) {
    splitter.push(line);
    for (let part = splitter.next(); part !== null; part = splitter.next()) {
      parts.push(shown(part));
    }
  }
  for (let part = splitter.next(true); part !== null; part = splitter.next(true)) {
    parts.push(shown(part));
  }
  return parts;
}

describe('statements that must be sent together', () => {
  test.each<readonly [string, string, readonly string[]]>([
    [
      'from foreign_keys off to on',
      'SELECT 1;\nPRAGMA foreign_keys=OFF;\n\nDROP TABLE p; SELECT 2;\nPRAGMA foreign_keys=ON;\nSELECT 3',
      [
        '1 statement: SELECT 1;',
        '2 batch: PRAGMA foreign_keys=OFF;\n\nDROP TABLE p; SELECT 2;\nPRAGMA foreign_keys=ON;',
        '6 statement: SELECT 3',
      ],
    ],
    ['a concurrent transaction', 'BEGIN CONCURRENT;a;COMMIT;b', ['1 batch: a;', '1 statement: b']],
    [
      'until both switches are back',
      'PRAGMA defer_foreign_keys=ON;PRAGMA foreign_keys=OFF;a;PRAGMA foreign_keys=ON;b;PRAGMA defer_foreign_keys=OFF;c',
      [
        '1 batch: PRAGMA defer_foreign_keys=ON; PRAGMA foreign_keys=OFF; a; PRAGMA foreign_keys=ON; b; PRAGMA defer_foreign_keys=OFF;',
        '1 statement: c',
      ],
    ],
    [
      'to the end, without the words of a transaction: a dump',
      'PRAGMA foreign_keys=OFF;\nBEGIN TRANSACTION;\nCREATE TABLE t(a);\nCOMMIT;\n',
      ['1 batch: PRAGMA foreign_keys=OFF;\n\nCREATE TABLE t(a);'],
    ],
    [
      'others stand alone',
      'PRAGMA foreign_keys; PRAGMA foreign_keys=ON;',
      ['1 statement: PRAGMA foreign_keys;', '1 statement: PRAGMA foreign_keys=ON;'],
    ],
  ])('%s', (_, script, parts) => {
    expect(partsOf(script)).toEqual(parts);
  });

  const CUT =
    'refused: the script ends before the COMMIT of this transaction, so the transaction was not applied';

  test.each<readonly [string, string, readonly string[]]>([
    [
      'from BEGIN to COMMIT',
      'a;BEGIN;\nb;\n\nc;COMMIT;d;begin immediate transaction;e;/* now */ End Transaction;f',
      ['1 statement: a;', '2 batch: b;\n\nc;', '4 statement: d;', '4 batch: e;', '4 statement: f'],
    ],
    ['nothing for nothing', 'BEGIN;COMMIT;BEGIN;ROLLBACK;b;', ['1 statement: b;']],
    [
      'from BEGIN to ROLLBACK',
      'BEGIN;a;ROLLBACK;b;',
      [`1 batch: ${UNDO.begin} a; ${UNDO.rollback}`, '1 statement: b;'],
    ],
    [
      'what is out of place stays',
      'COMMIT;BEGIN;a;BEGIN;ROLLBACK TO a;COMMIT;ROLLBACK',
      ['1 statement: COMMIT;', '1 batch: a; BEGIN; ROLLBACK TO a;', '1 statement: ROLLBACK'],
    ],
    ['no COMMIT', 'a;\nBEGIN;\nb;\nc', ['1 statement: a;', `2 ${CUT}`]],
    ['a dump without its end', 'PRAGMA foreign_keys=OFF;\nBEGIN;\nb;', [`2 ${CUT}`]],
    [
      'what stands before a transaction without an end',
      'PRAGMA foreign_keys=OFF;\na;\nBEGIN;\nb;',
      ['1 batch: PRAGMA foreign_keys=OFF;\na;', `3 ${CUT}`],
    ],
    [
      'ROLLBACK under foreign_keys off',
      'PRAGMA foreign_keys=OFF;BEGIN;PRAGMA defer_foreign_keys=ON;b;ROLLBACK;c;PRAGMA foreign_keys=ON;d',
      [
        `1 batch: PRAGMA foreign_keys=OFF; ${UNDO.begin} PRAGMA defer_foreign_keys=ON; b; ${UNDO.rollback} c; PRAGMA foreign_keys=ON;`,
        '1 statement: d',
      ],
    ],
    [
      'keys are deferred until COMMIT',
      'BEGIN;PRAGMA defer_foreign_keys=ON;a;COMMIT;b;',
      ['1 batch: PRAGMA defer_foreign_keys=ON; a;', '1 statement: b;'],
    ],
    [
      'a trigger is no transaction',
      'CREATE TRIGGER t AFTER INSERT ON a BEGIN SELECT 1; END;',
      ['1 statement: CREATE TRIGGER t AFTER INSERT ON a BEGIN SELECT 1; END;'],
    ],
  ])('transactions: %s', (_, script, parts) => {
    expect(partsOf(script)).toEqual(parts);
  });

  test('a transaction larger than any log entry is rejected as a whole', () => {
    const splitter = new BatchingSplitter();
    splitter.push('SELECT 1;\nBEGIN;\n');
    const row = `INSERT INTO t VALUES ('${'x'.repeat(2 ** 23)}');\n`;
    expect(splitter.next()?.kind).toBe('statement');
    for (let i = 0; i < 9; i++) {
      splitter.push(row);
      expect(splitter.next()).toBeNull();
    }
    splitter.push('COMMIT;SELECT 2;');
    expect(splitter.next()).toMatchObject({
      kind: 'refused',
      line: 3,
      error: { code: 'ENTRY_TOO_LARGE', message: expect.stringContaining('entryBytes') },
    });
    expect(splitter.next()).toMatchObject({ kind: 'statement', text: 'SELECT 2;' });
  });

  test('the splitter is not idle until foreign keys are on again', () => {
    const splitter = new BatchingSplitter();
    splitter.push('PRAGMA foreign_keys=OFF;\n');
    expect([splitter.next(), splitter.idle]).toEqual([null, false]);
    splitter.push('PRAGMA foreign_keys=ON;\n');
    expect([splitter.next()?.kind, splitter.next(), splitter.idle]).toEqual(['batch', null, true]);
  });
});
