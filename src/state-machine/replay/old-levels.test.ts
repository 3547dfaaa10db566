/** What log entries do at feature levels at which no node serves. A stored log must keep these results. */

import { describe, expect, onTestFinished, test } from 'vitest';
import { engineUnderTest } from '../../../test/support/engine.ts';
import {
  applyNext,
  applyOne,
  execute,
  failure,
  openTestMachine,
  raiseLevel,
  resultOf,
  rowsOf,
  run,
} from '../../../test/support/entries.ts';
import type { Grant } from '../../wire/access/grant.ts';
import { writtenTablesOf } from '../../wire/access/scope.ts';
import { tokenId } from '../../wire/access/token-format.ts';
import { RESERVE_KEY, TOUCH } from '../../wire/modules/cache.ts';
import * as databases from '../../wire/modules/databases.ts';
import { ACQUIRE } from '../../wire/modules/locks/operations.ts';
import * as tokens from '../../wire/modules/tokens.ts';
import * as webhooks from '../../wire/modules/webhooks.ts';
import type { Operation } from '../../wire/operation.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import type { StateMachine } from '../contract.ts';

function machineAt(level: number, schema?: string): StateMachine {
  const machine = openTestMachine();
  onTestFinished(() => machine.close());
  if (level > 1) raiseLevel(machine, level);
  if (schema !== undefined) resultOf(applyOne(machine, batch(schema)));
  return machine;
}

function batch(sql: string): Operation {
  return { op: 'batch', sql, atomic: true };
}

function call({ code }: { readonly code: number }, ...params: unknown[]): Operation {
  return { op: 'call', code, params } as Operation;
}

function codeOf(outcome: CommandOutcome | undefined): string {
  return outcome!.ok ? 'OK' : outcome!.error.code;
}

/** The first value of a module operation's result. */
function valueIn(outcome: CommandOutcome | undefined): unknown {
  const found = resultOf(outcome);
  return found.type === 'statement' ? found.result.rows![0]![0] : undefined;
}

describe('SQL', () => {
  const FAMILY = `CREATE TABLE nn (id INTEGER PRIMARY KEY); INSERT INTO nn VALUES (1);
    CREATE TABLE child (nn REFERENCES nn ON DELETE CASCADE); INSERT INTO child VALUES (1)`;
  const REBUILD = `PRAGMA foreign_keys=OFF;
    CREATE TABLE n2 (id INTEGER PRIMARY KEY, more); INSERT INTO n2 (id) SELECT id FROM nn;
    DROP TABLE nn; ALTER TABLE n2 RENAME TO nn`;

  test('at level 1, only a migration can rebuild a table without foreign keys', () => {
    const machine = machineAt(1, FAMILY);
    const txn: Operation = { op: 'txn', statements: REBUILD.split(';').map((sql) => ({ sql })) };
    for (const operation of [batch(REBUILD), txn]) {
      expect(applyOne(machine, operation)).toMatchObject(failure('SQL_NOT_ALLOWED'));
      expect(rowsOf(machine, 'SELECT * FROM nn, child')).toEqual([[1, 1]]);
    }
    const migrations = [{ id: 1, name: 'rebuild', sql: REBUILD }];
    resultOf(applyOne(machine, { op: 'migrate', migrations }));
    expect(rowsOf(machine, 'SELECT * FROM nn, child')).toEqual([[1, null, 1]]);
  });

  test('at level 1, a baseline is a syntax error', () => {
    const migrations = [{ id: 1, name: 'init', sql: 'BASELINE;DROP TABLE t' }];
    const outcome = applyOne(machineAt(1, 'CREATE TABLE t (a)'), { op: 'migrate', migrations });
    expect(outcome).toMatchObject({ error: { message: expect.stringContaining('syntax') } });
  });

  test('the added functions appear with level 3', () => {
    const machine = machineAt(2, 'CREATE TABLE t (id DEFAULT (uuid7()))');
    const writes = [
      'INSERT INTO t DEFAULT VALUES',
      "INSERT INTO t SELECT uuid4() WHERE 'a' REGEXP 'a'",
      'INSERT INTO t SELECT value FROM generate_series(1, 1)',
    ];
    const succeeds = (sql: string): boolean => applyOne(machine, execute(sql)).ok;
    const count = "INSERT INTO t SELECT count(*) FROM pragma_function_list WHERE name = 'sha256'";
    expect([...writes, count].map(succeeds)).toEqual([false, false, false, true]);
    expect(() => rowsOf(machine, 'SELECT uuid4()')).toThrow('no such function');
    raiseLevel(machine, 3);
    expect(writes.map(succeeds)).toEqual([true, true, true]);
    expect(rowsOf(machine, 'SELECT id, length(uuid4()) FROM t')).toEqual([
      [0, 36],
      [expect.any(String), 36],
      [expect.any(String), 36],
      [1, 36],
    ]);
  });

  test('vector indexes appear with level 3', () => {
    const machine = machineAt(2, 'CREATE TABLE docs (v F32_BLOB(2))');
    const index = execute('CREATE INDEX by_v ON docs (libsql_vector_idx(v))');
    expect(applyOne(machine, index)).toMatchObject(failure('SQL_ERROR'));
    raiseLevel(machine, 3);
    expect(codeOf(applyOne(machine, index))).toBe('OK');
  });

  test.each([
    [3, 1],
    [4, 7],
  ])('at level %i, VACUUM leaves the rowid 7 of a table without a key as %i', (level, rowid) => {
    const machine = machineAt(level, 'CREATE TABLE t (v); INSERT INTO t (rowid, v) VALUES (7, 0)');
    resultOf(applyOne(machine, { op: 'execute', sql: 'VACUUM', slow: true }));
    expect(rowsOf(machine, 'SELECT rowid FROM t')).toEqual([[rowid]]);
  });

  test('sequences are refused at level 4', () => {
    const machine = machineAt(4, 'CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT)');
    const enable = execute("PRAGMA quorlite_enable_sequence('t')");
    expect(applyOne(machine, enable)).toMatchObject(failure('SQL_NOT_ALLOWED'));
  });
});

