import { expect, test } from 'vitest';
import {
  ADA,
  act,
  BOB,
  codeOf,
  openLists,
  script,
  share,
  upload,
} from '../../../../test/support/actions.ts';
import {
  applyNext,
  applyOne,
  execute,
  failure,
  openTestMachine,
  operationBytes,
  raiseLevel,
  resultOf,
  rowsOf,
  run,
  TEST_WALL,
  testSeed,
} from '../../../../test/support/entries.ts';
import { groupKey, LISTS } from '../../../../test/support/sharing.ts';
import { isUnresolved } from '../../../state-machine/sessions/deferral.ts';
import { ROWS_ONLY } from '../../../wire/access/scope.ts';
import { bindSubject } from '../../../wire/action-subject.ts';
import { Op } from '../../../wire/operation.ts';
import { tryAction } from './try-action.ts';

const TICK = act('ada', 'tick', { group: ADA, id: 'a' });

test('a role counts from the command that grants it until the one that removes it', () => {
  const tick = { ...TICK, subject: 'bob' };
  const outcomes = applyNext(
    openLists(),
    tick,
    act('ada', 'invite', { group: ADA, who: 'bob' }),
    tick,
    act('bob', 'invite', { group: ADA, who: 'eve' }),
    act('ada', 'remove', { group: ADA, who: 'bob' }),
    tick,
  );
  expect(outcomes.map(codeOf)).toEqual(['FORBIDDEN', 'ok', 'ok', 'FORBIDDEN', 'ok', 'FORBIDDEN']);
});

test('the bound subject replaces the one that the client sent, and is compared exactly', () => {
  const machine = openLists();
  for (const subject of ['bob', 'Ada', 'ada ', '\ufeffada', 'ada\0']) {
    const operation = bindSubject(operationBytes(TICK), subject);
    expect(codeOf(applyNext(machine, { operation })[0])).toBe('FORBIDDEN');
  }
  expect(codeOf(applyOne(machine, act('', 'create', { group: groupKey(''), name: '' })))).toBe(
    'FORBIDDEN',
  );
});

test("a new group needs an unused key of the caller's own", () => {
  const machine = openLists({}, 'CREATE UNIQUE INDEX names ON lists (name)');
  const create = (group: string, name = group) =>
    codeOf(applyOne(machine, act('ada', 'create', { group, name })));
  run(machine, 'DELETE FROM lists WHERE id = ?', [ADA]);
  run(machine, 'INSERT INTO lists (id) VALUES (?)', [groupKey('ada', 2)]);
  const free = groupKey('ada', 3);
  for (const key of [
    ADA,
    groupKey('ada', 2),
    groupKey('bob', 2),
    groupKey('ada/x'),
    'ada/1',
    `${free}\n`,
  ])
    expect(create(key), key).toBe('FORBIDDEN');
  expect([create(free, 'B'), create(free)]).toEqual(['SQL_CONSTRAINT', 'ok']);
});

test('allow.if needs a row', () => {
  const allow = { if: 'SELECT 1 FROM items WHERE list = :group AND text = :code' };
  const machine = openLists({
    actions: {
      join: {
        allow,
        args: { code: 'text' },
        run: ["INSERT INTO members VALUES (:group, :user, 'editor')"],
      },
    },
  });
  const calls = ['tent', 'secret'].map((code) => act('eve', 'join', { group: BOB, code }));
  expect(applyNext(machine, ...calls).map(codeOf)).toEqual(['FORBIDDEN', 'ok']);
});

test('arguments have their declared types and sizes, and only `returns` gives a result', () => {
  const args = {
    t: { type: 'text', maxBytes: 4 },
    i: 'integer',
    r: 'real',
    b: { type: 'blob', optional: true },
  } as const;
  const statements = [
    { sql: 'SELECT :t, typeof(:i), typeof(:r), length(:b)', returns: true },
    'SELECT * FROM items',
  ];
  const machine = openLists({
    actions: { echo: { allow: 'self', reads: ['items'], args, run: statements } },
  });
  const echo = (more: object) =>
    applyOne(machine, act('eve', 'echo', { t: 'éé', i: true, r: 2, ...more }));
  expect(resultOf(echo({ b: new Uint8Array(65_536) }))).toMatchObject({
    result: { rows: [['éé', 'integer', 'real', 65_536]] },
  });
  expect(resultOf(echo({ i: -0 }))).toMatchObject({
    result: { rows: [['éé', 'integer', 'real', null]] },
  });
  const ref = { $ref: { statement: 0, column: 0 } };
  for (const wrong of [
    { t: 'ééa' },
    { t: 1 },
    { t: null },
    { t: ref },
    { r: ref },
    { i: 1.5 },
    { i: '1' },
    { b: '' },
    { b: new Uint8Array(65_537) },
    { user: 'bob' },
    { group: BOB },
  ])
    expect(codeOf(echo(wrong))).toBe('BAD_REQUEST');
  const added = applyOne(machine, act('ada', 'add', { group: ADA, id: 'c', text: '' }));
  expect(resultOf(added)).toEqual({
    type: 'statement',
    result: { rowsAffected: 0, lastInsertRowid: 0 },
  });
  expect(codeOf(applyOne(machine, act('ada', 'constructor')))).toBe('NOT_FOUND');
});

