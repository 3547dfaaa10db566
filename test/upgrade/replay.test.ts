/**
 * Released feature levels are frozen. The state machine of release 0.2 and the current one apply the same log, and must
 * agree on every result, every error text and every hash. The log holds what level 3 handles differently.
 */
import { beforeAll, expect, onTestFinished, test } from 'vitest';
import { moduleOperation } from '../../src/modules/operations.ts';
import type { StateMachine } from '../../src/state-machine/contract.ts';
import { type Entry, EntryKind, makeEntry } from '../../src/wire/entry.ts';
import { encodeLevelChange } from '../../src/wire/feature-level.ts';
import { EMPTY_MEMBERSHIP } from '../../src/wire/membership.ts';
import type { Operation } from '../../src/wire/operation.ts';
import type { SqlValue } from '../../src/wire/value.ts';
import { applyEntry, entryOf, execute, MemoryCheckpoint, openTestMachine } from '../kit/entries.ts';
import { releasedMachines } from '../kit/released-node.ts';

const RESET = `DROP TABLE IF EXISTS child; DROP TABLE IF EXISTS parent; DROP TABLE IF EXISTS next;
  DROP TABLE IF EXISTS old;
  CREATE TABLE parent (id INTEGER PRIMARY KEY, name UNIQUE);
  CREATE TABLE child (parent REFERENCES parent ON DELETE CASCADE, note);
  INSERT INTO parent VALUES (1, 'a'), (2, 'b'); INSERT INTO child VALUES (1, 'x'), (2, 'y')`;
const COPY = [
  'CREATE TABLE next (id INTEGER PRIMARY KEY, name UNIQUE, more)',
  'INSERT INTO next (id, name) SELECT * FROM parent',
];
const SWAP = ['DROP TABLE parent', 'ALTER TABLE next RENAME TO parent'];
const KEYS_OFF = 'PRAGMA foreign_keys = OFF';

const SCRIPTS: readonly (readonly string[])[] = [
  // Table rebuilds and foreign keys.
  [...COPY, ...SWAP],
  [KEYS_OFF, ...COPY, ...SWAP, 'PRAGMA foreign_keys = ON'],
  [KEYS_OFF, ...COPY, 'DELETE FROM next WHERE id = 1', ...SWAP, 'PRAGMA foreign_key_check'],
  ['PRAGMA defer_foreign_keys = ON', ...COPY, ...SWAP],
  ['ALTER TABLE parent RENAME TO old', 'CREATE TABLE parent (id)', 'DROP TABLE old'],
  ['DROP TABLE parent'],
  [KEYS_OFF, "REPLACE INTO parent VALUES (1, 'c')", 'PRAGMA foreign_keys'],
  [KEYS_OFF, "INSERT INTO child VALUES (9, 'orphan')"],
  ["INSERT INTO child VALUES (9, 'orphan')", "INSERT OR ROLLBACK INTO parent VALUES (3, 'a')"],
  // State that a statement leaves for the next one.
  ["INSERT INTO parent (name) VALUES ('c')", 'INSERT INTO child VALUES (2, last_insert_rowid())'],
  ['UPDATE child SET note = 1', 'INSERT INTO child VALUES (1, changes()) RETURNING *'],
  ["INSERT INTO child VALUES (1, random() || datetime('now', 'localtime'))"],
  // Migration directives.
  ['-- +goose Up\nCREATE TABLE next (a)', '\n-- +goose Down\nDROP TABLE next'],
  ['-- migrate:up transaction:false\nCREATE TABLE next (a)', '\n-- migrate:down\nDROP TABLE next'],
  // Where statements begin and end.
  [
    `CREATE TRIGGER g AFTER INSERT ON child BEGIN SELECT CASE 1 WHEN 1 THEN ';' END; END`,
    'SELECT 1',
  ],
  ['SELECT 1 AS [a;], 2 AS `b;`, 3 AS "c;""" /* ; */ -- ;\n', '', ' \v SELECT\v2'],
  ['\ufeffSELECT 1', 'SELECT $a(;)', "SELECT x'3b', 1_000, 1e, .5"],
  ['SELECT 1', "SELECT 'open"],
  ['SELECT 1 /* open', 'SELECT 2'],
  ['BEGIN', 'DELETE FROM child', 'COMMIT'],
  ['SAVEPOINT a', 'DELETE FROM child', 'ROLLBACK TO a'],
  ['pragma/**/main . "foreign_keys"(0)', 'DELETE FROM parent', "ATTACH 'x' AS y"],
];

