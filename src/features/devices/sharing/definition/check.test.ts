import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { CommandHost, limits } from '../../../../../test/support/conformance/engine-support.ts';
import { engineUnderTest } from '../../../../../test/support/engine.ts';
import { LISTS, LISTS_SCHEMA } from '../../../../../test/support/sharing.ts';
import type { Writer } from '../../../../../wasm/engine.ts';
import { createMemoryPageStore } from '../../../../../wasm/page-store/memory.ts';
import { Inspector } from '../../../../../wasm/sqlite/inspector.ts';
import type { SharingAction, SharingDefinition } from '../wire/definition.ts';
import { checkSharing, type SharingCheck } from './check.ts';
import { breakingChanges, onlyExtends } from './versions.ts';

let writer: Writer;
beforeAll(() => {
  writer = engineUnderTest().openWriter(
    createMemoryPageStore({ maxBytes: 1 << 24 }),
    new CommandHost(),
    limits(),
  );
  writer.exec(LISTS_SCHEMA);
});
afterAll(() => writer.close());

/** Checks the lists' definition with some changes, after `sql`. */
function check(
  sql: string,
  changes: { tables?: object; [key: string]: unknown } = {},
): SharingCheck {
  const definition = { ...LISTS, ...changes, tables: { ...LISTS.tables, ...changes.tables } };
  writer.exec('BEGIN');
  try {
    writer.exec(sql);
    return checkSharing(definition, (query) => new Inspector(writer).rows(query));
  } finally {
    writer.exec('ROLLBACK');
  }
}

function action(sql: string, more: object = {}): { actions: { a: SharingAction } } {
  return { actions: { a: { allow: ['owner'], run: [sql], ...more } } };
}

/** Expects exactly one problem with this text, or none for ''. */
function expectProblem({ problems }: SharingCheck, text: string): void {
  expect(problems).toEqual(text === '' ? [] : [expect.stringContaining(text)]);
}

test('the lists are valid, and all their actions run on devices', () => {
  expect(check('')).toEqual({ problems: [], online: {} });
});

test('a failure of the node is not a problem of the definition', () => {
  const failure = Object.assign(new Error('deadline'), { kind: 'timeout' });
  function rows(sql: string) {
    if (sql.startsWith('EXPLAIN')) throw failure;
    return new Inspector(writer).rows(sql);
  }
  expect(() => checkSharing(LISTS, rows)).toThrow(failure);
});

