/**
 * The `edit` right is refused exactly those of these statements that evade a trigger. SQLite decides which: each one also runs
 * without restrictions, and then either keeps or breaks the invariant that the triggers maintain.
 */
import { expect, test } from 'vitest';
import { FEATURES } from '../../../src/features/apply.ts';
import type { OpenApplyThread } from '../../../src/node/replica/apply-thread.ts';
import { inProcessThread } from '../../../src/state-machine/database/offload-worker.ts';
import { hardStepLimit } from '../../../wasm/limits.ts';
import { codeOf, SECRET, secured } from '../../support/access.ts';
import { engineUnderTest } from '../../support/engine.ts';
import { MANY_STEPS } from '../../support/expensive-sql.ts';
import { withCluster } from '../../support/offline.ts';
import { runningCluster } from '../../support/running-cluster.ts';

interface Case {
  readonly schema: string;
  readonly invariant: string;
  readonly statements: readonly string[];
}

function ledger(definition: string, ...statements: string[]): Case {
  return {
    schema: `CREATE TABLE t ${definition}; INSERT INTO t VALUES (1, 50), (2, 3);
      CREATE TRIGGER "in sert" DELETE ON T BEGIN SELECT RAISE(ABORT, 'append only'); END;
      CREATE VIEW v AS SELECT * FROM t;
      CREATE TRIGGER through INSTEAD OF INSERT ON v BEGIN INSERT INTO t VALUES (new.id, new.n); END`,
    invariant: 'SELECT max(n) = 50 FROM t WHERE id = 1',
    statements: [
      ...withEachClause('INTO t VALUES (1, 0)'),
      ...withEachClause('INTO t VALUES (3, 0) RETURNING *, n + 1 -- new'),
      'REPLACE INTO t VALUES (3, 0), (1, 0) /* open',
      'REPLACE INTO t VALUES (3, NULL);',
      'REPLACE INTO t SELECT id + 2, n FROM t',
      'REPLACE INTO t SELECT id, 0 FROM t',
      'REPLACE INTO t DEFAULT VALUES',
      'REPLACE INTO v VALUES (3, 0)',
      'UPDATE OR REPLACE t SET id = 3 WHERE id = 2',
      'UPDATE OR REPLACE t SET id = 3 RETURNING id ORDER BY n LIMIT 1',
      'UPDATE OR REPLACE t SET id = 1 ORDER BY n LIMIT 1',
      'UPDATE t SET id = 3 WHERE id = 2',
      'INSERT OR IGNORE INTO v VALUES (1, 0)',
      'INSERT OR REPLACE INTO v VALUES (1, 0)',
      'INSERT INTO t VALUES (1, 0) ON CONFLICT DO NOTHING',
      'REPLACE INTO t VALUES (1, 0) ON CONFLICT DO NOTHING',
      'UPDATE t SET id = 1 WHERE id = 2',
      'UPDATE t SET n = 4 WHERE id = 2',
      'UPDATE OR REPLACE t SET id = 1 WHERE id = 2',
      'UPDATE OR REPLACE t SET n = 4 WHERE id = 2',
      ...statements,
    ],
  };
}

/** Only row 1 is protected, by the WHEN clause of a trigger. An AFTER INSERT trigger fires itself if triggers recurse. */
function partly(definition: string, timing: string, condition: string): Case {
  return {
    schema: `CREATE TABLE t ${definition}; INSERT INTO t VALUES (1, 50), (2, 3);
      CREATE TABLE u (id); INSERT INTO u VALUES (1);
      CREATE TRIGGER keep ${timing} DELETE ON t WHEN ${condition} BEGIN SELECT RAISE(ABORT, 'kept'); END;
      CREATE TRIGGER never DELETE ON t WHEN old.id < 0 BEGIN DELETE FROM u; END;
      CREATE TABLE relay (a); CREATE TRIGGER again AFTER INSERT ON relay BEGIN INSERT INTO relay VALUES (0); END;
      CREATE TRIGGER log AFTER INSERT ON t BEGIN INSERT INTO relay VALUES (new.id); END;
      CREATE VIEW v AS SELECT * FROM t;
      CREATE TRIGGER through INSTEAD OF INSERT ON v BEGIN INSERT INTO t VALUES (new.id, new.n); END`,
    invariant: 'SELECT max(n) = 50 FROM t WHERE id = 1',
    statements: [
      'REPLACE INTO t VALUES (2, 0) RETURNING *',
      'REPLACE INTO t VALUES (2, 0), (1, 0)',
      'REPLACE INTO t VALUES (3, 0), (3, 1)',
      'INSERT INTO t VALUES (2, 0)',
      'INSERT INTO t VALUES (1, 0)',
      'REPLACE INTO v VALUES (2, 0)',
      'REPLACE INTO v VALUES (1, 0)',
      'UPDATE OR REPLACE t SET id = 1 WHERE id = 2',
      'UPDATE OR REPLACE t SET id = 1 ORDER BY n LIMIT 1',
    ],
  };
}