test('an error keeps only its code and the text of a RAISE, except in a dry run', () => {
  const machine = openLists(
    {
      actions: {
        steal: { allow: ['owner'], run: ["REPLACE INTO items (id, list) VALUES ('b', :group)"] },
        path: {
          allow: 'self',
          reads: ['items'],
          run: ["SELECT json_extract('{}', text) FROM items WHERE id = 'b'"],
        },
      },
    },
    "CREATE TRIGGER t BEFORE INSERT ON items WHEN new.text = '' BEGIN SELECT RAISE(ABORT, 'write something'); END",
  );
  const dryRun = (call: typeof TICK) =>
    tryAction(machine, call, { wall: TEST_WALL, seed: testSeed(1) });
  for (const [call, code, reason] of [
    [act('ada', 'path'), 'SQL_ERROR', 'secret'],
    [act('ada', 'add', { group: ADA, id: 'b', text: 'x' }), 'SQL_CONSTRAINT', 'items.id'],
    [act('ada', 'tick', { group: ADA, id: 'x' }), 'EXPECTATION_FAILED', 'got 0'],
    [act('ada', 'steal', { group: ADA }), 'FORBIDDEN', 'row of items'],
    [act('ada', 'tick', { group: BOB, id: 'b' }), 'FORBIDDEN', 'roles'],
  ] as const) {
    const outcome = applyOne(machine, call);
    expect(codeOf(outcome)).toBe(code);
    expect(JSON.stringify(outcome)).not.toMatch(new RegExp(`${reason}|statement`));
    expect(dryRun(call)).toMatchObject(failure(code, { message: expect.stringContaining(reason) }));
  }
  expect(applyOne(machine, act('ada', 'add', { group: ADA, id: 'c', text: '' }))).toMatchObject(
    failure('SQL_CONSTRAINT', { message: 'write something' }),
  );
  expect(dryRun(TICK)).toMatchObject({ ok: true, changes: [{ table: 'items', kind: 'update' }] });
  expect(rowsOf(machine, 'SELECT sum(done) FROM items')).toEqual([[0]]);
});

test('an endless action fails without delaying the commands around it', () => {
  const endless = 'WITH c(n) AS (SELECT 1 UNION ALL SELECT n FROM c) SELECT count(*) FROM c';
  const machine = openLists({ actions: { spin: { allow: 'self', run: [endless] } } });
  const outcomes = applyNext(machine, TICK, act('eve', 'spin'), TICK);
  expect(outcomes.map(codeOf)).toEqual(['ok', 'SQL_TIMEOUT', 'ok']);
  expect(outcomes.some(isUnresolved)).toBe(false);
});

test('share stores only a newer definition, over the version that its caller has seen', () => {
  const machine = openLists();
  const { tick: _, ...actions } = LISTS.actions;
  const next = { ...LISTS, version: 2, actions, retired: ['tick'] };
  const outcomes = applyNext(
    machine,
    share({ ...next, version: 1 }, 1),
    share(next, 0),
    { op: 'share', definition: JSON.stringify(next), replaces: 1, schemaVersion: 1 },
    { operation: share(next, 1), scope: ROWS_ONLY },
    execute('DELETE FROM quorlite_sharing'),
    TICK,
    share(next, 1),
    share(next, 1),
    share(LISTS, 2),
    TICK,
    // The entry runs again, and each call must see the definition that it saw before.
    execute("INSERT OR ROLLBACK INTO items (id) VALUES ('a')"),
  );
  expect(outcomes.map(codeOf).join(' ')).toBe(
    'VERSION_MISMATCH CONFLICT CONFLICT FORBIDDEN SQL_NOT_ALLOWED ok ok ok ok NOT_FOUND SQL_CONSTRAINT',
  );
  expect(rowsOf(machine, 'SELECT version, sum(done) FROM quorlite_sharing, items')).toEqual([
    [2, 1],
  ]);
});

