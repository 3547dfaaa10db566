import { describe, expect, test } from 'vitest';
import {
  ADA,
  act,
  BOB,
  codeOf,
  openLists,
  script,
  share,
} from '../../../../test/support/actions.ts';
import {
  applyNext,
  applyOne,
  execute,
  resultOf,
  rowsOf,
  run,
} from '../../../../test/support/entries.ts';
import * as Since from '../../../wire/since.ts';

const SCHEMA = `
  CREATE TABLE tags (v AS (k || 'x'), note, list TEXT, k TEXT PRIMARY KEY, u UNIQUE) WITHOUT ROWID;
  CREATE TABLE docs (v AS (1), id INTEGER PRIMARY KEY, body TEXT, list TEXT AS (body ->> 0) STORED);
  CREATE TABLE drafts (who TEXT, item TEXT);
  CREATE TRIGGER cascading AFTER DELETE ON items BEGIN DELETE FROM drafts WHERE item = old.id; END;
  CREATE TABLE plain (list TEXT, n);
  CREATE TABLE counted (id INTEGER PRIMARY KEY AUTOINCREMENT, list TEXT UNIQUE);
  CREATE TABLE copy (list TEXT PRIMARY KEY) WITHOUT ROWID;
  CREATE TABLE source (list TEXT PRIMARY KEY) WITHOUT ROWID;
  CREATE TABLE news (text);
  CREATE TABLE search_content (text);
  CREATE VIRTUAL TABLE search USING fts5(text, content = search_content);
  CREATE INDEX tags_owner ON tags (list);
  CREATE INDEX docs_owner ON docs (list);
  CREATE INDEX plain_owner ON plain (list);
  CREATE INDEX drafts_owner ON drafts (who);
  CREATE VIEW every AS SELECT 1 AS n;
  CREATE TRIGGER every INSTEAD OF INSERT ON every BEGIN UPDATE items SET done = new.n; END;`;
const ROWS = `
  INSERT INTO tags VALUES ('${BOB}', '${ADA}', 'a', 1), ('${ADA}', '${BOB}', 'b', 2);
  INSERT INTO docs VALUES (1, json_array('${ADA}')), (2, json_array('${BOB}'));
  INSERT INTO drafts VALUES ('bob', 'a');
  INSERT INTO plain VALUES ('${BOB}', 0);
  INSERT INTO source VALUES ('${BOB}');`;
const OF_LIST = { group: 'list', columns: [] };
const TABLES = {
  tags: OF_LIST,
  docs: OF_LIST,
  plain: OF_LIST,
  counted: OF_LIST,
  copy: OF_LIST,
  drafts: { user: 'who', columns: [] },
  news: { everyone: true, columns: [] },
} as const;

/** These select only another group's rows, which they do not find once reads are fenced. */
const OF_OTHERS = [
  "UPDATE items SET done = 1 WHERE id = 'b'",
  "UPDATE items SET list = :group WHERE id = 'b'",
  'DELETE FROM plain',
  "UPDATE tags SET u = 5 WHERE k = 'b'",
];

const CASES = {
  FORBIDDEN: [
    ...OF_OTHERS,
    `UPDATE items SET list = '${BOB}' WHERE id = 'a'`,
    "UPDATE items SET list = NULL WHERE id = 'a'",
    "REPLACE INTO items (id, list) VALUES ('b', :group)",
    "INSERT INTO items (id, list) VALUES ('b', :group) ON CONFLICT DO UPDATE SET done = 1",
    "DELETE FROM items WHERE id = 'a'",
    'INSERT INTO every VALUES (1)',
    'REPLACE INTO plain (rowid, list) VALUES (1, :group)',
    'INSERT INTO plain VALUES (CAST(:group AS BLOB), 1)',
    'INSERT INTO plain VALUES (:group || char(0), 1)',
    'INSERT INTO plain VALUES (upper(:group), 1)',
    `INSERT INTO plain SELECT iif(value < 2000, :group, '${BOB}'), zeroblob(200) FROM generate_series(1, 2000)`,
    'INSERT INTO copy SELECT * FROM source',
    "REPLACE INTO tags VALUES (0, :group, 'b', 3)",
    "UPDATE OR REPLACE tags SET u = 2 WHERE k = 'a'",
    `UPDATE tags SET list = '${BOB}', note = :group WHERE k = 'a'`,
    `INSERT INTO tags VALUES (:group, '${BOB}', 'c', 3)`,
    `UPDATE docs SET body = json_array('${BOB}') WHERE id = 1`,
    'REPLACE INTO docs VALUES (2, json_array(:group))',
    "INSERT INTO drafts VALUES ('bob', NULL)",
    `INSERT OR FAIL INTO items (id, list) VALUES ('c', '${BOB}'), ('a', :group)`,
    `INSERT OR ROLLBACK INTO items (id, list) VALUES ('c', '${BOB}'), ('a', :group)`,
  ],
  NOT_READY: [
    'INSERT INTO news VALUES (1)',
    'DELETE FROM source',
    'INSERT INTO search_content VALUES (1)',
    'DELETE FROM quorlite_groups',
    'DELETE FROM quorlite_usage',
  ],
  ok: [
    'INSERT INTO counted (list) VALUES (:group)',
    "UPDATE items SET done = 1 WHERE id = 'a'",
    "UPDATE tags SET u = 7, k = 'z' WHERE k = 'a'",
    "REPLACE INTO tags VALUES (0, :group, 'z', 3)",
    'DELETE FROM tags WHERE list = :group',
    'UPDATE docs SET body = json_array(:group, 1) WHERE id = 1',
    'INSERT INTO docs VALUES (NULL, json_array(:group))',
    'INSERT INTO drafts VALUES (:user, NULL)',
    "INSERT INTO search (rowid, text) VALUES (1, 'tent')",
    'INSERT INTO plain SELECT :group, zeroblob(200) FROM generate_series(1, 2000)',
  ],
};