test.each([
  [{ version: 0 }, 'sharing.version must be an integer of at least 1'],
  [{ device: true }, 'sharing.device is unknown'],
  [{ members: null }, 'sharing.members must be { table, user, role }'],
  [{ members: { ...LISTS.members, table: 'people' } }, 'list the membership table people'],
  [{ members: { ...LISTS.members, role: 'rol' } }, 'no column members.rol; did you mean role?'],
  [{ members: { ...LISTS.members, user: 'list' } }, 'separate columns'],
  [{ tables: { Lists: LISTS.tables.lists } }, 'no table Lists; did you mean lists?'],
  [{ tables: { lists: { group: 'id' } } }, 'lists.columns must be a list'],
  [{ tables: { lists: { ...LISTS.tables.lists, everyone: true } } }, 'exactly one of'],
  [{ tables: { quorlite_uploads: { everyone: true, columns: [] } } }, 'internal tables'],
  [{ actions: { a: { run: ['SELECT 1'] } } }, 'a.allow must be'],
  [{ actions: { 'a/b': LISTS.actions.add } }, 'not a valid name'],
  [action('SELECT 1', { allow: 'owner' }), 'a.allow must be a list of roles'],
  [action('SELECT 1', { onlin: true }), 'did you mean online?'],
  [action('SELECT 1', { args: { user: 'text' } }), 'reserved'],
  [action('SELECT 1', { args: { group: 'text' } }), 'reserved'],
  [action('SELECT 1', { args: { $ref: 'text' } }), 'not a valid name'],
  [action('SELECT 1', { args: { n: 'number' } }), "args.n must be 'text'"],
  [action('SELECT 1', { unfenced: ['item'] }), 'did you mean items?'],
  [action('', { run: [{ sql: 'SELECT 1', expect: { row: 1 } }] }), 'did you mean rows?'],
  [action('', { run: Array(2).fill({ sql: 'SELECT 1', returns: true }) }), 'only one statement'],
  [action('SELECT :txt', { args: { text: 'text' } }), 'did you mean :text?'],
  [action('SELECT ?'), 'unknown parameter ?'],
  [action('SELECT @user'), 'did you mean :user?'],
  [action("SELECT ':x;', x'00', 1.5e-3, '{}' ->> 'a'; -- :y"), ''],
  [action('SELECT :group', { allow: 'self' }), "'self' has no :group"],
  [action('SELECT nothing_here FROM items'), 'run[0]: no such column'],
  [action('DROP TABLE items'), 'must be one SELECT'],
  [action('PRAGMA user_version = 1'), 'must be one SELECT'],
  [action('SELECT 1; DELETE FROM items'), 'must be one SELECT'],
  [action('SELECT 1', { allow: { if: "SELECT ':group' /* :group */" } }), 'if must use :group'],
  [action('SELECT 1', { allow: { if: 'SELECT 1' } }), 'use allow: { newGroupIf }'],
  [action('SELECT 1', { allow: { newGroupIf: 'SELECT :user' } }), ''],
  [action('SELECT 1', { allow: { newGroupIf: 'SELECT gone' } }), 'newGroupIf: no such column'],
  [
    action('SELECT 1', { allow: { newGroupIf: 'DELETE FROM items' } }),
    'newGroupIf must be a query',
  ],
  [action('SELECT 1', { allow: { newGroupIf: 'SELECT 1', if: 'SELECT :group' } }), 'if is unknown'],
  [{ cascades: 'items' }, 'sharing.cascades must be a list'],
  [{ cascades: ['dropped'] }, ''],
  [action('SELECT 1', { allow: { if: 'SELECT :Group' }, args: { Group: 'text' } }), 'reserved'],
  [
    action('SELECT 1', {
      allow: { if: 'WITH g AS (SELECT :group) DELETE FROM items RETURNING 1' },
    }),
    'if must be a query',
  ],
])('definition %j: %s', (changes, problem) => expectProblem(check('', changes), problem));

describe('tables', () => {
  const GROUP = { group: 'g', columns: ['id', 'g'] };
  const ID = 'id INTEGER PRIMARY KEY';

  test.each([
    [`${ID}, g VARCHAR(9) UNIQUE`, GROUP, ''],
    [`${ID}, g TEXT AS (id) STORED UNIQUE`, GROUP, ''],
    [`${ID}, g TEXT AS (id) UNIQUE`, GROUP, 't.g is a virtual column'],
    [`${ID}, g INTEGER UNIQUE`, GROUP, 'TEXT, like every group column'],
    [`${ID}, g UUID UNIQUE`, GROUP, 'TEXT, like every group column'],
    [`${ID}, g INTEGER UNIQUE`, { user: 'g', columns: [] }, 'TEXT, like every user column'],
    [`${ID}, g TEXT COLLATE NOCASE, UNIQUE (g COLLATE BINARY)`, GROUP, 'remove its COLLATE'],
    [`${ID}, g TEXT COLLATE RTRIM UNIQUE`, GROUP, 'remove its COLLATE'],
    [`${ID}, g TEXT, UNIQUE (g COLLATE NOCASE)`, GROUP, 'needs an index'],
    [`${ID}, g TEXT, UNIQUE (id, g)`, GROUP, 'needs an index'],
    [`${ID}, g TEXT); CREATE INDEX i ON t (g) WHERE (id > 0`, GROUP, 'needs an index'],
    ['id TEXT PRIMARY KEY, g TEXT UNIQUE', GROUP, 'declare it NOT NULL'],
    [`${ID} DESC, g TEXT UNIQUE`, GROUP, 'declare it NOT NULL'],
    ['id, g TEXT, PRIMARY KEY (g, id)) WITHOUT ROWID --', GROUP, ''],
    ['id, g TEXT UNIQUE', GROUP, 'needs a NOT NULL PRIMARY KEY'],
    ['id, g TEXT UNIQUE', { group: 'g', columns: [] }, ''],
    [`${ID}, g TEXT UNIQUE`, { group: 'g', columns: ['id'] }, "add 'g'"],
    [`${ID}, g`, { everyone: true, columns: ['g'] }, "add 'id'"],
  ])('%s as %j: %s', (columns, t, problem) => {
    expectProblem(check(`CREATE TABLE t (${columns})`, { tables: { t } }), problem);
  });

  test.each(['CREATE VIRTUAL TABLE t USING fts5(id, g)', 'CREATE VIEW t (id, g) AS SELECT 1, 2'])(
    '%s is refused',
    (sql) => expectProblem(check(sql, { tables: { t: GROUP } }), 'not an ordinary table'),
  );

  test('the suggested statements create the missing indexes', () => {
    const drop = 'DROP INDEX members_user; DROP INDEX items_list;';
    const fixes = check(drop).problems.map((problem) => problem.split(': ')[1]);
    expect(fixes).toHaveLength(2);
    expectProblem(check(drop + fixes.join(';')), '');
  });

  test('groups can be integers, unless users create them', () => {
    const sql = `DROP TABLE items; DROP TABLE members; DROP TABLE lists;
      ${LISTS_SCHEMA.replaceAll('list TEXT', 'list INT').replace('id TEXT NOT NULL', 'id INTEGER')}`;
    expectProblem(check(sql), "action create: 'new-group' needs TEXT");
  });
});

