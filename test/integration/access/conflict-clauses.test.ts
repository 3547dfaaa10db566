/**
 * The `edit` right is refused exactly those of these statements that evade a trigger. SQLite decides which: each one also runs
 * without restrictions, and then either keeps or breaks the invariant that the triggers maintain.
 */
import { expect, test } from 'vitest';
import { codeOf, SECRET, secured } from '../../support/access.ts';
import { engineUnderTest } from '../../support/engine.ts';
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

const CASES: readonly Case[] = [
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
const VIRTUAL: readonly Case[] = [
  onInsert('VIRTUAL TABLE u USING fts5 (a)', 'INSERT INTO u VALUES (new.given)', 'count(*)'),
  onInsert('VIRTUAL TABLE u USING rtree (id, a, b)', 'INSERT INTO u VALUES (1, 2, 1)', 'count(*)'),
];

test('a statement is refused if and only if it breaks the invariant of the triggers', async () => {
  const { admin, holder, cluster } = await secured('clauses');
  const member = await holder('member', { rights: ['edit'] });
  const drop = ['child', 't', 'u', 'relay'].map((name) => `DROP TABLE IF EXISTS ${name};`).join('');
  const cases = engineUnderTest().capabilities.fts5 ? [...CASES, ...VIRTUAL] : CASES;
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
});

test('every kind of write applies the harmless runs of a statement, on warm and cold replicas', async () => {
  const { admin, holder, cluster } = await secured('runs', SEATS);
  const member = await holder('member', { rights: ['edit'] });
  const sql = 'INSERT OR IGNORE INTO t VALUES (?, 1 + abs(random() % 1000))';
  const script = (id: number) => `SELECT 1; ${sql.replace('?', `${id}`)}; SELECT 2`;
  const writes: ((id: number) => Promise<unknown>)[] = [
    (id) => member.execute(sql, [id]),
    (id) => member.execute(sql.replace('?', ':id'), { id }),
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
  ],
  [
    'INSERT OR IGNORE INTO t VALUES (3, 1)',
    `${SEATS}; CREATE TRIGGER clear AFTER INSERT ON t BEGIN DELETE FROM u; END;
      CREATE TRIGGER stop BEFORE DELETE ON u BEGIN INSERT OR FAIL INTO relay VALUES (1); END`,
  ],
])('%s leaves no rows when it stops halfway', async (sql, schema) => {
  const { admin, holder } = await secured('halfway', `${schema}; CREATE TABLE y (a)`);
  const member = await holder('member', { rights: ['edit'] });
  const rows = await admin.query('SELECT * FROM t');
  // They share an entry, whose transaction commits.
  const writes = ['INSERT INTO y VALUES (1)', sql, 'INSERT INTO y VALUES (2)'];
  const codes = writes.map((write) => codeOf(member.execute(write)));
  expect(await Promise.all(codes)).toEqual(['OK', 'FORBIDDEN', 'OK']);
  expect(await admin.query('SELECT * FROM t')).toEqual(rows);
});

test.each([
  [5, 'edit', 'OK'],
  [6, 'write', 'OK'],
  [6, 'edit', 'FORBIDDEN'],
] as const)('at level %d, a new trigger makes a REPLACE with %s %s', async (level, right, code) => {
  const featureLevel = { 1: level, 2: level, 3: level };
  const { cluster } = runningCluster('levels', { token: SECRET, featureLevel });
  const admin = cluster.connect([1, 2, 3], { token: SECRET });
  await admin.execute('CREATE TABLE t (id PRIMARY KEY)');
  const { token } = await admin.tokens.create('member', { rights: [right], tables: ['t'] });
  const member = cluster.connect([1, 2, 3], { token });
  await member.execute('REPLACE INTO t VALUES (1)');
  await admin.execute("CREATE TRIGGER keep DELETE ON t BEGIN SELECT RAISE(ABORT, 'no'); END");
  expect(await codeOf(member.execute('REPLACE INTO t VALUES (1)'))).toBe(code);
});
