import { expect, test } from 'vitest';
import { lookalikeAt, lookalikeIn } from './lookalikes.ts';

test.each([
  ['größe "x" – y', 'replace U+2013 (–) with -'],
  ['a\u00a0b', 'replace U+00A0 with a plain space'],
  ['a\u200bb', 'remove the invisible character U+200B'],
  ['“a”', 'replace U+201C (“) with "'],
  ['ｓｑｌ', 'replace U+FF53 (ｓ) with s'],
  ['München 東京', undefined],
])('%s', (text, expected) => expect(lookalikeIn(text)).toBe(expected));

test('only the word that an error points at counts', () => {
  const sql = "SELECT '–', ‘a’, b";
  expect(lookalikeAt(sql, 12)).toBe("replace U+2018 (‘) with '");
  expect(lookalikeAt(sql, 17)).toBeUndefined();
  expect(lookalikeAt(sql, undefined)).toBeUndefined();
});