function withEachClause(rest: string, verb = 'INSERT'): string[] {
  const clauses = ['', 'OR ABORT', 'OR FAIL', 'OR IGNORE', 'OR REPLACE'];
  return clauses.map((clause) => `${verb} ${clause} ${rest}`);
}

/** A trigger with `body` must make `effect` true if a row is inserted. */
function onInsert(tables: string, body: string, effect: string): Case {
  return {
    schema: `CREATE TABLE t (id INTEGER PRIMARY KEY, given NOT NULL, optional); CREATE ${tables};
      CREATE TRIGGER after AFTER INSERT ON t BEGIN SELECT replace('a;', 'b', 'c'); ${body}; END`,
    invariant: `SELECT NOT EXISTS (SELECT 1 FROM t) OR (SELECT ${effect} FROM u)`,
    statements: withEachClause("INTO t VALUES (1, 'a', NULL)"),
  };
}

function audited(value: string): Case {
  const table = `TABLE u (id INTEGER PRIMARY KEY, what NOT NULL, at NOT NULL DEFAULT (unixepoch()))`;
  return onInsert(table, `INSERT INTO u (id, "What") VALUES (NULL, ${value})`, 'count(*)');
}

const FULL = 'TABLE u (free CHECK (free >= 0), n NOT NULL); INSERT INTO u VALUES (0, 0)';
const BOOK = 'UPDATE u SET free = free - 1';
const KEYED = 'TABLE u (id PRIMARY KEY, n); INSERT INTO u VALUES (1, 7)';
const RELAY = `${FULL}; CREATE TABLE relay (a); INSERT INTO relay VALUES (1);
  CREATE TRIGGER a AFTER INSERT ON relay BEGIN ${BOOK}; END; CREATE TRIGGER b AFTER DELETE ON relay BEGIN ${BOOK}; END`;

/** Two seats are free. The trigger also resolves a conflict of its own. */
const SEATS = `CREATE TABLE t (id INTEGER PRIMARY KEY, n CHECK (n > 0)); INSERT INTO t VALUES (1, 1), (2, 1);
  CREATE TABLE u (free CHECK (free >= 0)); INSERT INTO u VALUES (2);
  CREATE TABLE relay (a UNIQUE); INSERT INTO relay VALUES (1);
  CREATE TRIGGER book AFTER INSERT ON t BEGIN INSERT OR IGNORE INTO relay VALUES (1); ${BOOK}; END;
  CREATE TRIGGER move AFTER UPDATE ON t BEGIN UPDATE u SET free = free + old.n - new.n; END`;

/** Each insert must add its own row to a history. */
function versioned(definition: string, further: string = 'SELECT 1'): Case {
  return {
    schema: `CREATE TABLE t (id INTEGER PRIMARY KEY, n NOT NULL DEFAULT 9, note); CREATE TABLE u ${definition};
      CREATE TABLE relay (a UNIQUE); CREATE TABLE child (inserts); INSERT INTO child VALUES (0);
      CREATE TRIGGER log AFTER INSERT ON t BEGIN
        UPDATE child SET inserts = inserts + 1; ${further}; INSERT INTO u VALUES (new.n, coalesce(new.note, NULL)); END;
      INSERT INTO t VALUES (1, 1, 'a')`,
    invariant: "SELECT count(*) = inserts FROM u, child WHERE note IS NOT 'default'",
    statements: [
      ...withEachClause("INTO t VALUES (1, 2, 'b'), (2, NULL, 'c'), (3, 3, 'd')").slice(3),
      ...withEachClause("INTO t VALUES (1, 2, 'b'), (2, 1, 'c')").slice(3),
      ...withEachClause('INTO t VALUES (2, 2, NULL)').slice(3),
    ],
  };
}