describe('the fence', () => {
  const LOG = 'CREATE TABLE log (id INTEGER PRIMARY KEY AUTOINCREMENT);';
  const trigger = (body: string) => `CREATE TRIGGER logs AFTER DELETE ON items BEGIN ${body}; END`;
  const DELETE = 'DELETE FROM lists WHERE id = :group';

  test.each([
    [LOG, 'INSERT INTO log DEFAULT VALUES', {}],
    [LOG, 'DELETE FROM log', { log: { everyone: true, columns: ['id'] } }],
    [LOG + trigger('INSERT INTO log VALUES (NULL)'), DELETE, {}],
    ['CREATE TABLE log (i REFERENCES items ON DELETE CASCADE)', 'DELETE FROM log', {}],
  ])('after %s, %s needs unfenced', (schema, sql, tables) => {
    const advice = "add unfenced: ['log'], which lets a caller change the rows of all groups";
    expectProblem(check(schema, { ...action(sql), tables }), advice);
    expectProblem(check(schema, { ...action(sql), tables, cascades: ['log'] }), advice);
    expectProblem(check(schema, { ...action(sql, { unfenced: ['log'] }), tables }), '');
  });

  const OF_GROUP = { notes: { group: 'g', columns: [] } };
  test.each([
    ['ON DELETE CASCADE', DELETE, OF_GROUP],
    ['ON DELETE SET NULL', DELETE, OF_GROUP],
    ['ON DELETE CASCADE', DELETE, { notes: { user: 'g', columns: [] } }],
    ['ON DELETE CASCADE', DELETE, { notes: { everyone: true, columns: [] } }],
    ['ON DELETE SET NULL', DELETE, {}],
    ['ON UPDATE CASCADE', "UPDATE items SET id = 'x'", OF_GROUP],
    ['ON UPDATE SET NULL', "UPDATE items SET id = 'x'", {}],
  ])('for %s, with %s and %j, the advice is cascades', (onChange, sql, tables) => {
    const schema = `CREATE TABLE notes (g TEXT UNIQUE, item REFERENCES items ${onChange})`;
    const advice = check(schema, { ...action(sql), tables }).problems.join();
    expect(advice).toContain("add cascades: ['notes']");
    expect(advice).not.toContain('unfenced');
    expectProblem(check(schema, { ...action(sql), tables, cascades: ['notes'] }), '');
    expectProblem(check(schema, { ...action(sql, { unfenced: ['notes'] }), tables }), '');
  });

  test.each([
    ['ON DELETE CASCADE', "['notes', 'likes']"],
    ['', "['notes', 'likes']"],
    ['ON DELETE SET NULL', "['notes']"],
  ])('the advice for a key with "%s" names the tables that it reaches: %s', (onDelete, list) => {
    const schema = `CREATE TABLE notes (g TEXT, id, item REFERENCES items ${onDelete}, UNIQUE (g, id));
      CREATE TABLE likes (g TEXT UNIQUE, note, FOREIGN KEY (g, note) REFERENCES notes (g, id) ON DELETE CASCADE)`;
    const tables = { ...OF_GROUP, likes: OF_GROUP.notes };
    expectProblem(check(schema, { ...action(DELETE), tables }), `add cascades: ${list}`);
  });

  test.each([
    ['g TEXT UNIQUE, i REFERENCES items', DELETE, 'Or use ON DELETE CASCADE'],
    ['g TEXT UNIQUE, i REFERENCES items ON DELETE SET DEFAULT', DELETE, 'Or use ON DELETE CASCADE'],
    [
      'g TEXT UNIQUE REFERENCES items ON UPDATE CASCADE',
      'UPDATE items SET id = :user',
      'do not update',
    ],
    [
      'i REFERENCES items ON UPDATE CASCADE, g TEXT AS (i) STORED UNIQUE',
      'UPDATE items SET id = :user',
      'do not update',
    ],
  ])('cascades admits no key that blocks, or that chooses a group: %s', (columns, sql, problem) => {
    const changes = { ...action(sql), tables: OF_GROUP, cascades: ['notes'] };
    expectProblem(check(`CREATE TABLE notes (${columns})`, changes), problem);
  });

  test('a trigger may maintain a full-text index, and the action stays on devices', () => {
    const sql = `CREATE VIRTUAL TABLE search USING fts5(text); ${trigger('INSERT INTO search VALUES (old.text)')}`;
    expect(check(sql, action(DELETE))).toEqual({ problems: [], online: {} });
  });

  const BLOCKS = 'rows of notes can block its deletions from items';
  test.each([
    ['(item) REFERENCES items', DELETE, [], BLOCKS],
    ['(item) REFERENCES items', DELETE, ['notes'], BLOCKS],
    ['(item) REFERENCES items', 'DELETE FROM items', [], BLOCKS],
    ['(item) REFERENCES items', "REPLACE INTO items (id) VALUES ('a')", [], BLOCKS],
    ['(item) REFERENCES items', 'UPDATE items SET done = 1', [], ''],
    ['(item) REFERENCES ITEMS ON DELETE CASCADE', DELETE, [], BLOCKS],
    ['(item) REFERENCES items ON DELETE CASCADE', DELETE, ['notes'], ''],
    ['(item) REFERENCES items ON DELETE SET NULL', DELETE, ['notes'], ''],
    ['(g, item) REFERENCES items (LIST, id)', DELETE, [], ''],
    ['(item, g) REFERENCES items (list, id)', DELETE, [], BLOCKS],
    ['(g, item) REFERENCES items (list, id) ON DELETE SET NULL', DELETE, [], BLOCKS],
  ])('the key %s, with %s and unfenced %j: %s', (key, sql, unfenced, problem) => {
    const schema = `CREATE UNIQUE INDEX pair ON items (list, id); CREATE TABLE notes (g TEXT UNIQUE, item, FOREIGN KEY ${key})`;
    const tables = { notes: { group: 'g', columns: [] } };
    expectProblem(check(schema, { ...action(sql, { unfenced }), tables }), problem);
  });

  const RENAME = 'UPDATE items SET id = :user';
  const BLOCKS_UPDATE = 'rows of notes can block its updates of items.id';
  const PLAIN = '(item) REFERENCES items';
  test.each([
    [PLAIN, RENAME, [], BLOCKS_UPDATE],
    [
      PLAIN,
      'UPDATE OR IGNORE main."Items" SET done = 1 IS DISTINCT FROM 2, (text, [ID]) = (1, 2)',
      [],
      BLOCKS_UPDATE,
    ],
    [
      PLAIN,
      'INSERT INTO items (id) VALUES (1) ON CONFLICT DO UPDATE SET id = 2',
      [],
      BLOCKS_UPDATE,
    ],
    [PLAIN, 'UPDATE lists SET name = 1', [], BLOCKS_UPDATE],
    [PLAIN, 'UPDATE items SET done = max(1, id = 2) WHERE id = 1 RETURNING done, id', [], ''],
    [`${PLAIN} ON UPDATE CASCADE`, RENAME, [], BLOCKS_UPDATE],
    [`${PLAIN} ON UPDATE CASCADE`, RENAME, ['notes'], ''],
    ['(g, item) REFERENCES items (list, id) ON UPDATE CASCADE', RENAME, [], ''],
    ['(g, item) REFERENCES items (list, id) ON UPDATE SET NULL', RENAME, [], BLOCKS_UPDATE],
    [
      '(g, item) REFERENCES items (list, id) ON UPDATE CASCADE); CREATE TABLE pins (n REFERENCES notes (item)',
      RENAME,
      [],
      'pins can block its updates of notes.item',
    ],
  ])('a change of the key %s, with %s and unfenced %j: %s', (key, sql, unfenced, problem) => {
    const schema = `CREATE UNIQUE INDEX pair ON items (list, id);
      CREATE TRIGGER t AFTER UPDATE ON lists BEGIN SELECT 1; UPDATE items SET id = 1; END;
      CREATE TABLE notes (g TEXT UNIQUE, item UNIQUE, FOREIGN KEY ${key})`;
    const tables = { notes: { group: 'g', columns: [] } };
    expectProblem(check(schema, { ...action(sql, { unfenced }), tables }), problem);
  });

  test.each([
    ['name', 'rows of notes can block its updates of tags.slug'],
    ['color', ''],
  ])('a generated key, with a change of %s: %s', (column, problem) => {
    const schema = `CREATE TABLE tags (low AS (lower("Name")), g TEXT UNIQUE, name, color,
        Slug VARCHAR(9) GENERATED ALWAYS AS (substr(low, 1, 9)) STORED UNIQUE CHECK (color));
      CREATE TABLE notes (tag REFERENCES tags (slug))`;
    const tables = { tags: { group: 'g', columns: [] } };
    expectProblem(check(schema, { ...action(`UPDATE tags SET ${column} = 1`), tables }), problem);
  });

  const NO_GROUP = "cannot write items: allow a list of roles, or add unfenced: ['items']";
  test.each([
    ['INSERT INTO items (id) VALUES (:user)', [], NO_GROUP],
    ['UPDATE items SET done = 1', [], NO_GROUP],
    ['DELETE FROM items', [], NO_GROUP],
    ['DELETE FROM items', ['items'], ''],
    ['DELETE FROM lists', ['lists'], ''],
    ['SELECT 1 FROM items', ['items'], ''],
  ])("'self' with %s and unfenced %j: %s", (sql, unfenced, problem) => {
    expectProblem(check('', action(sql, { allow: 'self', unfenced })), problem);
  });

  test.each([
    ['INSERT INTO log VALUES (:n)', 'it sets log.id'],
    ['REPLACE INTO log (rowid) SELECT :n FROM items', 'it sets log.id'],
    ['UPDATE log SET id = :n', 'it sets log.id'],
    [DELETE, 'it sets log.id'],
    ['INSERT INTO log VALUES (NULL)', ''],
  ])('AUTOINCREMENT with %s: %s', (sql, problem) => {
    const schema = LOG + trigger('INSERT INTO log VALUES (old.done)');
    const changes = action(sql, { args: { n: 'integer' }, unfenced: ['log'] });
    expectProblem(check(schema, changes), problem);
    expectProblem(check(schema.replace('AUTOINCREMENT', '/* $& */'), changes), '');
  });

  test.each([
    ['BEFORE UPDATE', "'locked: ' || old.text", 'the RAISE in t could quote'],
    ['UPDATE OF done', 'new.text', 'the RAISE in t could quote'],
    ['BEFORE UPDATE', "'it''s locked'", ''],
    ['AFTER UPDATE', 'old.text', ''],
    ['BEFORE INSERT', 'new.text', ''],
    ['BEFORE UPDATE OF author', 'old.text', ''],
  ])('a trigger %s that raises %s: %s', (event, text, problem) => {
    const sql = `CREATE TRIGGER t ${event} ON items BEGIN SELECT 1; SELECT RAISE(ABORT, ${text}); END`;
    expectProblem(check(sql), problem);
  });

  test('a private bookmark must not block a deletion', () => {
    const schema = 'CREATE TABLE notes (user TEXT UNIQUE, item REFERENCES items ON DELETE CASCADE)';
    const tables = { notes: { user: 'user', columns: [] } };
    expectProblem(check(schema, { ...action(DELETE), tables }), BLOCKS);
  });
});