test('no malformed definition stops the node', () => {
  const machine = openLists();
  const rule = {
    allow: { if: 'SELECT :group' },
    args: { id: { type: 'text', maxBytes: 9, optional: true } },
    unfenced: ['x'],
    run: [{ sql: 'SELECT :id', expect: { rows: 2 }, returns: true }],
  };
  function* variants(value: unknown): Iterable<unknown> {
    yield* [undefined, null, 7, '\0', [], { toString: 1, valueOf: 1 }];
    if (typeof value !== 'object') return;
    for (const [key, child] of Object.entries(value!))
      for (const variant of variants(child))
        yield Object.assign(structuredClone(value!), { [key]: variant });
  }
  let stored = 1;
  for (const variant of variants({
    members: LISTS.members,
    tables: { members: LISTS.tables.members },
    actions: { tick: rule },
  })) {
    const [shared] = applyNext(
      machine,
      share({ ...(variant as object), version: stored + 1 }, stored),
      TICK,
    );
    if (shared!.ok) stored++;
    else expect(codeOf(shared)).toBe('BAD_REQUEST');
  }
  expect(stored).toBeGreaterThan(1);
});

const COLUMNS = 'id TEXT, text, done, author';
test.each([
  'ALTER TABLE items RENAME TO things',
  'ALTER TABLE items DROP author',
  'ALTER TABLE members RENAME role TO rank',
  `DROP TABLE items; CREATE TABLE items (${COLUMNS}, list TEXT COLLATE NOCASE)`,
  `DROP TABLE items; CREATE TABLE items (${COLUMNS}, list TEXT COLLATE RTRIM)`,
  `DROP TABLE items; CREATE TABLE items (${COLUMNS}, list INTEGER)`,
  `DROP TABLE items; CREATE TABLE items (${COLUMNS}, list TEXT AS (id))`,
  'DROP TABLE items; CREATE VIRTUAL TABLE items USING fts5(id, list, text, done, author)',
  'ALTER TABLE items RENAME TO things; CREATE VIEW items AS SELECT * FROM things',
  'DROP TABLE members; CREATE TABLE members (list TEXT, user INTEGER, role)',
  'CREATE TABLE log (n); CREATE TRIGGER t AFTER UPDATE ON items BEGIN INSERT INTO log VALUES (1); END',
  'CREATE TRIGGER t AFTER UPDATE ON items BEGIN DELETE FROM missing; END',
])('calls wait after: %s', (sql) => {
  const outcomes = applyNext(
    openLists(),
    script(`${sql}; SELECT missing()`),
    TICK,
    script(sql),
    TICK,
  );
  expect(outcomes.map(codeOf)).toEqual(['SQL_ERROR', 'ok', 'ok', 'NOT_READY']);
});

test.each([
  [
    'CREATE TRIGGER t BEFORE UPDATE ON items BEGIN SELECT RAISE(ABORT, old.text); END',
    'DROP TRIGGER t',
  ],
  ['CREATE TABLE pins (item REFERENCES items ON UPDATE RESTRICT)', 'DROP TABLE pins'],
  [
    'DROP TABLE log; CREATE TABLE log (id INTEGER PRIMARY KEY AUTOINCREMENT)',
    'DROP TABLE log; CREATE TABLE log (id)',
  ],
  ['DROP INDEX items_list', 'CREATE INDEX items_list ON items (list)'],
])('an unsafe action waits from the very next command, until the repair: %s', (sql, repair) => {
  const run = ["UPDATE items SET id = id || 'x' WHERE list = :group", 'INSERT INTO log VALUES (7)'];
  const actions = { rename: { allow: ['owner'], unfenced: ['log'], run } };
  const machine = openLists({ actions }, 'CREATE TABLE log (id)');
  const call = act('ada', 'rename', { group: ADA });
  const sent = upload('ada', [call]);
  const outcomes = applyNext(machine, call, script(sql), call, sent, script(repair), sent);
  expect(outcomes.map(codeOf).join(' ')).toBe('ok ok NOT_READY NOT_READY ok ok');
  expect(JSON.stringify(outcomes)).not.toMatch(/tent|items|log/);
  expect(rowsOf(machine, 'SELECT min(id) FROM items')).toEqual([['axx']]);
});

test('the fence follows a column that a migration has moved', () => {
  const swap =
    'ALTER TABLE items RENAME list TO x; ALTER TABLE items RENAME text TO list; ALTER TABLE items RENAME x TO text; CREATE INDEX moved ON items (list)';
  expect(applyNext(openLists(), TICK, script(swap), TICK).map(codeOf)).toEqual([
    'ok',
    'ok',
    'EXPECTATION_FAILED',
  ]);
});

test('below feature level 6 the operations are unknown in the log', () => {
  const machine = openTestMachine();
  raiseLevel(machine, 5);
  for (const code of [Op.action, Op.share, Op.userUpload]) {
    const operation = Uint8Array.of(code);
    const message = expect.stringContaining(`operation ${code}`);
    expect(applyNext(machine, { operation })[0]).toMatchObject(failure('BAD_REQUEST', { message }));
  }
  machine.close();
});