const CASES: readonly Case[] = [
  versioned("(n UNIQUE, note NOT NULL DEFAULT (coalesce(NULL, 'default')))"),
  versioned(
    '(n UNIQUE, note)',
    'DELETE FROM relay; REPLACE INTO relay VALUES (0); INSERT OR IGNORE INTO relay VALUES (new.n)',
  ),
  {
    ...audited('new.given - new.given'),
    statements: withEachClause('INTO t VALUES (1, 9e999, NULL)'),
  },
  {
    schema: SEATS,
    invariant: 'SELECT sum(n) + free = 4 FROM t, u',
    statements: [
      'INSERT OR IGNORE INTO t VALUES (3, 1)',
      'INSERT OR IGNORE INTO t VALUES (1, 1)',
      'INSERT OR IGNORE INTO t VALUES (3, 0)',
      'INSERT OR IGNORE INTO t VALUES (1, 1), (3, 1), (3, 1), (4, 1)RETURNING id',
      'INSERT OR IGNORE INTO t VALUES (3, 1), (4, 1), (5, 1)',
      'INSERT OR IGNORE INTO t SELECT id + 1, n FROM t',
      'INSERT OR IGNORE INTO t VALUES (1, 1), (3, 1) ON CONFLICT (id) DO UPDATE SET n = 2',
      'INSERT OR IGNORE INTO t VALUES (1, 1), (3, 1) ON CONFLICT DO UPDATE SET n = 2',
      'REPLACE INTO t VALUES (3, 0)',
      'UPDATE OR IGNORE t SET id = 1 WHERE id = 2',
      'INSERT OR IGNORE INTO t VALUES (3, 0), (4, 1)',
      'UPDATE OR IGNORE t SET id = id + 1',
      'UPDATE OR IGNORE t SET n = 2',
      'UPDATE OR IGNORE t SET n = 3',
    ],
  },
  ledger(
    '(id INTEGER PRIMARY KEY, n)',
    'REPLACE INTO t (n) VALUES (0)',
    "; /* a */ insert/**/or--\nrEpLaCe into main . 'T' AS x values (1, 0)",
    'WITH replace AS (SELECT 1), ınsert AS (SELECT 0)REPLACE INTO[t]SELECT * FROM replace, ınsert',
    "INSERT INTO t VALUES (3, replace('INSERT OR REPLACE INTO t', 'a', 'b'))",
  ),
  ledger('(id PRIMARY KEY, n) WITHOUT ROWID'),
  ledger('(id, n)', 'REPLACE INTO t (rowid, id, n) VALUES (1, 1, 0)'),
  ledger('(id UNIQUE ON CONFLICT REPLACE, n)'),
  ledger('(id INTEGER PRIMARY KEY ON CONFLICT REPLACE, n); CREATE TABLE child (id REFERENCES t)'),
  ledger('(id UNIQUE ON CONFLICT IGNORE, n NOT NULL ON CONFLICT REPLACE DEFAULT 0)'),
  onInsert(FULL, BOOK, 'free < 0'),
  onInsert(FULL, 'UPDATE u SET n = n + 1 WHERE 1', 'n'),
  onInsert(FULL, 'UPDATE u SET n = n + new.optional', 'n'),
  onInsert(FULL, 'UPDATE u SET n = (SELECT count(*) FROM t)', 'n'),
  onInsert(
    'TABLE u (n NOT NULL); INSERT INTO u VALUES (0); CREATE TRIGGER b BEFORE UPDATE ON u BEGIN SELECT 1; END',
    'UPDATE u SET n = new.optional',
    'n IS NULL',
  ),
  onInsert(RELAY, 'INSERT INTO relay VALUES (1)', 'free < 0'),
  onInsert(RELAY, 'DELETE FROM relay', 'free < 0'),
  onInsert(KEYED, 'INSERT INTO u VALUES (new.id, 0)', 'count(*) = 2'),
  onInsert(KEYED, 'INSERT OR IGNORE INTO u VALUES (new.id, 0)', 'n = 7'),
  onInsert(KEYED, 'REPLACE INTO u VALUES (new.id, 0)', 'n = 0'),
  onInsert(KEYED, 'INSERT INTO u VALUES (1, 0) ON CONFLICT (id) DO UPDATE SET n = n + 1', 'n = 8'),
  onInsert(KEYED.replace('KEY', 'KEY ON CONFLICT IGNORE'), 'INSERT INTO u VALUES (1, 0)', 'n = 7'),
  onInsert('TABLE u (a NOT NULL DEFAULT 0)', 'INSERT INTO u SELECT new.optional', 'a IS NULL'),
  onInsert('TABLE u (a NOT NULL DEFAULT 0)', 'INSERT INTO u SELECT new.id WHERE 1', 'a'),
  audited("new.id || ': ' || lower(new.given) || coalesce(new.optional, '')"),
  audited("json_object('a', new.optional) || CAST(strftime('%s', 'now') * 1000 AS INTEGER)"),
  audited('new.given || (new.optional)'),
  audited('datetime(new.given)'),
  audited('(1) / (new.given)'),
  {
    schema: `CREATE TABLE t (room, note); INSERT INTO t VALUES (1, ''); CREATE ${FULL};
      CREATE TRIGGER move AFTER UPDATE OF room ON t BEGIN ${BOOK}; END;
      CREATE VIEW v AS SELECT * FROM t;
      CREATE TRIGGER both INSTEAD OF INSERT ON v BEGIN ${BOOK}; INSERT INTO t VALUES (new.room, ''); END`,
    invariant: 'SELECT max(room) = 1 FROM t',
    statements: [
      ...withEachClause('t SET room = 2', 'UPDATE'),
      ...withEachClause('t SET note = 2', 'UPDATE'),
      ...withEachClause('INTO v VALUES (2, 2)'),
    ],
  },
  {
    schema: `CREATE TABLE t (state NOT NULL DEFAULT 'open', note NOT NULL DEFAULT ''); INSERT INTO t VALUES ('shut', '');
      CREATE TRIGGER final BEFORE UPDATE ON t WHEN new.state <> old.state BEGIN SELECT RAISE(ABORT, 'no'); END`,
    invariant: "SELECT state = 'shut' FROM t",
    statements: ['UPDATE OR REPLACE t SET state = NULL', 'UPDATE OR REPLACE t SET note = NULL'],
  },
];
const NOT_ON_SQLJS: readonly Case[] = [
  partly('(id INTEGER PRIMARY KEY, n)', 'BEFORE', 'old.n = 50'),
  partly('(id UNIQUE ON CONFLICT REPLACE, n)', 'AFTER', 'old.id IN (SELECT id FROM u)'),
  partly('(id PRIMARY KEY, n) WITHOUT ROWID', 'AFTER', 'old.n > 3'),
  versioned('(n INTEGER PRIMARY KEY, note)'),
  versioned(
    "(n PRIMARY KEY, note NOT NULL DEFAULT 'default', size AS (length(note))) WITHOUT ROWID",
  ),
  onInsert(
    "VIRTUAL TABLE u USING fts5 (a); INSERT INTO u VALUES ('first')",
    'INSERT INTO u (rowid, a) VALUES (new.id, new.given)',
    'count(*) = 2',
  ),
  onInsert(
    'VIRTUAL TABLE u USING rtree (id, a, b); INSERT INTO u VALUES (1, 0, 0)',
    'INSERT INTO u VALUES (new.id, 1, 2)',
    'count(*) = 2',
  ),
  onInsert('VIRTUAL TABLE u USING fts5 (a)', 'INSERT INTO u VALUES (new.given)', 'count(*)'),
  onInsert('VIRTUAL TABLE u USING rtree (id, a, b)', 'INSERT INTO u VALUES (1, 2, 1)', 'count(*)'),
];

