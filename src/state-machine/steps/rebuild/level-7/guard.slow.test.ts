/** The entries of feature level 7 keep their results. Every kind of replica must agree. */
import { afterEach, describe, expect, it } from 'vitest';
import { connectionLog } from '../../../../../test/support/connection-logs.ts';
import { execute, type TestCommand } from '../../../../../test/support/entries.ts';
import { expectAlive, select, send, startWith, trio } from '../../../../../test/support/poison.ts';
import { Trio } from '../../../../../test/support/trio.ts';
import type { Operation } from '../../../../wire/operation.ts';

const SCHEMA = [
  'CREATE TABLE users (id INTEGER PRIMARY KEY)',
  'CREATE TABLE t (id INTEGER PRIMARY KEY, item TEXT, owner REFERENCES users ON DELETE SET NULL)',
  'CREATE TABLE inbox (item)',
  'CREATE TRIGGER deliver AFTER INSERT ON inbox BEGIN INSERT INTO t (item) VALUES (new.item); END',
  'INSERT INTO users VALUES (1)',
  "INSERT INTO t VALUES (1, 'tea', 1), (2, 'jam', NULL)",
];
const CREATE = 'CREATE TABLE new_t (id INTEGER PRIMARY KEY, item TEXT NOT NULL, owner)';
const COPY = 'INSERT INTO new_t SELECT * FROM t';
/** The rows of this copy never equal those of the table. */
const CONVERT = 'INSERT INTO new_t SELECT id, upper(item), owner FROM t';
const INSERT = "INSERT INTO t (item) VALUES ('cake')";
const [DROP, RENAME] = ['DROP TABLE t', 'ALTER TABLE new_t RENAME TO t'];
const REFUSED = 'SQL_NOT_ALLOWED';

function start(...setup: readonly string[]): void {
  startWith(new Trio(7));
  trio.raise(7);
  succeed(batch(true, ...setup));
}

type Sent = string | Operation | TestCommand;

/** Applies each command as an entry of its own. */
function each(...commands: readonly Sent[]): string[] {
  return commands.flatMap((command) => send(command));
}

function succeed(...commands: readonly Sent[]): void {
  expect(each(...commands)).toEqual(commands.map(() => 'ok'));
}

function batch(atomic: boolean, ...statements: string[]): Operation {
  return { op: 'batch', sql: statements.join(';\n'), atomic };
}

/** Opens a session, and returns the function that makes its commands. */
function client(session: number): (sql: string, params?: number[]) => TestCommand {
  succeed({ op: 'openSession', session });
  let sequence = 0;
  return (sql, params) => ({ operation: execute(sql, params), session, sequence: ++sequence });
}

const items = (): unknown => select('SELECT group_concat(item) FROM t');

afterEach(() => {
  expectAlive();
  trio.close();
});