describe('a REPLACE that skips a DELETE trigger', () => {
  function replaceWith(machine: StateMachine, grant: Grant): string {
    const operation = execute("REPLACE INTO t VALUES (1, 'draft')");
    return codeOf(applyNext(machine, { operation, scope: writtenTablesOf(grant) })[0]);
  }

  test.each([
    [5, 'edit', 'OK'],
    [6, 'write', 'OK'],
    [6, 'edit', 'FORBIDDEN'],
  ] as const)('at level %i with the %s right is %s', (level, right, code) => {
    const machine = machineAt(level, 'CREATE TABLE t (id PRIMARY KEY, state)');
    const grant = { rights: [right], tables: ['t'] };
    expect(replaceWith(machine, grant)).toBe('OK');
    run(machine, "CREATE TRIGGER keep DELETE ON t BEGIN SELECT RAISE(ABORT, 'no'); END");
    expect(replaceWith(machine, grant)).toBe(code);
  });

  test('is allowed from level 7 if the condition of the trigger is false', () => {
    const machine = machineAt(
      6,
      `CREATE TABLE t (id INTEGER PRIMARY KEY, state); INSERT INTO t VALUES (1, 'draft');
      CREATE TRIGGER keep DELETE ON t WHEN old.state = 'final' BEGIN SELECT RAISE(IGNORE); END`,
    );
    expect(replaceWith(machine, { rights: ['edit'] })).toBe('FORBIDDEN');
    raiseLevel(machine, 7);
    const code = engineUnderTest().id.name === 'sqljs' ? 'FORBIDDEN' : 'OK';
    expect(replaceWith(machine, { rights: ['edit'] })).toBe(code);
  });
});

describe('modules', () => {
  test.each([
    [1, tokens.LIST],
    [2, webhooks.UPDATE],
    [2, TOUCH],
    [2, RESERVE_KEY],
    [3, databases.CREATE],
    [5, databases.PROTECT],
    [5, databases.SET_FILE],
  ])('level %i lacks an operation of the next one (%#)', (level, operation) => {
    const code = level === 1 ? 'BAD_REQUEST' : 'NOT_SUPPORTED';
    expect(applyOne(machineAt(level), call(operation, 'a'))).toMatchObject(failure(code));
  });

  test.each([{ rights: ['edit'] }, { rights: ['write'], limits: { writeSteps: 9000 } }])(
    'a token with %j needs level 3',
    (grant) => {
      const machine = machineAt(2);
      const json = JSON.stringify(grant);
      const id = tokenId(`qlt_${'ab'.repeat(22)}`);
      const create = call(tokens.CREATE, 'a', id, new Uint8Array(64), json, null);
      expect(applyOne(machine, create)).toMatchObject(failure('BAD_REQUEST'));
      raiseLevel(machine, 3);
      expect(codeOf(applyOne(machine, create))).toBe('OK');
    },
  );

  test('level 2 lists fewer fields of a webhook', () => {
    const machine = machineAt(2);
    resultOf(applyOne(machine, { op: 'settings', patch: { changeMs: 1000 } }));
    const target = ['http://127.0.0.1/hook', `whsec_${'A'.repeat(32)}`, null, null];
    resultOf(applyOne(machine, call(webhooks.SET, 'w', ...target)));
    const [entry] = JSON.parse(valueIn(applyOne(machine, call(webhooks.LIST))) as string);
    expect(Object.keys(entry).join()).toBe('name,origin,tables,after,failures,error');
  });

  test('level 2 lacks the setting numberBinding', () => {
    const machine = machineAt(2);
    const set = (patch: { [name: string]: number }) => applyOne(machine, { op: 'settings', patch });
    expect(set({ numberBinding: 1 })).toMatchObject(failure('BAD_REQUEST'));
    const result = JSON.stringify(resultOf(set({ keys: 100 })));
    expect([result.includes('"keys"'), result.includes('numberBinding')]).toEqual([true, false]);
  });

  test.each([
    [5, false],
    [6, true],
  ])('at level %i, setting limits reports those that are exceeded: %s', (level, reports) => {
    const machine = machineAt(level, 'CREATE TABLE big AS SELECT zeroblob(400000)');
    resultOf(applyOne(machine, call(databases.FORK, 'main', 'acme')));
    const outcome = applyOne(machine, call(databases.SET_LIMITS, 'acme', '{"maxBytes":262144}'));
    expect('exceeded' in JSON.parse(valueIn(outcome) as string)).toBe(reports);
  });

  test('a database exceeds the fencing tokens of one that was deleted below level 6', () => {
    const machine = machineAt(5);
    let last = 0;
    for (const level of [5, 5, 6]) {
      if (level > machine.level) raiseLevel(machine, level);
      const { id } = JSON.parse(valueIn(applyOne(machine, call(databases.CREATE, 'a'))) as string);
      const acquire = { operation: call(ACQUIRE, 'l', 1000), extras: { database: id } };
      const token = valueIn(applyNext(machine, acquire)[0]) as number;
      expect(token).toBeGreaterThan(last);
      last = token;
      resultOf(applyOne(machine, call(databases.DELETE, 'a')));
    }
  });
});
