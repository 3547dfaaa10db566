import { expect, test } from 'vitest';
import { sourceAtLevel } from './virtual-tables.ts';

test('sourceAtLevel ignores comments from feature level 3 on', () => {
  const index = 'CREATE VIRTUAL TABLE i USING fts5 (v, /* content=a */ content=b)';
  const vocabulary = "CREATE VIRTUAL TABLE v USING fts5vocab ('b' /* , a */, row)";
  expect([sourceAtLevel(index, 3), sourceAtLevel(vocabulary, 3)]).toEqual(['b', 'b']);
  expect([sourceAtLevel(index, 2), sourceAtLevel(vocabulary, 2)]).toEqual(['a', 'a */']);
});
