/** Finding the Up section of a migration, and rejecting unsupported directives. */
import { expect, test } from 'vitest';
import { findUpSection, upSectionOf } from './migration-sections.ts';

test.each([
  ['-- +goose Up\n', 'A;\n', '-- +goose Down\nB;'],
  ['\ufeff-- note\r\n--+goose up \r\n', 'A;\r\n  ', '-- +goose DOWN\r\nB;\r\n'],
  ['-- +goose Up\n', '-- +goose StatementBegin\nA;\n-- +goose StatementEnd\n', '-- +goose Down\nB'],
  ['-- migrate:up\n', 'A\n', '-- migrate:down transaction:false\nB;\n-- +goose ENVSUB ON'],
  ['-- migrate:up transaction:true\n', 'A; ', '-- migrate: down\nB'],
  ['-- +migrate Up\n', "A('\n-- +migrate Down\n');\n", '-- +migrate Down\nB'],
])('only the Up section of %j runs', (head, up, down) => {
  const to = head.length + up.length;
  const expected = { from: head.length, to, hasDown: true, problem: null };
  expect(upSectionOf(head + up + down)).toEqual(expected);
});

test('a Down section of comments has no statements', () => {
  expect(upSectionOf('-- migrate:up\nA;\n-- migrate:down\n-- none\n;').hasDown).toBe(false);
});

test.each([
  "A('\n-- +goose Down\n'); B",
  'A "\n-- migrate:down\n"; B',
  'A; /*\n-- +goose Down\n*/ B',
  '-- migrate: up to the new schema\nA;\n-- scale down\nB; -- down\nC',
  'A(up,\n-- down\ndown);',
  'A;\n-- Down\n-- B;',
])('%j has no directives', (sql) => {
  expect(upSectionOf(sql)).toEqual({ from: 0, to: sql.length, hasDown: false, problem: null });
});

test.each([
  ['', '-- +goose NO TRANSACTION\n-- +goose Up\nA;'],
  ['-- +goose Up\n', '-- +goose ENVSUB ON\nA;'],
  ['-- +goose Up\nA;\n', '-- +goose Dwon\nB;'],
  ['-- +goose Up\nA;\n', '-- goose Down\nB;'],
  ['', '-- migrate:up transaction:false\nA;'],
  ['A;\n', '-- migrate:up\nB;'],
  ['A;\n', '-- migrate:down\nB;'],
  ['', '-- migrate:up\n-- migrate:down\nB;'],
  ['-- migrate:up\nA;\n-- migrate:down\nB;\n', '-- migrate:up\nC;'],
  ['-- Up\nA;\n', '-- Down\n------\nB;'],
  ['A;\n', '-- Down Migration\r\nB;'],
  ['A;\n', '-- +micrate Down\nB;'],
  ['A;\n', '-- !Downs\nB;'],
  ['A;\n', '-- //@UNDO\nB;'],
  ['A;\n', '-- down.sql --\nB;'],
  ['A;\n', '---- create above / drop below ----\nB;'],
])('%j followed by %j is refused', (before, rest) => {
  expect(upSectionOf(before + rest).problem?.offset).toBe(before.length);
});

test('a long migration is scanned in slices', () => {
  const sql = `-- migrate:up\n${'A;'.repeat(50_000)}-- migrate:down`;
  expect([...findUpSection(sql, () => true)].length).toBeGreaterThan(10);
});
