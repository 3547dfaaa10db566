/** Checks that code asks for a capability by its name in `wire/since.ts`, and that serving code asks for no old one. */
import { expect, test } from 'vitest';
import { FEATURE_LEVELS, LEVEL_FLOOR } from '../../../src/wire/feature-level.ts';
import * as Since from '../../../src/wire/since.ts';
import { lineAt, listFiles, readSource } from '../../support/source.ts';

const LEVEL = String.raw`(?:[lL]evel(?:\(\))?|\blevels\[\d\])!?(?: \?\? \d\))?`;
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

/** The code that applies or decodes log entries, and offline devices, which cannot raise their level. */
const SEES_OLD_LEVELS = [
  /^wasm\/sqlite\//,
  /^src\/(state-machine|wire)\//,
  /^src\/features\/[^/]+\/apply\//,
  /^src\/node\/volatile\/(machine|senders)\.ts$/,
  /^src\/features\/devices\/offline\//,
];

test('only the apply side and offline devices ask for a capability that the floor has', () => {
  const levels: { readonly [name: string]: number } = { ...Since };
  const found = sources
    .filter(({ path }) => !SEES_OLD_LEVELS.some((pattern) => pattern.test(path)))
    .flatMap(({ path, code }) =>
      [...code.matchAll(/\bSince\.(\w+)/g)]
        .filter(([, name]) => levels[name!]! <= LEVEL_FLOOR)
        .map((match) => `${path}:${lineAt(code, match.index)} ${match[0]}`),
    );
  expect(found, 'nodes serve only from LEVEL_FLOOR, so remove the branch').toEqual([]);
});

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
  'hello.levels[1] < 3',
  '3 <= this.featureLevel',
  'const FIRST_LEVEL = 3',
  'releaseOf(2)',
])('%s is flagged', (code) => expect(code.match(NUMBERED)).toHaveLength(1));