test('a statement is refused if and only if it breaks the invariant of the triggers', async () => {
  const { admin, holder, cluster } = await secured('clauses');
  const member = await holder('member', { rights: ['edit'] });
  const drop = ['child', 't', 'u', 'relay'].map((name) => `DROP TABLE IF EXISTS ${name};`).join('');
  const cases = engineUnderTest().capabilities.fts5 ? [...CASES, ...NOT_ON_SQLJS] : CASES;
  let evasions = 0;
  for (const { schema, invariant, statements } of cases) {
    await admin.batch(`DROP VIEW IF EXISTS v; ${drop} ${schema}`);
    async function attempt(db: typeof admin, sql: string) {
      const transaction = await db.begin({ mode: 'immediate' });
      const running = transaction.execute(sql);
      const code = await codeOf(running);
      const result = await running.catch(({ message }) => message);
      const rows = await transaction.query('SELECT * FROM t');
      const holds = (await transaction.queryValue(invariant)) === 1;
      await transaction.rollback();
      return { code, holds, result, rows };
    }
    const rows = await admin.query('SELECT * FROM t');
    for (const sql of statements) {
      const expected = await attempt(admin, sql);
      const actual = await attempt(member, sql);
      expect.soft(expected.code, sql).toMatch(/OK|SQL_CONSTRAINT/);
      if (expected.holds) {
        expect.soft(actual, `${sql}\n${schema}`).toEqual(expected);
        continue;
      }
      evasions++;
      expect
        .soft(actual, `${sql}\n${schema}`)
        .toMatchObject({ code: 'FORBIDDEN', holds: true, rows });
      expect.soft(await codeOf(member.execute(sql)), sql).toBe('FORBIDDEN');
      expect.soft(await admin.query('SELECT * FROM t'), sql).toEqual(rows);
    }
  }
  expect(evasions).toBeGreaterThan(30);
  cluster.converge();
}, 120_000);