describe('across commands', () => {
  it("refuses the drop after each kind of another writer's change", () => {
    start(...SCHEMA);
    for (const change of [
      INSERT,
      "UPDATE t SET item = 'pie' WHERE id = 2",
      execute('UPDATE t SET item = ?', ['bun']),
      'DELETE FROM t WHERE id = 2',
      "INSERT INTO inbox VALUES ('by trigger')",
      'DELETE FROM users',
      { op: 'txn', statements: [{ sql: INSERT }] } satisfies Operation,
    ]) {
      succeed(CREATE, COPY, change, 'CREATE INDEX by_item ON new_t (item)');
      expect(each(DROP, 'DROP TABLE new_t')).toEqual([REFUSED, 'ok']);
    }
  });

  it.each([
    't.* FROM users, t',
    't.* FROM (SELECT 1, 2 ORDER BY 1, 2) AS x, main.t',
    't.* FROM users JOIN users AS u USING (id), json_each(1), t',
    't.* FROM (t JOIN users)',
    '* FROM ((t))',
    '* FROM (WITH x AS (SELECT 1) SELECT t.* FROM x, t)',
    '* FROM all_t',
  ])('watches a copy by SELECT %s', (query) => {
    start(...SCHEMA, 'CREATE VIEW all_t AS SELECT * FROM t');
    succeed(CREATE, `INSERT INTO new_t SELECT ${query}`, INSERT);
    expect(each(DROP)).toEqual([REFUSED]);
  });

  it.each(['temporary_t', 'tmp_t', 'temp_t', 'next_t', 't_tmp', 't2'])(
    'watches a copy named %s',
    (name) => {
      start(...SCHEMA);
      succeed(CREATE.replace('new_t', name), COPY.replace('new_t', name), INSERT);
      expect(each(DROP)).toEqual([REFUSED]);
    },
  );

  it('does not take a column or a foreign key for a source', () => {
    start(...SCHEMA, 'DROP TABLE inbox', 'CREATE TABLE other (t)', 'INSERT INTO other VALUES (1)');
    succeed('CREATE TABLE new_t (a, b REFERENCES t)');
    succeed('INSERT INTO new_t SELECT max(1, t), t FROM other GROUP BY 2, t ORDER BY 1, t', INSERT);
    succeed('DELETE FROM new_t', DROP);
  });

  it("counts a driver's commit as a change, and never refuses one", () => {
    start(...SCHEMA, 'DROP TABLE inbox');
    const commit = (sql: string) => ({ operation: connectionLog(trio.live.applied.index, [sql]) });
    succeed(CREATE, COPY);
    succeed(commit(INSERT));
    expect(each(DROP)).toEqual([REFUSED]);
    succeed(commit(DROP));
  });

  it('says what to do, and both remedies work', () => {
    start(...SCHEMA);
    succeed('DROP TABLE inbox', CREATE, COPY, INSERT);
    expect(trio.apply(execute(DROP))[0]).toMatchObject({
      error: {
        outcome: 'not-applied',
        message: expect.stringMatching(/not applied.*drop new_t and run.*rename new_t to t_saved/),
      },
    });
    succeed('DROP TABLE new_t', CREATE, COPY, DROP, RENAME);
    expect(items()).toEqual([['tea,jam,cake']]);
    succeed(CREATE, COPY, INSERT, 'ALTER TABLE new_t RENAME TO t_saved', DROP);
  });

  it('orders the commands of one entry, also when a later failure repeats them', () => {
    start(...SCHEMA);
    const rollsBack = 'INSERT OR ROLLBACK INTO users VALUES (1)';
    const commands = [CREATE, INSERT, COPY, INSERT, batch(false, DROP), 'DELETE FROM new_t', COPY];
    expect(send(...commands, rollsBack).at(-1)).toBe('SQL_CONSTRAINT');
    expect(items()).toEqual([['tea,jam,cake,cake']]);
    expect(send(INSERT, DROP)).toEqual(['ok', REFUSED]);
  });

  it('forgets a new copy that was rolled back', () => {
    start(...SCHEMA);
    succeed(CREATE, COPY, INSERT);
    const failing = ['DELETE FROM new_t', COPY, 'INSERT INTO users VALUES (1)', DROP, RENAME];
    succeed(batch(false, ...failing));
    expect(each(DROP)).toEqual([REFUSED]);
  });

  it("tells a client's own edits from those of other clients", () => {
    start(...SCHEMA);
    const [tool, other] = [client(11), client(12)];
    for (const edit of ["UPDATE t SET item = 'x' WHERE id = 1", "UPDATE t SET item = 'y'"]) {
      succeed(CREATE, tool(COPY), other(edit));
      expect(each(tool(DROP), 'DROP TABLE new_t')).toEqual([REFUSED, 'ok']);
    }
    // The application may share the client.
    succeed(CREATE, tool(COPY), tool('UPDATE t SET item = 1 WHERE id = ?', [1]));
    expect(each(tool(DROP), 'DROP TABLE new_t')).toEqual([REFUSED, 'ok']);
    succeed(CREATE, tool(COPY), tool('DELETE FROM t WHERE id = 1'), tool(DROP));
  });

  it("refuses to empty the table after another writer's change", () => {
    start(...SCHEMA);
    succeed(CREATE, COPY, INSERT);
    expect(each('DELETE FROM t')).toEqual([REFUSED]);
    expect(items()).toEqual([['tea,jam,cake']]);
  });

  const TRIGGER = `CREATE TRIGGER sync AFTER INSERT ON t BEGIN ${CONVERT} WHERE id = new.id; END`;
  it.each<[string, Sent[]]>([
    ['edits and empties the table', [CONVERT, 'UPDATE t SET owner = NULL', 'DELETE FROM t']],
    ['has a write that changes no row', [CONVERT, 'DELETE FROM t WHERE id = 9']],
    ['copies in pieces', [`${COPY} WHERE id < 2`, INSERT, `${COPY} WHERE id >= 2`]],
    [
      'moves pieces',
      [
        `${CONVERT} WHERE id < 2`,
        'DELETE FROM t WHERE id < 2',
        INSERT,
        CONVERT,
        'DELETE FROM t WHERE id IN (SELECT id FROM new_t)',
      ],
    ],
    ['keeps the copy current with a trigger', [CONVERT, TRIGGER, INSERT]],
    ['writes both tables', [CONVERT, batch(true, INSERT, `${CONVERT} WHERE id = 3`)]],
    [
      'catches up',
      [COPY, 'UPDATE t SET owner = 1 WHERE id = 2', 'REPLACE INTO new_t SELECT * FROM t'],
    ],
    ['copies again', [CONVERT, INSERT, 'DELETE FROM new_t', CONVERT]],
  ])('runs a migration that %s', (_, steps) => {
    start(...SCHEMA, 'DROP TABLE inbox');
    succeed(CREATE, ...steps, DROP, RENAME);
    expect(select('SELECT count(*) >= 2 FROM t')).toEqual([[1]]);
  });

  it('refuses a change that no trigger copies, or that is in a renamed column', () => {
    start(...SCHEMA);
    succeed(CREATE, CONVERT, TRIGGER, 'DELETE FROM t WHERE id = 1');
    expect(each(DROP, 'DROP TRIGGER sync', 'DROP TABLE new_t')).toEqual([REFUSED, 'ok', 'ok']);
    succeed(CREATE.replace('item', 'title'), COPY, "UPDATE t SET item = 'x' WHERE id = 2");
    expect(each(DROP)).toEqual([REFUSED]);
  });

  it('drops a table that has a backup, and restores one', () => {
    start(...SCHEMA, 'DROP TABLE inbox');
    succeed('CREATE TABLE t_backup AS SELECT * FROM t', 'CREATE TABLE t_copy AS SELECT * FROM t');
    succeed(CREATE.replace('new_t', 't_old'), COPY.replace('new_t', 't_old'));
    succeed(CREATE.replace('new_t', 'report'), COPY.replace('new_t', 'report'), INSERT);
    succeed(batch(true, DROP, 'ALTER TABLE t_old RENAME TO t'), INSERT, DROP);
  });

  it('refuses a copy of any name whose rename is in the same command', () => {
    start(...SCHEMA, 'DROP TABLE inbox');
    succeed(CREATE.replace('new_t', 'n'), COPY.replace('new_t', 'n'), INSERT);
    const swap = [DROP, 'ALTER TABLE n RENAME TO t'];
    expect(each(batch(true, ...swap), batch(false, ...swap))).toEqual([REFUSED, 'ok']);
    expect(items()).toEqual([['tea,jam,cake']]);
  });

  it('lets one transaction drop both tables, unless it copies the rows back', () => {
    start(...SCHEMA, 'DROP TABLE inbox');
    succeed(CREATE, COPY, INSERT);
    const back = ['CREATE TABLE t AS SELECT * FROM new_t', 'DROP TABLE new_t'];
    expect(each(batch(true, DROP), batch(true, DROP, ...back))).toEqual([REFUSED, REFUSED]);
    succeed(batch(true, DROP, 'DROP TABLE new_t'));
  });

  it('follows a table that is renamed away, until its changes are copied', () => {
    start(...SCHEMA, 'DROP TABLE inbox');
    succeed(CREATE, COPY, INSERT, 'ALTER TABLE t RENAME TO t_old', RENAME);
    expect(each('DROP TABLE t_old')).toEqual([REFUSED]);
    succeed('INSERT OR IGNORE INTO t SELECT * FROM t_old', INSERT, 'DROP TABLE t_old');
  });
});

