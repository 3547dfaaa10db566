/** The forms of feature level 7: `cascades` and `newGroupIf`. */
import { describe, expect, onTestFinished, test } from 'vitest';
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
  applyOne,
  openTestMachine,
  raiseLevel,
  resultOf,
  rowsOf,
} from '../../../../test/support/entries.ts';
import { groupKey, LISTS, LISTS_SCHEMA } from '../../../../test/support/sharing.ts';
import { loadSqliteEngine } from '../../../../wasm/load/node.ts';
import { loadPreviousEngine } from '../../../../wasm/load/previous-node.ts';

const SCHEMA = `
  CREATE TABLE tasks (id TEXT PRIMARY KEY, list TEXT, parent REFERENCES tasks ON DELETE CASCADE ON UPDATE CASCADE,
    after REFERENCES tasks ON DELETE SET NULL ON UPDATE SET NULL);
  CREATE INDEX tasks_list ON tasks (list);
  CREATE TABLE pins (task REFERENCES tasks ON DELETE CASCADE ON UPDATE CASCADE);
  CREATE TRIGGER "" AFTER DELETE ON items BEGIN DELETE FROM tasks WHERE id = old.text; END;
  CREATE TRIGGER spreads AFTER DELETE ON tasks WHEN old.id = 'spreading'
    BEGIN DELETE FROM tasks WHERE id = 'other'; END;`;
const ROWS = `
  INSERT INTO tasks VALUES ('own', '${ADA}', NULL, NULL), ('child', '${BOB}', 'own', NULL),
    ('grandchild', '${BOB}', 'child', NULL), ('next', '${BOB}', NULL, 'own'), ('other', '${BOB}', NULL, NULL),
    ('root', '${ADA}', NULL, NULL), ('spreading', '${ADA}', 'root', NULL);
  INSERT INTO pins VALUES ('own'), ('other');
  INSERT INTO items (id, list, text) VALUES ('own', '${ADA}', 'own'), ('other', '${ADA}', 'other');`;
const OF_BOB = `SELECT id, parent, after FROM tasks WHERE list = '${BOB}' ORDER BY id`;

function byId(sql: string) {
  return { allow: ['owner'], args: { id: 'text' }, run: [sql] } as const;
}

const TASKS = {
  tables: { ...LISTS.tables, tasks: { group: 'list', columns: [] } },
  cascades: ['tasks', 'pins'],
  actions: {
    drop: byId('DELETE FROM tasks WHERE id = :id'),
    replace: byId('REPLACE INTO tasks (id, list) VALUES (:id, :group)'),
    rename: byId("UPDATE tasks SET id = 'new' WHERE id = :id"),
    trigger: byId('DELETE FROM items WHERE id = :id'),
  },
};

// The fence reads SQLite's memory to tell a foreign key action from a trigger.
describe.each([
  ['current', loadSqliteEngine],
  ['previous', loadPreviousEngine],
])('on the %s engine', (_, load) => {
  function withTasks() {
    const machine = openLists(TASKS, SCHEMA, { engine: load() });
    resultOf(applyOne(machine, script(ROWS)));
    const call = (name: string, id: string) =>
      codeOf(applyOne(machine, act('ada', name, { group: ADA, id })));
    return { machine, call };
  }

  test('statements and triggers stay fenced in a table with cascades', () => {
    const { machine, call } = withTasks();
    const before = rowsOf(machine, OF_BOB);
    for (const name of ['replace', 'trigger']) expect(call(name, 'other'), name).toBe('FORBIDDEN');
    // These find no row.
    for (const name of ['drop', 'rename']) expect(call(name, 'other'), name).toBe('ok');
    expect(call('drop', 'root'), 'a trigger within a cascade').toBe('FORBIDDEN');
    expect(rowsOf(machine, OF_BOB)).toEqual(before);
  });

  test.each(['drop', 'replace', 'trigger'])(
    'the foreign key actions of %s reach other groups',
    (name) => {
      const { machine, call } = withTasks();
      expect(call(name, 'own')).toBe('ok');
      expect(rowsOf(machine, OF_BOB)).toEqual([
        ['next', null, null],
        ['other', null, null],
      ]);
      expect(rowsOf(machine, 'SELECT task FROM pins')).toEqual([['other']]);
    },
  );

  test('references follow a changed key', () => {
    const { machine, call } = withTasks();
    expect(call('rename', 'own')).toBe('ok');
    expect(rowsOf(machine, OF_BOB)).toContainEqual(['child', 'new', null]);
  });
});

const FOUND = {
  allow: {
    newGroupIf: "SELECT 1 FROM members WHERE list = :parent AND user = :user AND role = 'owner'",
  },
  args: { parent: 'text' },
  run: [
    'INSERT OR IGNORE INTO lists (id) VALUES (:group)',
    "REPLACE INTO members (list, user, role) VALUES (:group, :user, 'owner')",
  ],
} as const;

test('newGroupIf needs both its condition and an unused key of the caller', () => {
  const machine = openLists({ actions: { found: FOUND } });
  const found = (group: string, parent: string) =>
    codeOf(applyOne(machine, act('ada', 'found', { group, parent })));
  const key = groupKey('ada', 2);
  for (const group of [ADA, BOB, groupKey('bob', 2), 'plain'])
    expect(found(group, ADA)).toBe('FORBIDDEN');
  expect([found(key, BOB), found(key, ADA), found(key, ADA)]).toEqual([
    'FORBIDDEN',
    'ok',
    'FORBIDDEN',
  ]);
  expect(rowsOf(machine, "SELECT list FROM members WHERE user = 'ada'")).toEqual([[ADA], [key]]);
});

test('both forms take effect only with feature level 7', () => {
  const machine = openTestMachine();
  onTestFinished(() => machine.close());
  raiseLevel(machine, 6);
  const owner = `INSERT INTO lists (id) VALUES ('${ADA}'); INSERT INTO members VALUES ('${ADA}', 'ada', 'owner');`;
  resultOf(applyOne(machine, script(LISTS_SCHEMA + SCHEMA + owner + ROWS)));
  resultOf(applyOne(machine, share({ ...LISTS, ...TASKS })));
  const second = share({ ...LISTS, version: 2, actions: { found: FOUND } }, 1);
  const codes = () =>
    [act('ada', 'drop', { group: ADA, id: 'own' }), second].map((one) =>
      codeOf(applyOne(machine, one)),
    );
  expect(codes()).toEqual(['NOT_READY', 'BAD_REQUEST']);
  raiseLevel(machine, 7);
  expect(codes()).toEqual(['ok', 'ok']);
});
