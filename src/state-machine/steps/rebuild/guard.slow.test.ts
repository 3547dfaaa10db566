/** The rule of table rebuilds, for every kind of command and table. Every kind of replica must agree. */
import { afterEach, describe, expect, it } from 'vitest';
import { connectionLog } from '../../../../test/support/connection-logs.ts';
import { execute, type TestCommand } from '../../../../test/support/entries.ts';
import {
  expectAlive,
  select,
  send,
  start,
  startWith,
  trio,
} from '../../../../test/support/poison.ts';
import { Trio } from '../../../../test/support/trio.ts';
import type { Operation } from '../../../wire/operation.ts';

const SCHEMA = [
  'CREATE TABLE users (id INTEGER PRIMARY KEY)',
  'CREATE TABLE t (id INTEGER PRIMARY KEY, item TEXT, owner REFERENCES users ON DELETE SET NULL)',
  'INSERT INTO users VALUES (1)',
  "INSERT INTO t VALUES (1, 'tea', 1), (2, 'jam', NULL)",
];
const CREATE = 'CREATE TABLE new_t (id INTEGER PRIMARY KEY, item TEXT NOT NULL, owner)';
const COPY = 'INSERT INTO new_t SELECT * FROM t';
const INSERT = "INSERT INTO t (item) VALUES ('cake')";
const [DROP, RENAME] = ['DROP TABLE t', 'ALTER TABLE new_t RENAME TO t'];
const REFUSED = 'SQL_NOT_ALLOWED';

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

function named(name: string, ...statements: string[]): string[] {
  return statements.map((sql) => sql.replace('new_t', name));
}

/** The statement that the refusal of `DROP TABLE table` recommends for dropping it regardless. */
function advisedFor(table: string): string {
  const [outcome] = trio.apply(execute(`DROP TABLE ${table}`));
  expect(outcome).toMatchObject({ error: { code: REFUSED, outcome: 'not-applied' } });
  return /send (CREATE .*) and the drop/.exec(outcome!.ok ? '' : outcome!.error.message)![1]!;
}

const items = (): unknown => select('SELECT group_concat(item) FROM t');

afterEach(() => {
  expectAlive();
  trio.close();
});

