/** Conventions for source files, tests and dependencies. */
import { readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { describe, expect, test } from 'vitest';
import { listTestFiles, queueOf, tierOf } from '../../../scripts/tests/files.mjs';
import { WITH_INAPPLICABLE_TESTS } from '../../../scripts/tests/skips.mjs';
import {
  importsOf,
  lineAt,
  listFiles,
  ROOT,
  readSource,
  type Source,
} from '../../support/source.ts';

const product = listFiles(['src', 'wasm', 'ui'], (path) => /\.tsx?$/.test(path)).filter(
  (path) => !path.endsWith('.test.ts'),
);
const tests = listFiles(['src', 'wasm', 'test']).filter((path) => /\.test\.ts$/.test(path));

describe('names and exports', () => {
  test('files are in kebab-case', () => {
    expect(product.filter((path) => !/^[a-z0-9\-./]+$/.test(path))).toEqual([]);
  });

  test('no default exports', () => {
    const wrong = product.flatMap((path) => find(readSource(path), /\bexport\s+default\b/g));
    expect(wrong).toEqual([]);
  });
});

describe('tests', () => {
  test('no test uses only, todo or retry', () => {
    const pattern = /\b(?:test|it|describe)\s*\.\s*(?:only|todo)\b|\bretry\s*:/g;
    expect(tests.flatMap((path) => find(readSource(path), pattern))).toEqual([]);
  });

  test('every test file belongs to exactly one tier', () => {
    const found = listTestFiles();
    const named = listFiles(['.'], (path) =>
      /^(?!\.|examples\/).*\.(test|spec)\.[cm]?[jt]sx?$/.test(path),
    );
    expect(found).toEqual(named);
    expect(found.filter((path) => tierOf(path) === undefined)).toEqual([]);
    expect(tierOf('test/other/a.test.ts')).toBeUndefined();
    expect(tierOf('test/compat/a.background.test.ts')).toBeUndefined();
  });

  test('the background tests use no real time', () => {
    const paths = tests.filter((path) => queueOf(path) === 'background');
    const realTime =
      /\b(?:setTimeout|freePorts|startNode|ProcessCluster|drive|keepDriving|runningCluster|expect\.poll)\b|\btimeout: (?!900_000)/g;
    expect(paths.flatMap((path) => find(readSource(path), realTime))).toEqual([]);
  });

  test('files that may skip tests in a campaign do not look for optional tools', () => {
    const probe =
      /\b(NO_(GO|PYTHON|SQLITE|CHROMIUM|ADDON)|MISSING_\w+|HAS_\w+|canMount|works)\b|If\(.*missing/g;
    expect(WITH_INAPPLICABLE_TESTS.flatMap((path) => find(readSource(path), probe))).toEqual([]);
  });

  test('helpers that several directories use are in test/support', () => {
    const subjectOf = (path: string): string =>
      /^test\/((core|integration|compat|campaigns)\/)?[^/]+/.exec(path)?.[0] ?? '';
    const wrong = listFiles(['src', 'wasm', 'test']).flatMap((path) =>
      importsOf(readSource(path))
        .filter(({ specifier }) => specifier.startsWith('.'))
        .map(({ specifier }) => posix.join(posix.dirname(path), specifier))
        .filter((file) => !['', 'test/support', subjectOf(path)].includes(subjectOf(file)))
        .map((file) => `${path} imports ${file}`),
    );
    expect(wrong).toEqual([]);
  });

  test('source comments have no TODO markers', () => {
    const wrong = product.flatMap((path) => {
      const source = readSource(path);
      return [...source.comments.matchAll(/\b(?:TODO|FIXME|XXX|HACK)\b/g)].map(
        (match) => `${path}:${lineAt(source.text, match.index)} ${match[0]}`,
      );
    });
    expect(wrong).toEqual([]);
  });
});

test("no file mentions a private machine's paths", () => {
  const folders = [
    'src',
    'wasm',
    'worker',
    'ui',
    'test',
    'bench',
    'docs',
    'examples',
    'scripts',
    '.github',
  ];
  const texts = listFiles(folders, (path) =>
    /\.(ts|tsx|mjs|js|json|md|html|css|ya?ml)$/.test(path),
  );
  for (const name of listFiles(['.'], (path) => /^[^/]+\.(md|json|ts)$/.test(path)))
    texts.push(name);
  const wrong = texts.flatMap((path) => {
    const text = readFileSync(join(ROOT, path), 'utf8');
    return [...text.matchAll(/(?<![\w.:/])\/(?:work|home|root|Users)\/\w|\.\.\/shared\b/g)].map(
      (match) => `${path}:${lineAt(text, match.index)}`,
    );
  });
  expect(wrong).toEqual([]);
});

test('packages come from the public registry', () => {
  const lock = readFileSync(join(ROOT, 'package-lock.json'), 'utf8');
  const hosts = new Set([...lock.matchAll(/"resolved": "(https?:\/\/[^/"]+)/g)].map((m) => m[1]));
  expect([...hosts].filter((host) => host !== 'https://registry.npmjs.org')).toEqual([]);
});

test('every dependency has a record in docs/decisions', () => {
  const info = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as {
    readonly [kind: string]: { readonly [name: string]: string } | undefined;
  };
  const kinds = ['dependencies', 'devDependencies', 'peerDependencies', 'optionalDependencies'];
  const names = kinds.flatMap((kind) => Object.keys(info[kind] ?? {}));
  const records = listFiles(['docs/decisions'], (path) => path.endsWith('.md'))
    .map((path) => readFileSync(join(ROOT, path), 'utf8'))
    .join('\n');
  expect(names.filter((name) => !records.includes(`\`${name}\``))).toEqual([]);
});

test('every dependency is used', () => {
  const info = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as {
    readonly dependencies: { readonly [name: string]: string };
  };
  const texts = product.map((path) => readSource(path).text);
  const unused = Object.keys(info.dependencies).filter(
    (name) => !texts.some((text) => text.includes(`'${name}'`) || text.includes(`'${name}/`)),
  );
  // A peer of `@peculiar/asn1-x509`, which Yarn does not install by itself.
  expect(unused).toEqual(['asn1js']);
});

test('pins are exact', () => {
  const info = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as {
    readonly dependencies: { readonly [name: string]: string };
    readonly devDependencies: { readonly [name: string]: string };
  };
  const pins = Object.entries({ ...info.dependencies, ...info.devDependencies });
  const exact = /^(npm:(@[\w.-]+\/)?[\w-]+@)?\d+\.\d+\.\d+(-[\w.]+)?$/;
  expect(pins.filter(([, version]) => !exact.test(version))).toEqual([]);
});

function find(source: Source, pattern: RegExp): string[] {
  return [...source.code.matchAll(pattern)].map(
    (match) => `${source.path}:${lineAt(source.text, match.index)} ${match[0]}`,
  );
}
