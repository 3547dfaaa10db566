import { afterAll, beforeAll, expect, test } from 'vitest';
import { CommandHost, limits } from '../../../../../test/support/conformance/engine-support.ts';
import { engineUnderTest } from '../../../../../test/support/engine.ts';
import { LISTS, LISTS_SCHEMA } from '../../../../../test/support/sharing.ts';
import type { Writer } from '../../../../../wasm/engine.ts';
import { createMemoryPageStore } from '../../../../../wasm/page-store/memory.ts';
import { Inspector } from '../../../../../wasm/sqlite/inspector.ts';
import type { SharingDefinition } from '../wire/definition.ts';
import { runQueries } from './schema.ts';
import { reviewDefinition } from './warnings.ts';

const SCHEMA = `${LISTS_SCHEMA}
  CREATE TABLE inbox (user TEXT UNIQUE, text);
  CREATE TABLE news (text);
  CREATE TABLE archive (list, text);`;
const TABLES = {
  ...LISTS.tables,
  inbox: { user: 'user', columns: [] },
  news: { everyone: true, columns: [] },
} as const;

let writer: Writer;
beforeAll(() => {
  const store = createMemoryPageStore({ maxBytes: 1 << 24 });
  writer = engineUnderTest().openWriter(store, new CommandHost(), limits());
  writer.exec(SCHEMA);
});
afterAll(() => writer.close());

/** Expects one warning for each text, or none for ''. The definition has one more action, and `sql` runs first. */
function expectWarning(text: string | string[], action: object, sql = '', more: object = {}): void {
  const a = { allow: ['owner'], args: { id: 'text' }, run: ['SELECT 1'], ...action };
  const definition = { ...LISTS, tables: TABLES, actions: { ...LISTS.actions, a }, ...more };
  writer.exec(`BEGIN; ${sql}`);
  try {
    const review = reviewDefinition(definition as SharingDefinition);
    const { problems, warnings } = runQueries(review, (query) => new Inspector(writer).rows(query));
    expect(problems).toEqual([]);
    expect(warnings).toEqual(
      text === '' ? undefined : [text].flat().map((part) => expect.stringContaining(part)),
    );
  } finally {
    writer.exec('ROLLBACK');
  }
}

test.each([
  ['DELETE FROM items WHERE id = :id', 'items', 'if it is there for a foreign key, replace it'],
  ['DELETE FROM lists WHERE id = :group', 'items', "in items: replace it with cascades: ['items']"],
  ['INSERT INTO inbox VALUES (:id, 1)', 'inbox', 'in inbox: check that its SQL restricts'],
  [
    'SELECT 1',
    'news',
    'action a: unfenced lets it change the rows of all groups and users in news: remove it',
  ],
])('%s with unfenced %s', (sql, table, text) =>
  expectWarning(text, { run: [sql], unfenced: [table] }),
);

test('cascades is a way across groups only in a table with owners', () => {
  expectWarning('rows of items in other groups', {}, '', { cascades: ['items', 'archive'] });
});

const NOTES = `CREATE TABLE notes (id TEXT PRIMARY KEY, list TEXT, item REFERENCES items ON DELETE CASCADE, UNIQUE (list, id));
  CREATE TABLE likes (id, list TEXT, note, UNIQUE (list, id), FOREIGN KEY (list, note) REFERENCES notes (list, id) ON DELETE CASCADE);
  CREATE TABLE stars (list TEXT UNIQUE, liked, FOREIGN KEY (list, liked) REFERENCES likes (list, id) ON DELETE CASCADE);`;
const OF_LIST = { group: 'list', columns: [] };
const WITH_NOTES = { ...TABLES, notes: OF_LIST, likes: OF_LIST, stars: OF_LIST };
const REMOVE = { run: ['DELETE FROM items WHERE id = :id'] };
const ALL = "cascades: ['notes', 'likes', 'stars']";
test.each([
  [
    NOTES,
    ['notes'],
    [`rows of likes, stars can block a call whose foreign key actions reach notes: use ${ALL}`],
  ],
  [NOTES, ['notes', 'likes', 'stars'], ['likes in other groups', 'stars in other groups']],
  [NOTES.replace('CASCADE', 'SET NULL'), ['notes'], []],
  [
    NOTES.replace('id) ON DELETE CASCADE', 'id)'),
    ['notes'],
    ['give their foreign key ON DELETE CASCADE, and list likes'],
  ],
])('a cascade continues in the rows of a stranger: %#', (sql, cascades, more) => {
  expectWarning(['notes in other groups', ...more], REMOVE, sql, { tables: WITH_NOTES, cascades });
});

test('the replacement of unfenced names each table that the cascade reaches', () => {
  expectWarning(ALL, { ...REMOVE, unfenced: ['notes'] }, NOTES, { tables: WITH_NOTES });
});

const JOIN = "INSERT INTO members VALUES (:group, :user, 'owner')";
const CREATE = 'INSERT OR IGNORE INTO lists (id) VALUES (:group)';
test.each([
  [{ if: 'SELECT 1 FROM archive WHERE list = :group AND text = :id' }, [JOIN], ''],
  [{ if: 'SELECT 1 FROM archive WHERE list = :group' }, [CREATE, JOIN], 'newGroupIf'],
  [{ if: 'SELECT :group FROM members WHERE user = :user' }, [JOIN], 'newGroupIf'],
  [
    { if: 'SELECT 1 WHERE NOT EXISTS (SELECT 1 FROM lists WHERE id = :group)' },
    [JOIN],
    'newGroupIf',
  ],
  [{ newGroupIf: 'SELECT 1 FROM members WHERE user = :user' }, [CREATE, JOIN], ''],
])('allow %j with %j: %s', (allow, run, text) => expectWarning(text, { allow, run }));