describe('a drop is refused', () => {
  it('after each kind of change, whoever has sent it', () => {
    start(
      ...SCHEMA,
      'CREATE TABLE inbox (item)',
      'CREATE TRIGGER deliver AFTER INSERT ON inbox BEGIN INSERT INTO t (item) VALUES (new.item); END',
    );
    for (const change of [
      INSERT,
      "UPDATE t SET item = 'pie'",
      execute('UPDATE t SET item = ? WHERE id = 2', ['bun']),
      'DELETE FROM t WHERE id = 2',
      "INSERT INTO inbox VALUES ('by trigger')",
      'DELETE FROM users',
      { op: 'txn', statements: [{ sql: INSERT }] } satisfies Operation,
      'DELETE FROM t',
    ]) {
      succeed(CREATE, COPY, change);
      expect(each(DROP, 'DROP TABLE new_t')).toEqual([REFUSED, 'ok']);
    }
  });

  it('for each form of copy', () => {
    start(...SCHEMA, 'CREATE VIEW all_t AS SELECT * FROM t');
    for (const [name, ...copying] of [
      ['n', 'CREATE TABLE n AS SELECT * FROM t'],
      ['n', ...named('n', CREATE, `${COPY} WHERE item NOT NULL`)],
      ['n', ...named('n', CREATE, "INSERT INTO new_t VALUES (0, 'seed', NULL)", COPY)],
      ['new_t', CREATE, 'INSERT INTO new_t SELECT t.* FROM users, t'],
      ['new_t', CREATE, 'INSERT INTO new_t SELECT * FROM all_t'],
      ['new_t', CREATE, execute(`${COPY} WHERE id < ?`, [9])],
    ] as [string, ...Sent[]][]) {
      succeed(...copying, INSERT);
      expect(each(DROP, `DROP TABLE ${name}`), `${copying}`).toEqual([REFUSED, 'ok']);
    }
  });

  it.each([
    ['VIRTUAL TABLE # USING fts5(a)', "('tea')"],
    ['VIRTUAL TABLE # USING rtree(id, low, high)', '(NULL, 1, 2)'],
    ['TABLE # (a PRIMARY KEY) WITHOUT ROWID', '(random())'],
    ['TABLE # (a)', "('equal')"],
  ])('for a %s, until it is copied again', (definition, row) => {
    const [create, insert] = [`CREATE ${definition}`, `INSERT INTO t VALUES ${row}`];
    start(create.replace('#', 't'), insert);
    succeed(create.replace('#', 'new_t'), COPY, insert);
    expect(each(DROP)).toEqual([REFUSED]);
    succeed(batch(true, 'DELETE FROM new_t', COPY, DROP, RENAME));
    expect(select('SELECT count(*) FROM t')).toEqual([[2]]);
  });

  it('after a change of a column that has moved to another table', () => {
    start(...SCHEMA);
    succeed('CREATE TABLE items AS SELECT id, item FROM t', 'CREATE TABLE new_t (id, owner)');
    succeed('INSERT INTO new_t SELECT id, owner FROM t', "UPDATE t SET item = 'x' WHERE id = 1");
    expect(each(DROP)).toEqual([REFUSED]);
  });

  it('after a second copy that may lack the change', () => {
    start(...SCHEMA);
    const update = "UPDATE t SET item = 'x' WHERE id = 1";
    for (const steps of [
      [`${COPY} WHERE id < 2`, update, `${COPY} WHERE id >= 2`],
      [COPY, update, COPY.replace('INSERT', 'INSERT OR IGNORE')],
      [COPY, update, 'INSERT INTO users SELECT count(*) + 9 FROM t'],
      [COPY, 'DELETE FROM t WHERE id = 2', COPY.replace('INSERT', 'REPLACE')],
    ]) {
      succeed(CREATE, ...steps);
      expect(each(DROP, 'DROP TABLE new_t'), `${steps}`).toEqual([REFUSED, 'ok']);
    }
  });

  it('although a report or a backup has read the table since', () => {
    start(...SCHEMA, 'CREATE TABLE outbox (item)');
    for (const name of ['new_t', 'n'])
      for (const [later, cleanup] of [
        ['CREATE TABLE stats AS SELECT count(*) FROM t', 'DROP TABLE stats'],
        ['CREATE TABLE t_copy AS SELECT * FROM t', 'DROP TABLE t_copy'],
        ['INSERT INTO outbox SELECT item FROM t WHERE id = 1', 'DELETE FROM outbox'],
      ] as const) {
        succeed(...named(name, CREATE, COPY), INSERT, later);
        const swap = batch(true, DROP, ...named(name, RENAME));
        expect(each(DROP, swap, cleanup, DROP), later).toEqual([REFUSED, REFUSED, 'ok', REFUSED]);
        succeed(`DROP TABLE ${name}`);
      }
  });

  it('unless a new copy supersedes a backup, or the transaction drops every outdated copy', () => {
    start(...SCHEMA);
    succeed(CREATE, COPY, 'CREATE TABLE b AS SELECT * FROM t', INSERT);
    expect(each(batch(true, DROP, 'DROP TABLE new_t'))).toEqual([REFUSED]);
    succeed('CREATE TABLE t_tmp AS SELECT count(*) FROM t');
    expect(each(DROP)).toEqual([REFUSED]);
    succeed(batch(true, DROP, 'DROP TABLE new_t'));
  });

  it('for a copy through another table', () => {
    start(...SCHEMA);
    const [stage, fill] = ['TABLE s AS SELECT * FROM t', 'INSERT INTO new_t SELECT * FROM s'];
    for (const steps of [
      [`CREATE ${stage}`, CREATE, fill, 'DROP TABLE s', INSERT],
      [`CREATE ${stage}`, INSERT, CREATE, fill, 'DROP TABLE s'],
      [batch(true, `CREATE TEMP ${stage}`, CREATE, fill, 'DROP TABLE s'), INSERT],
      [`CREATE ${stage}`, 'CREATE TABLE new_t AS SELECT * FROM s', 'DROP TABLE s', INSERT],
    ]) {
      succeed(...steps);
      expect(each(DROP, 'DROP TABLE new_t'), `${steps}`).toEqual([REFUSED, 'ok']);
    }
    succeed(`CREATE ${stage}`, INSERT);
    expect(each(batch(true, CREATE, fill, DROP, RENAME))).toEqual([REFUSED]);
    succeed('DROP TABLE s', `CREATE ${stage}`, CREATE, fill, DROP, RENAME);
  });

  it('for a table that was renamed away', () => {
    start(...SCHEMA);
    succeed(CREATE, COPY, INSERT, 'ALTER TABLE t RENAME TO legacy', RENAME);
    succeed(batch(true, advisedFor('legacy'), 'DROP TABLE legacy'));
    expect(select('SELECT count(*) FROM legacy_saved')).toEqual([[3]]);
  });

  it('in a transaction that creates another table, and puts the outdated copy in place', () => {
    start(...SCHEMA);
    succeed(CREATE, COPY, INSERT);
    const swap = ['CREATE TABLE items AS SELECT item FROM t', DROP, RENAME];
    const unchanged = 'CREATE TABLE IF NOT EXISTS users (id)';
    expect(each(batch(true, ...swap), batch(true, unchanged, DROP))).toEqual([REFUSED, REFUSED]);
    succeed(batch(false, ...swap));
    expect(items()).toEqual([['tea,jam,cake']]);
    succeed(batch(true, 'ALTER TABLE t RENAME TO t_saved', RENAME));
  });

  it('in a commit of statements, which also counts as a copy and as a change', () => {
    start(...SCHEMA);
    for (const sql of [CREATE, COPY, INSERT, DROP]) {
      const operation = connectionLog(trio.live.applied.index, [sql]);
      expect(send({ operation })).toEqual([sql === DROP ? REFUSED : 'ok']);
    }
  });

  it('in the order of one entry, also when a later failure repeats its commands', () => {
    start(...SCHEMA);
    const rollsBack = 'INSERT OR ROLLBACK INTO users VALUES (1)';
    const commands = [CREATE, INSERT, COPY, INSERT, batch(false, DROP), 'DELETE FROM new_t', COPY];
    expect(send(...commands, rollsBack).at(-1)).toBe('SQL_CONSTRAINT');
    expect(items()).toEqual([['tea,jam,cake,cake']]);
    expect(send(INSERT, DROP)).toEqual(['ok', REFUSED]);
  });

  it('after a second copy that was rolled back', () => {
    start(...SCHEMA);
    succeed(CREATE, COPY, INSERT);
    const failing = ['DELETE FROM new_t', COPY, 'INSERT INTO users VALUES (1)', DROP, RENAME];
    succeed(batch(false, ...failing));
    expect(each(DROP)).toEqual([REFUSED]);
  });
});

