/** Checks that code asks for a capability by its name in `wire/since.ts`, not by the number of its feature level. */
import { expect, test } from 'vitest';
import { FEATURE_LEVELS } from '../../../src/wire/feature-level.ts';
import * as Since from '../../../src/wire/since.ts';
import { lineAt, listFiles, readSource } from '../../support/source.ts';

const LEVEL = String.raw`(?:[lL]evel(?:\(\))?|\blevels(?:Of\(\w+\))?\[\d\])!?(?: \?\? \d\))?`;
const COMPARED = String.raw`\s+(?:[<>]=?|[=!]==)\s+`;
const NUMBERED = new RegExp(
  [
    String.raw`${LEVEL}${COMPARED}\d`,
    String.raw`\b\d${COMPARED}[\w.#?(]*${LEVEL}(?!\w)`,
    String.raw`\bconst (?:\w+_)?(?:LEVEL|SINCE) = \d`,
    String.raw`\breleaseOf\(\d`,
  ].join('|'),
  'g',
);

const sources = listFiles(['src', 'wasm', 'ui', 'worker'], (path) =>
  /(?<!\.test)\.tsx?$/.test(path),
).map(readSource);

test('no code compares a feature level with a number', () => {
  const found = sources.flatMap(({ path, code }) =>
    [...code.matchAll(NUMBERED)].map((match) => `${path}:${lineAt(code, match.index)}`),
  );
  expect(found, 'name the capability in src/wire/since.ts').toEqual([]);
});

test('every capability is used, and has a level that this release supports', () => {
  const used = new Set(sources.flatMap(({ code }) => code.match(/(?<=\bSince\.)\w+/g) ?? []));
  expect(Object.keys(Since).filter((name) => !used.has(name))).toEqual([]);
  expect(Math.max(...Object.values(Since))).toBeLessThanOrEqual(FEATURE_LEVELS[1]);
});

test.each([
  'context.level > 2',
  'options.level() === 1',
  '(features?.level ?? 1) >= 3',
  'levelsOf(hello)[1] < 3',
  '3 <= this.featureLevel',
  'const FIRST_LEVEL = 3',
  'releaseOf(2)',
])('%s is flagged', (code) => expect(code.match(NUMBERED)).toHaveLength(1));