/** Each way in which a script can enter the log. */
function formsOf(statements: readonly string[], number: number): Operation[][] {
  const sql = statements.join(';');
  return [
    statements.map((one) => execute(one)),
    [execute(sql)],
    [{ op: 'batch', sql, atomic: true }],
    [{ op: 'batch', sql, atomic: false }],
    [{ op: 'txn', statements: statements.map((one) => ({ sql: one })) }],
    [0, number + 1, number + 1].map((id) => ({
      op: 'migrate',
      migrations: [{ id, name: 'change', sql }],
    })),
  ];
}

function call(name: string, ...params: SqlValue[]): Operation {
  return { op: 'call', code: moduleOperation(name)!.code, params };
}

const MODULE_CALLS: readonly Operation[] = [
  { op: 'settings', patch: { cacheEntries: 3, changeMs: 600_000 } },
  { op: 'settings', patch: { unknown: 1 } },
  ...[...'abcadbe'].map((key) => call('cache.set', 'c', key, '{"n":1}', 60_000, null, 0, 1)),
  call('cache.set', 'c', 'e', Uint8Array.of(1), null, 'absent', 0, 1),
  call('cache.set', 'c', 'e', 'not JSON', null, 1, 0, 0),
  call('cache.delete', 'c', 'missing', null, 1),
  call('cache.delete', 'c', 'e', null, 1),
  call('counters.add', 'n', 2, null, null, null),
  call('locks.acquire', 'job', 10_000, 1, 'me', 1),
  call('topics.publish', 'orders', '{"id":7}'),
  call('topics.take', 'orders', 'billing', 10_000, 5, null),
];

let openReleased: () => StateMachine;
beforeAll(async () => {
  openReleased = await releasedMachines('55af0e44');
});

/** The outcomes of an entry and the hash after it, without the classes of either release. */
function effectOf(machine: StateMachine, entry: Entry): unknown {
  const outcomes = JSON.stringify(
    applyEntry(machine, entry),
    function (this: { [key: string]: unknown }, key, value) {
      const given: unknown = this[key];
      if (given instanceof Error) return { ...given, message: given.message };
      return typeof value === 'bigint' ? `${value}n` : value;
    },
  );
  return { outcomes: JSON.parse(outcomes), hash: machine.databaseHash() };
}

test.each([1, 2])(
  'a log at level %i has the effects that it had in 0.2',
  (level) => {
    const [released, current] = [openReleased(), openTestMachine()];
    onTestFinished(() => {
      released.close();
      current.close();
    });
    const compare = (entry: Entry, what: string): void =>
      expect(effectOf(current, entry), what).toEqual(effectOf(released, entry));
    if (level > 1) {
      const founding = encodeLevelChange({ level, founding: true });
      compare(makeEntry(1, 1, EntryKind.level, founding), 'the bootstrap');
    }
    const reset: Operation = { op: 'batch', sql: RESET, atomic: true };
    const scripts = SCRIPTS.flatMap(formsOf).flatMap((operations) => [reset, ...operations]);
    for (const operation of [...MODULE_CALLS, ...scripts]) {
      const entry = entryOf({ index: current.applied.index + 1 }, [operation]);
      compare(entry, JSON.stringify(operation));
    }
    const [stored, expected] = [current, released].map((machine) =>
      new MemoryCheckpoint().add(machine.cut(0, EMPTY_MEMBERSHIP)).dump(),
    );
    expect(stored).toEqual(expected);
    // The scripts ran against a schema, and did not all fail alike.
    expect(current.stats()['pages']).toBeGreaterThan(1);
  },
  300_000,
);