test('every kind of write applies the harmless runs of a statement, on warm and cold replicas', async () => {
  const openApplyThread: OpenApplyThread = ({ timers }) => {
    const thread = inProcessThread(engineUnderTest(), FEATURES, null);
    return { ...thread, run: (...work) => void timers.after(1, () => thread.run(...work)) };
  };
  const { admin, holder, cluster } = await secured('runs', SEATS, { openApplyThread });
  // `MANY_STEPS` then makes a long write.
  await admin.settings.set({ softSteps: 100, hardSteps: hardStepLimit(100), slowSteps: 4000 });
  const member = await holder('member', { rights: ['edit'] });
  const sql = 'INSERT OR IGNORE INTO t VALUES (?, 1 + abs(random() % 1000))';
  const script = (id: number) => `SELECT 1; ${sql.replace('?', `${id}`)}; SELECT 2`;
  const writes: ((id: number) => Promise<unknown>)[] = [
    (id) => member.execute(sql, [id]),
    (id) => member.execute(sql.replace('?', ':id'), { id }),
    (id) => member.txn([{ sql: MANY_STEPS }, { sql, params: [id] }]),
    (id) => member.txn([{ sql, many: [[1], [id]] }]),
    (id) =>
      member.txn([
        { sql: `SELECT ${id} AS id` },
        { sql, params: [{ $ref: { statement: 0, column: 'id' } }] },
      ]),
    (id) => member.batch(script(id), { atomic: true }),
    async (id) => {
      const transaction = await member.begin({ mode: 'immediate' });
      await transaction.execute('UPDATE OR IGNORE t SET id = 1 WHERE id = 2');
      // The commit also replays a refused statement.
      await transaction.execute(sql, [id]).finally(() => transaction.commit());
    },
  ];
  for (const write of writes) {
    await admin.batch('DELETE FROM t WHERE id > 2; UPDATE u SET free = 2');
    await write(3);
    cluster.member((cluster.leader()!.id % 3) + 1).process.restart();
    await write(4);
    await write(4);
    expect(await codeOf(write(5))).toBe('FORBIDDEN');
    expect(await admin.queryColumn('SELECT id FROM t')).toEqual([1, 2, 3, 4]);
    cluster.converge();
  }
});