describe('what the fence cannot reach', () => {
  const SCHEMA = `CREATE TABLE Archive (list, text); CREATE TABLE news (text); CREATE TABLE done (n);
    CREATE TABLE blocks (user TEXT UNIQUE, blocked); CREATE VIRTUAL TABLE search USING fts5(list, text);
    CREATE VIEW every AS SELECT * FROM items;
    CREATE TRIGGER ignored INSTEAD OF UPDATE ON every BEGIN SELECT 1; END;`;
  const tables = { news: { everyone: true, columns: [] }, blocks: { user: 'user', columns: [] } };
  const TICK = 'UPDATE items SET done = 1';

  /** Expects that the action is refused unless `key` names `table`, or is valid if that is ''. */
  function expectNeeds(key: string, table: string, sql: string, more = {}, trigger = ''): void {
    const checkWith = (named: object) =>
      check(SCHEMA + trigger, {
        ...action(sql, { args: { id: 'text' }, ...more, ...named }),
        tables,
      });
    expectProblem(checkWith({}), table && `add ${key}: ['${table}']`);
    if (table) expectProblem(checkWith({ [key]: [table] }), '');
  }

  test.each([
    ['SELECT text FROM archive WHERE list = :group', 'Archive'],
    ["SELECT 1 FROM items JOIN main.'ARCHIVE' USING (text)", 'Archive'],
    ['SELECT (1, 2) IN archive', 'Archive'],
    [`${TICK} RETURNING (SELECT count(*) FROM archive)`, 'Archive'],
    ['SELECT text FROM every', 'every'],
    ['UPDATE every SET done = 1 RETURNING text', 'every'],
    ['SELECT text FROM search(:id)', 'search'],
    ['SELECT c1 FROM search_content', 'search_content'],
    ['SELECT sql FROM sqlite_master', 'sqlite_master'],
    ['SELECT i.* FROM items i WHERE i.rowid = 1', 'items'],
    ['SELECT 1 FROM items WHERE list = :id', 'items'],
    ["SELECT 1 FROM items i WHERE 'template' = i.list", 'items'],
    ['SELECT 1 FROM items WHERE list IN (SELECT list FROM members WHERE user = :user)', 'items'],
    ['SELECT 1 WHERE NOT EXISTS (SELECT 1 FROM blocks WHERE user = :id)', 'blocks'],
    ['SELECT 1 FROM members WHERE list = :id', 'members'],
    ['SELECT 1 FROM members WHERE list = :id AND user = :user', ''],
    ['SELECT 1 FROM items i JOIN lists l ON l.id = i.list WHERE i.id = :id', ''],
    ["SELECT done, 'archive', sqlite_version() FROM items AS every, news, json_each(:id)", ''],
  ])('%s must name in reads: %s', (sql, table) => expectNeeds('reads', table, sql));

  test.each(['self', 'new-group'])('%s has no rows of a group to read', (allow) => {
    expectNeeds('reads', 'items', 'SELECT 1 FROM items', { allow });
    expectNeeds('reads', '', 'SELECT 1 FROM members, blocks WHERE members.user = :user', { allow });
  });

  test.each([
    ['BEGIN UPDATE lists SET name = (SELECT max(text) FROM items)', 'items'],
    ['BEGIN SELECT 1; SELECT RAISE(ABORT, text) FROM main.archive', 'Archive'],
    ['WHEN (SELECT count(*) FROM members) > 9 BEGIN SELECT RAISE(IGNORE)', 'members'],
    ['BEGIN UPDATE every SET done = new.done', 'every'],
    ["WHEN new.done BEGIN SELECT RAISE(ABORT, 'done') FROM news WHERE old.done", ''],
    ['BEGIN UPDATE items SET done = done + 1 WHERE items.id = new.id', ''],
    ['BEGIN UPDATE items SET done = 1 WHERE new.id = id AND NOT done', ''],
    ['BEGIN UPDATE items SET done = 1 WHERE text = new.text AND list = old.list', ''],
    ['BEGIN DELETE FROM items WHERE id = new.text', ''],
    ['BEGIN DELETE FROM items WHERE text = new.text', 'items'],
    ['BEGIN DELETE FROM items WHERE id = new.text AND done', 'items'],
    ['BEGIN DELETE FROM items WHERE list = new.text', 'items'],
    ['BEGIN DELETE FROM items WHERE list = new.list AND done OR text = new.text', 'items'],
    ['BEGIN DELETE FROM blocks WHERE user = new.list', 'blocks'],
    [
      "BEGIN INSERT INTO items (id, list) VALUES (new.text, new.list) ON CONFLICT DO UPDATE SET done = 1 WHERE text = 'x'",
      'items',
    ],
  ])('a trigger with %s must name in reads: %s', (body, table) => {
    expectNeeds('reads', table, TICK, {}, `CREATE TRIGGER t AFTER UPDATE ON items ${body}; END`);
  });

  test('a statement must name the virtual table that it changes', () => {
    expectNeeds('unfenced', 'search', 'DELETE FROM search WHERE rowid = :id');
  });

  test.each([
    ['AFTER', 'INSERT INTO search VALUES (new.list, new.text)', ''],
    ['AFTER', 'UPDATE search SET text = new.text WHERE rowid = old.rowid', ''],
    ['AFTER', 'DELETE FROM search WHERE text = old.id', ''],
    ['AFTER', 'DELETE FROM search WHERE text = old.text', 'search'],
    ['AFTER', "INSERT INTO search (search) VALUES ('delete-all')", 'search'],
    ['BEFORE', 'DELETE FROM search WHERE text = old.id', 'search'],
  ])('a trigger %s the change, with %s, must name in unfenced: %s', (time, body, table) => {
    const trigger = `CREATE TRIGGER t ${time} UPDATE ON items BEGIN ${body}; END`;
    expectNeeds('unfenced', table, TICK, {}, trigger);
  });

  test.each([
    [action('SELECT 1 FROM items INDEXED BY items_list'), 'remove INDEXED BY'],
    [action('SELECT 1', { reads: ['item'] }), 'did you mean items?'],
  ])('%j: %s', (changes, problem) => expectProblem(check('', changes), problem));
});