describe.each([
  ['off', Since.fencedReads - 1, { changeMs: 0 }],
  ['off', Since.fencedReads, { changeMs: 0 }],
  [
    'on, and reset by large writes',
    Since.fencedReads,
    { changeMs: 60_000, changeBytes: 1024 * 1024 },
  ],
])('with the change feed %s, at feature level %i', (_, level, patch) => {
  test('an action changes only rows of its group or its caller', () => {
    const actions = Object.fromEntries(
      Object.values(CASES)
        .flat()
        .map((sql) => {
          const unfenced = sql.startsWith('INSERT INTO search ') ? ['search'] : [];
          return [sql, { allow: ['owner'], reads: ['source', 'drafts'], unfenced, run: [sql] }];
        }),
    );
    const machine = openLists({ tables: TABLES, actions }, SCHEMA, {}, level);
    const fencesReads = level >= Since.fencedReads;
    resultOf(applyOne(machine, { op: 'settings', patch }));
    expect(codeOf(applyOne(machine, act('ada', 'tick', { group: ADA, id: 'b' })))).toBe(
      fencesReads ? 'EXPECTATION_FAILED' : 'FORBIDDEN',
    );
    // This caches a statement that empties its table without visiting the rows.
    run(machine, 'DELETE FROM plain');
    resultOf(applyOne(machine, script(ROWS)));
    const dump = () =>
      ['items', 'source', ...Object.keys(TABLES)].map((table) =>
        rowsOf(machine, `SELECT * FROM ${table}`),
      );
    const before = dump();
    for (const [code, statements] of Object.entries(CASES)) {
      for (const sql of statements) {
        const expected = fencesReads && OF_OTHERS.includes(sql) ? 'ok' : code;
        expect.soft(codeOf(applyOne(machine, act('ada', sql, { group: ADA }))), sql).toBe(expected);
        if (code !== 'ok') expect(dump(), sql).toEqual(before);
      }
    }
  });
});

test('unfenced lifts the fence for its tables only, and other commands have none', () => {
  const rule = {
    allow: ['owner'],
    args: { id: 'text' },
    unfenced: ['drafts', 'news'],
    run: [
      'INSERT INTO news VALUES (1)',
      'REPLACE INTO items (id, list) VALUES (:id, :group)',
      'DELETE FROM items WHERE id = :id',
    ],
  } as const;
  const machine = openLists({ tables: TABLES, actions: { drop: rule } }, SCHEMA);
  const outcomes = applyNext(
    machine,
    script(ROWS),
    act('ada', 'drop', { group: ADA, id: 'b' }),
    execute('UPDATE items SET done = 1'),
    act('ada', 'drop', { group: ADA, id: 'a' }),
  );
  expect(outcomes.map(codeOf)).toEqual(['ok', 'FORBIDDEN', 'ok', 'ok']);
  expect(rowsOf(machine, 'SELECT id, done FROM items, news')).toEqual([['b', 1]]);
});

test('an action without a group changes no row of a group, not even a NULL one', () => {
  const machine = openLists(
    {
      actions: { loose: { allow: 'self', run: ['INSERT INTO loose VALUES (1)'] } },
    },
    `CREATE VIEW loose AS SELECT 1;
    CREATE TRIGGER t INSTEAD OF INSERT ON loose BEGIN INSERT INTO items (id) VALUES ('x'); END`,
  );
  expect(codeOf(applyOne(machine, act('ada', 'loose')))).toBe('FORBIDDEN');
});

test('integer groups are compared exactly, also as rowids and as the default of an added column', () => {
  const big = 2n ** 60n;
  const machine = openLists(
    {},
    `CREATE TABLE teams (id INTEGER PRIMARY KEY, n); CREATE TABLE staff (user TEXT, role);
    INSERT INTO staff VALUES ('ada', 'boss'); ALTER TABLE staff ADD team INTEGER DEFAULT 1;
    CREATE INDEX staff_team ON staff (team); CREATE INDEX staff_user ON staff (user);
    INSERT INTO teams (id) VALUES (1), (${big}), (${big + 1n}); INSERT INTO staff VALUES ('ada', 'boss', ${big});`,
  );
  const definition = {
    version: 2,
    members: { table: 'staff', user: 'user', role: 'role' },
    tables: { teams: { group: 'id', columns: [] }, staff: { group: 'team', columns: [] } },
    actions: {
      set: {
        allow: ['boss'],
        args: { id: 'integer' },
        run: [
          'INSERT INTO teams (id) VALUES (:id) ON CONFLICT DO UPDATE SET n = 1',
          'UPDATE staff SET role = role WHERE team = :group',
        ],
      },
    },
  };
  resultOf(applyOne(machine, share(definition, 1)));
  const calls = [
    [1, 1],
    [1n, 1],
    [big, big],
    [big, big + 1n],
    ['1', 1],
    [1.5, 1],
  ];
  const outcomes = applyNext(
    machine,
    ...calls.map(([group, id]) => act('ada', 'set', { group, id })),
  );
  expect(outcomes.map(codeOf)).toEqual([
    'ok',
    'ok',
    'ok',
    'FORBIDDEN',
    'BAD_REQUEST',
    'BAD_REQUEST',
  ]);
});