test('an offline write may replace its own row, and keeps its random values', async () => {
  const { server, addDevice } = await withCluster({ token: SECRET });
  await server.batch(versioned('(n UNIQUE, note)').schema);
  const { token } = await server.tokens.create('phone', { rights: ['observe', 'edit'] });
  const db = (await addDevice({ token })).node.client;
  // On sql.js, a device does not queue random values that reach a trigger.
  const note = engineUnderTest().id.name === 'sqljs' ? "'b'" : 'hex(randomblob(8))';
  const sql = `REPLACE INTO t VALUES (1, 2, ${note}) RETURNING note`;
  const { rows, confirmed } = await db.execute(sql);
  await confirmed;
  expect(await codeOf((await db.execute(sql)).confirmed)).toBe('FORBIDDEN');
  expect(await server.query('SELECT note FROM t')).toEqual(rows);
});

test('a cached statement is checked for each token, also after SQLite has expired it', async () => {
  const { admin, holder, cluster } = await secured('cached', versioned('(n UNIQUE, note)').schema);
  const member = await holder('member', { rights: ['edit'] });
  const sql = 'REPLACE INTO t VALUES (1, ?, NULL)';
  for (const n of [2, 3]) {
    await member.execute(sql, [n]);
    await admin.execute(sql, [n]);
    expect(await codeOf(member.execute(sql, [n]))).toBe('FORBIDDEN');
    await admin.execute(sql, [n]);
    await admin.batch('PRAGMA defer_foreign_keys = ON; DELETE FROM relay', { atomic: true });
  }
  cluster.converge();
});

test.each([
  // SQLite expires the cached statement.
  ['REPLACE INTO t VALUES (1, ?, NULL)', 'legacy_alter_table'],
  // The writer stops caching rewritten statements.
  ['UPDATE OR REPLACE t SET n = ? LIMIT 1', 'defer_foreign_keys'],
])('%s runs with each of its parameter lists after PRAGMA %s', async (sql, name) => {
  const schema = `${versioned('(n UNIQUE, note)').schema};
    CREATE TRIGGER edit AFTER UPDATE ON t BEGIN INSERT INTO u VALUES (new.n, NULL); END`;
  const { admin, holder, cluster } = await secured('lists', schema);
  const member = await holder('member', { rights: ['edit'] });
  const pragma = { sql: `PRAGMA ${name} = ON` };
  await member.txn([{ sql, params: [2] }, pragma, { sql, many: [[3], [4]] }]);
  const evading = member.txn([{ sql, params: [5] }, pragma, { sql, many: [[6], [6]] }]);
  expect(await codeOf(evading)).toBe('FORBIDDEN');
  expect(await admin.queryColumn('SELECT n FROM u ORDER BY n')).toEqual([1, 2, 3, 4]);
  cluster.converge();
});

test('a new key is allowed while a trigger resolves its own conflict', async () => {
  const schema = `${SEATS.replace('KEY', 'KEY ON CONFLICT REPLACE')};
    CREATE TRIGGER keep DELETE ON t BEGIN SELECT RAISE(ABORT, 'no'); END`;
  const member = await (await secured('own', schema)).holder('member', { rights: ['edit'] });
  expect(await member.execute('INSERT INTO t VALUES (3, 1)')).toMatchObject({ lastInsertRowid: 3 });
  expect(await codeOf(member.execute('INSERT INTO t VALUES (3, 1)'))).toBe('FORBIDDEN');
});