describe('online actions', () => {
  // The unshared table has the name of a shared column.
  const SCHEMA =
    'CREATE TABLE user (id); ALTER TABLE lists ADD secret; CREATE VIEW v AS SELECT id FROM items';

  test.each([
    ['SELECT 1 FROM main."USER"', 'user'],
    ['SELECT 1 FROM items JOIN user USING (id)', 'user'],
    ['SELECT 1 FROM (SELECT 1 WHERE 1), (items i, user)', 'user'],
    ['SELECT :user IN user', 'user'],
    ['UPDATE OR IGNORE user SET id = 1', 'user'],
    ["UPDATE items SET done = 1 FROM lists, 'user'", 'user'],
    ['SELECT 1 FROM v', 'v'],
    ['SELECT 1 FROM sqlite_master', 'sqlite_master'],
    ['UPDATE lists SET [Secret] = 1', 'lists.secret'],
    ['SELECT l.* FROM lists l', 'lists.secret'],
    ['INSERT INTO lists VALUES (1, 2, 3)', 'lists.secret'],
    ['SELECT 1 FROM lists NATURAL JOIN items', 'lists.secret'],
    ['DELETE FROM items WHERE rowid = 1', 'items.rowid'],
    ["SELECT count(*) * 2, 'secret' FROM lists, json_each('[]')", ''],
    ['INSERT INTO lists (id) SELECT user FROM members ORDER BY list, user', ''],
    [
      'SELECT *, replace(user, user, 1) FROM members WHERE 1 IN (user) OR 1 IS DISTINCT FROM user',
      '',
    ],
  ])('%s uses: %s', (sql, name) => {
    expect(
      check(SCHEMA, action(sql, { unfenced: ['user'], reads: ['v', 'sqlite_master'] })),
    ).toEqual({
      problems: [],
      online: name ? { a: `it uses ${name}, which devices do not have` } : {},
    });
  });

  test.each([
    { online: true },
    { allow: { if: 'SELECT :group' } },
    { allow: { newGroupIf: 'SELECT 1' } },
  ])('%j stays on the servers', (more) => {
    expect(Object.keys(check('', action('SELECT 1', more)).online)).toEqual(['a']);
  });

  test.each([
    ['g', 'INSERT INTO main.docs (id, body) VALUES (1, :group)', true],
    ['g', 'UPDATE docs SET body = :group', false],
    ['body', 'INSERT INTO docs VALUES (1, :group)', true],
    ['body', 'INSERT INTO docs (id, body) VALUES (1, :group)', false],
  ])('with the group column %s, %s needs a generated column: %s', (group, sql, isOnline) => {
    const schema =
      'CREATE TABLE docs (id INTEGER PRIMARY KEY, body TEXT UNIQUE, g TEXT AS (body) STORED UNIQUE)';
    const tables = { docs: { group, columns: ['id', 'body', 'g'] } };
    expect(check(schema, { ...action(sql), tables })).toEqual({
      problems: [],
      online: isOnline ? { a: 'it uses the expression of docs.g, which devices do not have' } : {},
    });
  });

  test('a table without columns is not on devices', () => {
    const { online } = check('', { tables: { items: { group: 'list', columns: [] } } });
    expect(Object.keys(online)).toEqual(['add', 'tick']);
  });
});

