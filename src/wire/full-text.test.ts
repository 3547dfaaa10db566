import { expect, test } from 'vitest';
import { contentTableOf } from './full-text.ts';

test.each([
  ["content='Other'", 'other'],
  ['cont = other', 'other'],
  ['content_rowid=id, c=[other]', 'other'],
  ["columnsize=0, content=''", null],
])('fts5 (v, %s)', (options, table) => {
  expect(contentTableOf(`CREATE VIRTUAL TABLE i USING fts5 (v, ${options})`)).toBe(table);
});
