import { expect, test } from 'vitest';
import { contentTableOf, fullTextOption, sourceOf } from './full-text.ts';

test.each([
  ["content='Other'", 'other'],
  ['cont = other', 'other'],
  ['content_rowid=id, c=[other]', 'other'],
  ["columnsize=0, content=''", null],
  ['/* content=drafts before */ content=people', 'people'],
  ["content='people' -- comment\n", 'people'],
  ['"content=a", tokenize="ascii tokenchars \'c=,)\'"', null],
  ["content='it''s'", "it's"],
])('fts5 (v, %s)', (options, table) => {
  expect(contentTableOf(`CREATE VIRTUAL TABLE i USING fts5 (v, ${options})`)).toBe(table);
});

test('content_rowid is not confused with content', () => {
  const sql = 'CREATE VIRTUAL TABLE i USING fts5 (v, content=t, content_r="id")';
  expect(fullTextOption(sql, 'content_rowid')).toBe('id');
});

test('sourceOf ignores comments from feature level 3 on', () => {
  const index = 'CREATE VIRTUAL TABLE i USING fts5 (v, /* content=a */ content=b)';
  const vocabulary = "CREATE VIRTUAL TABLE v USING fts5vocab ('b' /* , a */, row)";
  expect([sourceOf(index, 3), sourceOf(vocabulary, 3)]).toEqual(['b', 'b']);
  expect([sourceOf(index, 2), sourceOf(vocabulary, 2)]).toEqual(['a', 'a */']);
});