test.each([
  [{ n: 'integer' }, { args: { n: 'real', more: { type: 'text', optional: true } } }, ''],
  [{}, { allow: ['admin'], run: ['SELECT 2'] }, ''],
  [{}, { allow: 'self' }, "to or from 'self'"],
  [{ n: 'text' }, {}, 'n was removed'],
  [{}, { args: { n: 'text' } }, 'n is now required'],
  [{ n: { type: 'text', optional: true } }, { args: { n: 'text' } }, 'n is now required'],
  [{ n: 'real' }, { args: { n: 'integer' } }, 'another type'],
  [{ n: 'text' }, { args: { n: { type: 'text', maxBytes: 9 } } }, 'lower maxBytes'],
])('from the arguments %j to %j: %s', (args, changes, problem) => {
  const previous: SharingDefinition = { ...LISTS, ...action('SELECT 1', { args }) };
  const next = { ...LISTS, ...action('SELECT 1', changes) };
  expectProblem({ problems: breakingChanges(previous, next), online: {} }, problem);
  expect(breakingChanges(previous, { ...next, retired: ['a'] })).toEqual([]);
});

test.each([
  [{ actions: { ...LISTS.actions, again: LISTS.actions.tick } }, true],
  [{ tables: { ...LISTS.tables, lists: { columns: ['id', 'name', 'x'], group: 'id' } } }, false],
  [{ tables: { ...LISTS.tables, notes: { columns: ['id'], group: 'id' } } }, false],
  [{ tables: { ...LISTS.tables, notes: { columns: [], group: 'id' } } }, true],
  [{ tables: { ...LISTS.tables, lists: { columns: ['id', 'name'], everyone: true } } }, false],
  [{ actions: { ...LISTS.actions, tick: { ...LISTS.actions.tick, allow: ['guest'] } } }, false],
  [{ actions: {} }, false],
  [{ cascades: ['items'] }, false],
  [{ members: { ...LISTS.members, role: 'rank' } }, false],
])('a version with %j only extends the lists: %s', (changes, expected) => {
  expect(onlyExtends({ ...LISTS, version: 2, ...changes } as SharingDefinition, LISTS)).toBe(
    expected,
  );
});
