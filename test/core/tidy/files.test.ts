/** Conventions for source files, tests and dependencies. */
import { readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { describe, expect, test } from 'vitest';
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

  test('each test under test/ is in the directory of a tier', () => {
    const inTier = /^(src|wasm|test\/(core|integration|runtimes|compat|platforms|campaigns))\//;
    expect(tests.filter((path) => !inTier.test(path))).toEqual([]);
  });

  test('the background tests are in the integration tier, and use no real time', () => {
    const paths: string[] = JSON.parse(readFileSync(join(ROOT, 'test/background.json'), 'utf8'));
    expect(paths.filter((path) => !/^test\/integration\/|\.slow\./.test(path))).toEqual([]);
    const realTime =
      /\b(?:setTimeout|freePorts|startNode|ProcessCluster|drive|keepDriving|runningCluster|expect\.poll)\b|\btimeout: (?!900_000)/g;
    expect(paths.flatMap((path) => find(readSource(path), realTime))).toEqual([]);
  });

  test('the supplementary files exist, and neither the core tier nor the support table needs them', () => {
    const paths: string[] = JSON.parse(readFileSync(join(ROOT, 'test/supplementary.json'), 'utf8'));
    const inLaterTier = /^test\/(integration|runtimes|compat)\/|\.slow\./;
    expect(paths.filter((path) => !tests.includes(path) || !inLaterTier.test(path))).toEqual([]);
    expect(paths.flatMap((path) => find(readSource(path), /\bproves\(/g))).toEqual([]);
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