it('each advice of the refusal works', () => {
  start(...SCHEMA);
  const outdate = (): string => {
    succeed(CREATE, COPY, INSERT);
    return advisedFor('t');
  };
  outdate();
  succeed(batch(true, 'PRAGMA foreign_keys = OFF', 'DELETE FROM new_t', COPY, DROP, RENAME));
  outdate();
  succeed('DROP TABLE new_t', CREATE, COPY, DROP, RENAME);
  expect(items()).toEqual([['tea,jam,cake,cake']]);
  succeed(batch(true, outdate(), DROP), RENAME);
  outdate();
  // Each entry is one second after the last.
  trio.skip(3_590_000);
  expect(each(DROP)).toEqual([REFUSED]);
  trio.skip(10_000);
  succeed(DROP);
});

describe('a drop runs', () => {
  it.each<[string, Sent[]]>([
    ['a write that changes no row', [COPY, 'DELETE FROM t WHERE id = 9']],
    ['a change of the schema', [COPY, 'CREATE INDEX by_item ON t (item)', 'ANALYZE']],
    ['a copy in pieces', [`${COPY} WHERE id < 2`, `${COPY} WHERE id >= 2`]],
    ['a change in the transaction of the copy', [batch(true, COPY, 'DELETE FROM t')]],
    ['a copy that replaces every row', [COPY, INSERT, COPY.replace('INSERT', 'REPLACE')]],
    ['an older backup', ['CREATE TABLE t_copy AS SELECT * FROM t', INSERT, COPY]],
  ])('after %s', (_, steps) => {
    start(...SCHEMA);
    succeed(CREATE, ...steps, DROP, RENAME);
    expect(select('SELECT count(*) >= 2 FROM t')).toEqual([[1]]);
  });

  it('after a swap, although the new table has changed', () => {
    start(...SCHEMA);
    const swap = [COPY.replace('INSERT', 'REPLACE'), 'ALTER TABLE t RENAME TO t_old', RENAME];
    succeed(CREATE, COPY, INSERT, batch(true, ...swap), 'DELETE FROM t WHERE id = 1');
    succeed('DROP TABLE t_old');
  });

  it('in a transaction that also drops the copy, unless it copies the rows back', () => {
    start(...SCHEMA);
    succeed(CREATE, COPY, INSERT);
    const back = [DROP, 'CREATE TABLE t AS SELECT * FROM new_t', 'DROP TABLE new_t'];
    expect(each(batch(true, ...back))).toEqual([REFUSED]);
    succeed(batch(true, DROP, 'DROP TABLE new_t'));
  });

  it("after an application's INSERT … SELECT", () => {
    start(...SCHEMA, 'CREATE TABLE t_log (item)');
    const log = 'INSERT INTO t_log SELECT item FROM t WHERE id =';
    succeed(execute(`${log} ?`, [1]), `${log} 2`, INSERT, DROP);
  });

  it('in every rebuild that is one transaction', () => {
    start(...SCHEMA, CREATE.replace('new_t', 't_copy'));
    const [viaN, columns] = [named('n', CREATE, RENAME), '(id INTEGER PRIMARY KEY, item, owner)'];
    const back = `CREATE TABLE t ${columns}; INSERT INTO t SELECT * FROM b; DROP TABLE b`;
    for (const rebuild of [
      [CREATE, COPY, INSERT, DROP, RENAME],
      [viaN[0]!, "INSERT INTO n VALUES (1, 'tea', NULL)", DROP, viaN[1]!],
      ['CREATE TEMP TABLE b AS SELECT * FROM t', DROP, back],
      ['ALTER TABLE t RENAME TO b', back],
    ])
      for (const isAtomic of [true, false]) {
        succeed('DELETE FROM t_copy', ...named('t_copy', COPY), INSERT);
        const [outcome] = trio.apply(batch(isAtomic, ...rebuild));
        expect(JSON.stringify(outcome), `${rebuild}`).not.toContain('error');
      }
  });
});

