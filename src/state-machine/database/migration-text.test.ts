/** Equivalence of migration files. */
import { createHash } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { runToCompletion, TimeSlicer } from '../time-slicing.ts';
import { hashOf, hashOfSame, statementsText } from './migration-text.ts';

const slicer = new TimeSlicer(null);

function isSame(applied: string, sql: string): boolean {
  const hash = runToCompletion(hashOf(slicer, runToCompletion(statementsText(slicer, applied))));
  return runToCompletion(hashOfSame(slicer, hash, sql)) !== null;
}

const TEXT = `CREATE TABLE t (a TEXT DEFAULT 'x\n\ny', b);
CREATE TRIGGER tr AFTER INSERT ON t BEGIN DELETE FROM t; SELECT 1; END;
INSERT INTO t VALUES ('it''s; -- here', x'00');
`;

describe('the same migration', () => {
  it.each([
    ['a blank line more', TEXT.replace(';\nCREATE', ';\n\n\nCREATE')],
    ['a blank line within a statement', TEXT.replace('(a', '(\n\n  a')],
    [
      'blank lines in a trigger',
      TEXT.replace('DELETE', '\n\n DELETE').replace('; END', ';\n\nEND'),
    ],
    ['other line ends', TEXT.replaceAll('\n', '\r\n')],
    ['carriage returns alone', TEXT.replaceAll('\n', '\r')],
    ['comments', `-- first\n${TEXT.replace('CREATE', '/* a\n\n table; */ CREATE')}-- last`],
    ['no last semicolon', TEXT.trimEnd().slice(0, -1)],
    ['semicolons more', `;${TEXT.replace(';\nINSERT', ' ; ;\nINSERT')};`],
    ['a byte-order mark', `\ufeff${TEXT}`],
  ])('%s', (_, sql) => {
    expect(isSame(TEXT, sql)).toBe(true);
    expect(isSame(sql, TEXT)).toBe(true);
  });
});

describe('another migration', () => {
  it.each([
    ['a blank line less in a string', TEXT.replace('x\n\ny', 'x\ny')],
    ['spaces in a string', TEXT.replace('x\n', 'x \n')],
    ['a comment in a string', TEXT.replace(' -- here', '')],
    ['a blob that becomes a column and its name', TEXT.replace("x'00'", "x '00'")],
    ['a statement less', TEXT.replace(' SELECT 1;', '')],
  ])('%s', (_, sql) => {
    expect(isSame(TEXT, sql)).toBe(false);
    expect(isSame(sql, TEXT)).toBe(false);
  });
});

it('hashes of whole files, as feature level 1 stored them, stay valid', () => {
  const hash = createHash('sha256').update(TEXT).digest('hex');
  const own = runToCompletion(hashOf(slicer, runToCompletion(statementsText(slicer, TEXT))));
  for (const sql of [TEXT, TEXT.trimEnd(), TEXT.replaceAll('\n', '\r\n'), `\ufeff\n${TEXT}`]) {
    expect(runToCompletion(hashOfSame(slicer, hash, sql))).toBe(own);
  }
  expect(runToCompletion(hashOfSame(slicer, hash, TEXT.replace('1', '2')))).toBeNull();
});

it('a long migration is normalized correctly across slices', () => {
  const rows = Array.from({ length: 5000 }, (_, i) => `(${i}, 'a  b')`);
  const text = runToCompletion(
    statementsText(slicer, `INSERT INTO t VALUES\n  ${rows.join(',\n  ')};\n`),
  );
  expect(text).toBe(`INSERT INTO t VALUES${rows.join(',').replaceAll(', ', ',')}`);
});
