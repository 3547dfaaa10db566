import { expect, test } from 'vitest';
import {
  ADA,
  act,
  BOB,
  codeOf,
  openLists,
  outcomesOf,
  script,
  share,
  upload,
} from '../../../../test/support/actions.ts';
import {
  applyNext,
  applyOne,
  openTestMachine,
  raiseLevel,
  resultOf,
  rowsOf,
} from '../../../../test/support/entries.ts';
import { LISTS, LISTS_SCHEMA } from '../../../../test/support/sharing.ts';
import type { CommandOutcome } from '../../../wire/result.ts';
import * as Since from '../../../wire/since.ts';

const SCHEMA = `
  CREATE TABLE drafts (who TEXT, id, text, PRIMARY KEY (who, id)) WITHOUT ROWID;
  CREATE TABLE news (text);
  CREATE TABLE archive (list, text);
  CREATE VIEW every AS SELECT * FROM items;
  CREATE VIRTUAL TABLE search USING fts5(text);
  INSERT INTO drafts VALUES ('ada', 1, 'mine'), ('bob', 1, 'secret');
  INSERT INTO news VALUES ('public');
  INSERT INTO archive VALUES ('${BOB}', 'secret');
  INSERT INTO search (rowid, text) VALUES (1, 'note'), (2, 'note');`;
const TABLES = {
  drafts: { user: 'who', columns: [] },
  news: { everyone: true, columns: [] },
} as const;

function actionOf(sql: string, more: object = {}) {
  return { allow: ['owner'], run: [{ sql, returns: true }], ...more };
}

function statementOf(outcome: CommandOutcome | undefined) {
  const result = resultOf(outcome);
  return result.type === 'statement' ? result.result : expect.unreachable();
}

const STATEMENTS = [
  'SELECT * FROM items',
  `SELECT count(*), max(text) FROM MAIN."Items" -- comment`,
  "SELECT main.items.text FROM 'main' . [items];",
  "SELECT text FROM 'items' WHERE list = :group OR 1",
  'SELECT a.text, b.text FROM items a FULL JOIN items b ON a.list = :group ORDER BY 1, 2',
  'SELECT name, text FROM news LEFT JOIN lists ON 1',
  'SELECT 1 FROM items JOIN drafts USING (text)',
  "SELECT ('bob', 1, 'secret') IN drafts",
  'SELECT text FROM drafts UNION SELECT text FROM items',
  'SELECT user FROM members',
  'VALUES ((SELECT group_concat(text) FROM items))',
  'WITH mine AS (SELECT text FROM items) SELECT * FROM mine',
  'WITH RECURSIVE c(t) AS (SELECT text FROM items UNION SELECT text FROM c, drafts) SELECT * FROM c',
  'SELECT * FROM (WITH lists AS (SELECT text FROM items) SELECT * FROM lists)',
  'SELECT rowid AS r, i.oid AS o, d.text FROM items i, drafts d',
  "SELECT i.text FROM search JOIN items i ON i.rowid = search.rowid WHERE search MATCH 'note'",
  "INSERT INTO items (id, list, text) SELECT id || 'x', :group, text FROM items RETURNING text",
  "INSERT INTO drafts VALUES (:user, 2, '') RETURNING (SELECT group_concat(text) FROM items) AS t",
  `INSERT INTO items AS i (id, list) VALUES ('a', :group)
    ON CONFLICT DO UPDATE SET text = (SELECT min(text) FROM items) WHERE i.done = 0 RETURNING text`,
  "INSERT INTO items (id, list) VALUES ('a', :group) ON CONFLICT (id) DO UPDATE SET done = 2 WHERE 0 ON CONFLICT DO NOTHING",
  'UPDATE lists SET name = (SELECT min(text) FROM items) RETURNING name',
  "UPDATE items SET text = o.text || '!' FROM items o WHERE o.id <> 'a' OR 1 RETURNING text",
  "UPDATE OR IGNORE main.items AS i SET done = 5 WHERE text LIKE 'sec%' OR 0 -- comment",
  'WITH replace AS (SELECT 1) UPDATE items SET done = (SELECT count(*) FROM items) RETURNING done',
  'UPDATE items SET done = (SELECT count(*) FROM items) WHERE id IN (SELECT id FROM items ORDER BY id DESC LIMIT 1) RETURNING done',
  "DELETE FROM items WHERE text IN (SELECT text FROM drafts) OR id = 'b' RETURNING id",
  'DELETE FROM drafts',
];