it('a backup or an archive never blocks a DELETE', () => {
  start(...SCHEMA);
  succeed(CREATE, COPY, INSERT, 'DELETE FROM t WHERE id = 1', 'DELETE FROM t');
});

describe('child rows', () => {
  const COPIED = ['CREATE TABLE n (id INTEGER PRIMARY KEY)', 'INSERT INTO n SELECT * FROM users'];
  const SWAP = ['DROP TABLE users', 'ALTER TABLE n RENAME TO users'];
  const owners = (): unknown => select('SELECT count(owner) FROM t');

  it('stay, because the drop must come with its rename', () => {
    start(...SCHEMA);
    succeed(...COPIED);
    expect(each(SWAP[0]!, batch(true, SWAP[0]!))).toEqual([REFUSED, REFUSED]);
    succeed(batch(true, ...SWAP));
    expect(owners()).toEqual([[1]]);
  });

  it('stay although a report or a backup has read them', () => {
    start(...SCHEMA);
    succeed(
      'CREATE TABLE stats AS SELECT count(*) FROM t',
      'CREATE TABLE t_bak AS SELECT * FROM t',
    );
    succeed(...COPIED);
    expect(each(SWAP[0]!)).toEqual([REFUSED]);
  });

  it('get their ON DELETE action if the table is dropped as advised', () => {
    start(...SCHEMA);
    succeed(...COPIED);
    succeed(batch(true, advisedFor('users'), SWAP[0]!));
    expect(owners()).toEqual([[0]]);
  });

  it('do not matter if they have no parent, or are copied too', () => {
    start(...SCHEMA);
    succeed(...COPIED, CREATE, COPY, ...SWAP, DROP, RENAME);
    expect(owners()).toEqual([[1]]);
    succeed('CREATE TABLE c (u REFERENCES users ON DELETE CASCADE)', 'INSERT INTO c VALUES (NULL)');
    succeed(...COPIED, ...SWAP);
  });
});

it('an unfinished rebuild of feature level 7 is protected for an hour', () => {
  startWith(new Trio(7));
  trio.raise(7);
  succeed(batch(true, ...SCHEMA), CREATE, COPY, INSERT);
  trio.raise();
  succeed('INSERT INTO users VALUES (2)');
  expect(each(DROP)).toEqual([REFUSED]);
  trio.skip(3_600_000);
  succeed(DROP);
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

  it('fails as a whole in a batch that is not atomic', () => {
    start(TABLE, "INSERT INTO t VALUES (1, 'tea'), (2, NULL)");
    const [outcome] = trio.apply(batch(false, 'CREATE TABLE a (x)', ...statements, INSERT));
    const failures = statements.map(() => ({ error: { code: 'SQL_CONSTRAINT' } }));
    expect(outcome).toMatchObject({ result: { results: [{}, ...failures, { rowsAffected: 1 }] } });
    expect(select('SELECT count(*) FROM t')).toEqual([[3]]);
    expect(select("SELECT name FROM sqlite_schema WHERE name NOT LIKE 'sqlite%'")).toEqual([
      ['t'],
      ['a'],
    ]);
  });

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

it('leaves AUTOINCREMENT at the highest copied id, as SQLite does', () => {
  start(`CREATE TABLE t ${NUMBERED}`, INSERT, INSERT, 'DELETE FROM t WHERE id = 2');
  succeed(...ORDERS['a new table']);
  expect(select('SELECT * FROM sqlite_sequence')).toEqual([['t', 1]]);
});