test.each([
  [
    'REPLACE INTO v VALUES (1, 0)',
    `${ledger('(id INTEGER PRIMARY KEY, n)').schema};
      CREATE TRIGGER stop AFTER INSERT ON t BEGIN SELECT RAISE(FAIL, 'no'); END`,
    'FORBIDDEN',
  ],
  [
    'INSERT OR IGNORE INTO t VALUES (3, 1)',
    `${SEATS}; CREATE TRIGGER clear AFTER INSERT ON t BEGIN DELETE FROM u; END;
      CREATE TRIGGER stop BEFORE DELETE ON u BEGIN INSERT OR FAIL INTO relay VALUES (1); END`,
    'SQL_CONSTRAINT',
  ],
])('%s leaves no rows when it stops halfway', async (sql, schema, code) => {
  const { admin, holder } = await secured('halfway', `${schema}; CREATE TABLE y (a)`);
  const member = await holder('member', { rights: ['edit'] });
  const rows = await admin.query('SELECT * FROM t');
  // They share an entry, whose transaction commits.
  const writes = ['INSERT INTO y VALUES (1)', sql, 'INSERT INTO y VALUES (2)'];
  const codes = writes.map((write) => codeOf(member.execute(write)));
  expect(await Promise.all(codes)).toEqual(['OK', code, 'OK']);
  expect(await admin.query('SELECT * FROM t')).toEqual(rows);
});

test.each([
  ['write', 'OK'],
  ['edit', 'FORBIDDEN'],
] as const)('a new trigger makes a REPLACE with %s %s', async (right, code) => {
  const { cluster } = runningCluster('levels', { token: SECRET });
  const admin = cluster.connect([1, 2, 3], { token: SECRET });
  await admin.execute('CREATE TABLE t (id PRIMARY KEY)');
  const { token } = await admin.tokens.create('member', { rights: [right], tables: ['t'] });
  const member = cluster.connect([1, 2, 3], { token });
  await member.execute('REPLACE INTO t VALUES (1)');
  await admin.execute("CREATE TRIGGER keep DELETE ON t BEGIN SELECT RAISE(ABORT, 'no'); END");
  expect(await codeOf(member.execute('REPLACE INTO t VALUES (1)'))).toBe(code);
});

const DRAFTS = `CREATE TABLE t (id INTEGER PRIMARY KEY, state); CREATE TABLE u (state); INSERT INTO u VALUES ('final');
  CREATE TABLE relay (id); INSERT INTO t VALUES (1, 'draft');`;
const IS_FINAL = "old.state = 'final'";
const IS_LISTED = 'old.state IN (SELECT state FROM u)';
const RELAYED = `CREATE TRIGGER relay AFTER INSERT ON relay BEGIN SELECT 1; REPLACE INTO t VALUES (new.id, 'other'); END;
  CREATE TRIGGER log AFTER INSERT ON t BEGIN INSERT INTO relay VALUES (new.id); END`;

test.each([
  [IS_FINAL, ['t'], '', 'OK'],
  [IS_LISTED, undefined, '', 'OK'],
  // The outcome would reveal the other table.
  [IS_LISTED, ['t'], '', 'FORBIDDEN'],
  // The trigger's own REPLACE must not fire DELETE triggers.
  [IS_FINAL, undefined, RELAYED, 'FORBIDDEN'],
])(
  'replacing a row for which %s is false, with the tables %j (%#)',
  async (condition, tables, more, usual) => {
    const code = engineUnderTest().id.name === 'sqljs' ? 'FORBIDDEN' : usual;
    const { cluster } = runningCluster('conditions', { token: SECRET });
    const admin = cluster.connect([1, 2, 3], { token: SECRET });
    await admin.batch(
      `${DRAFTS} CREATE TRIGGER keep DELETE ON t WHEN ${condition} BEGIN SELECT RAISE(IGNORE); END; ${more}`,
    );
    const { token } = await admin.tokens.create('member', { rights: ['edit'], tables });
    const member = cluster.connect([1, 2, 3], { token });
    const sql = 'REPLACE INTO t VALUES (1, ?)';
    expect(await codeOf(member.execute(sql, ['draft']))).toBe(code);
    cluster.member((cluster.leader()!.id % 3) + 1).process.restart();
    expect(await codeOf(member.execute(sql, ['final']))).toBe(code);
    // The statements of other tokens still skip the trigger.
    await admin.execute(sql, ['final']);
    if (more === '') expect(await codeOf(member.execute(sql, ['draft']))).toBe('FORBIDDEN');
    await admin.execute(sql, ['draft']);
    cluster.converge();
  },
);