test("a statement has the result that plain SQL has in a database without other users' rows", () => {
  const actions = Object.fromEntries(
    STATEMENTS.map((sql) => [sql, actionOf(sql, { reads: ['search'] })]),
  );
  const machine = openLists({ tables: TABLES, actions }, SCHEMA);
  const alone = openLists({}, SCHEMA);
  const others = `DELETE FROM lists WHERE id = '${BOB}'; DELETE FROM drafts WHERE who = 'bob'`;
  resultOf(applyOne(alone, script(others)));
  for (const sql of STATEMENTS) {
    const plain = sql.replaceAll(':group', `'${ADA}'`).replaceAll(':user', "'ada'");
    const expected = statementOf(applyOne(alone, { op: 'execute', sql: plain }));
    const outcome = applyOne(machine, act('ada', sql, { group: ADA }));
    expect(codeOf(outcome), sql).toBe('ok');
    const actual = statementOf(outcome);
    expect
      .soft([actual.rows, actual.rowsAffected], sql)
      .toEqual([expected.rows, expected.rowsAffected]);
  }
  expect(rowsOf(machine, "SELECT text, done FROM items WHERE id = 'b'")).toEqual([['secret', 0]]);
});

test("an upsert fails on another group's row, whether or not that meets its condition", () => {
  const sql = `INSERT INTO items (id, list) VALUES ('b', :group) ON CONFLICT DO UPDATE SET done = 1 WHERE text LIKE :guess`;
  const machine = openLists({ actions: { put: actionOf(sql, { args: { guess: 'text' } }) } });
  const calls = ['s%', 'x%'].map((guess) => act('ada', 'put', { group: ADA, guess }));
  expect(applyNext(machine, ...calls).map(codeOf)).toEqual(['FORBIDDEN', 'FORBIDDEN']);
});

test("an action sees its caller's own memberships, and no others outside its group", () => {
  const sql = 'SELECT list, user FROM members WHERE user = :user OR 1 ORDER BY 1';
  const actions = { inGroup: actionOf(sql), self: actionOf(sql, { allow: 'self' }) };
  const machine = openLists({ actions });
  resultOf(applyOne(machine, act('bob', 'invite', { group: BOB, who: 'ada' })));
  for (const call of [act('ada', 'inGroup', { group: ADA }), act('ada', 'self')])
    expect(statementOf(applyOne(machine, call)).rows).toEqual([
      [ADA, 'ada'],
      [BOB, 'ada'],
    ]);
});

test('reads opens a table for reading only, and unfenced also for changes', () => {
  const copy = 'UPDATE items SET text = (SELECT min(text) FROM items)';
  const actions = {
    reads: actionOf(`${copy} RETURNING id, text`, { reads: ['items'] }),
    unfenced: actionOf(`${copy} RETURNING id, text`, { unfenced: ['items'] }),
  };
  const machine = openLists({ actions });
  const [reads, unfenced] = ['reads', 'unfenced'].map(
    (name) => statementOf(applyOne(machine, act('ada', name, { group: ADA }))).rows,
  );
  expect(reads).toEqual([['a', 'secret']]);
  expect(unfenced).toHaveLength(2);
});

test('from its feature level, a stored action is fenced, or waits until it names the table', () => {
  const machine = openTestMachine();
  raiseLevel(machine, Since.fencedReads - 1);
  const actions = {
    items: actionOf('SELECT text FROM items'),
    view: actionOf('SELECT text FROM every'),
  };
  const rows = `INSERT INTO lists (id) VALUES ('${ADA}'), ('${BOB}');
    INSERT INTO members VALUES ('${ADA}', 'ada', 'owner');
    INSERT INTO items (id, list, text) VALUES ('b', '${BOB}', 'secret')`;
  resultOf(applyOne(machine, script(LISTS_SCHEMA + SCHEMA + rows)));
  resultOf(applyOne(machine, share({ ...LISTS, actions })));
  const [items, view] = [act('ada', 'items', { group: ADA }), act('ada', 'view', { group: ADA })];
  for (const call of [items, view])
    expect(statementOf(applyOne(machine, call)).rows).toEqual([['secret']]);

  raiseLevel(machine, Since.fencedReads);
  expect(statementOf(applyOne(machine, items)).rows).toEqual([]);
  const queued = upload('ada', [view]);
  for (const waiting of applyNext(machine, view, queued)) {
    const hint = expect.stringContaining('reads');
    expect(waiting).toMatchObject({ error: { code: 'NOT_READY', hint } });
    expect(JSON.stringify(waiting)).not.toContain('every');
  }
  const named = { ...actions, view: { ...actions.view, reads: ['every'] } };
  resultOf(applyOne(machine, share({ ...LISTS, version: 2, actions: named }, 1)));
  expect(outcomesOf(applyNext(machine, queued)[0]).map(codeOf)).toEqual(['ok']);
  machine.close();
});