const NUMBERED = '(id INTEGER PRIMARY KEY AUTOINCREMENT, item TEXT NOT NULL)';
const ORDERS = {
  'a new table': [`CREATE TABLE new_t ${NUMBERED}`, COPY, DROP, RENAME],
  'a swap': [
    `CREATE TABLE new_t ${NUMBERED}`,
    COPY,
    'ALTER TABLE t RENAME TO t_old',
    RENAME,
    'DROP TABLE t_old',
  ],
  'a rename first': [
    'ALTER TABLE t RENAME TO _t_old',
    `CREATE TABLE t ${NUMBERED}`,
    'INSERT INTO t SELECT * FROM _t_old',
    'DROP TABLE _t_old',
  ],
  'a copy there and back': [
    'CREATE TABLE `t_backup` (id INTEGER PRIMARY KEY, item)',
    'INSERT INTO `t_backup` SELECT `id`, `item` FROM `t`;',
    DROP,
    `CREATE TABLE t ${NUMBERED}`,
    'INSERT INTO t SELECT * FROM t_backup',
    'DROP TABLE t_backup',
  ],
};

describe.each(Object.entries(ORDERS))('a rebuild by %s', (_, statements) => {
  const TABLE = 'CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT, item)';

  it('keeps the sequence across commands', () => {
    start(
      TABLE,
      'PRAGMA quorlite_enable_sequence(t)',
      INSERT,
      INSERT,
      'DELETE FROM t WHERE id = 2',
    );
    succeed(...statements, INSERT);
    expect(select('SELECT id FROM t')).toEqual([[1], [3]]);
    expect(select('SELECT name FROM quorlite_sequences')).toEqual([['t']]);
  });
});

it('keeps the results of feature level 6', () => {
  startWith(new Trio(7));
  trio.raise(6);
  succeed(batch(true, ...SCHEMA, 'DROP TABLE inbox'), CREATE, COPY, INSERT, DROP, RENAME);
  succeed(batch(false, CREATE, `${COPY} WHERE nothing`, DROP, RENAME));
  expect(items()).toEqual([[null]]);
});
