/** No test runs the benchmarks, so this checks their index and their paths. */
import { existsSync, readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { expect, test } from 'vitest';
import { importsOf, listFiles, ROOT, readSource } from '../../support/source.ts';

const scripts = listFiles(['bench'], (path) => /\.m?js$/.test(path));

/** The files that a script imports, or names relative to its own URL. */
function pathsIn(script: string): string[] {
  const source = readSource(script);
  const imported = importsOf(source).map(({ specifier }) => specifier);
  const urls = source.text.matchAll(/new URL\(\s*'([^']+)',\s*import\.meta\.url/g);
  return [
    ...imported.filter((path) => path.startsWith('.')),
    ...[...urls].map(([, path]) => path!),
  ].map((path) => posix.join(posix.dirname(script), path));
}

test('the index links every top-level script', () => {
  const index = readFileSync(join(ROOT, 'bench/README.md'), 'utf8');
  const names = scripts
    .filter((path) => posix.dirname(path) === 'bench')
    .map((path) => posix.basename(path));
  expect(names).toContain('compare.mjs');
  expect(names.filter((name) => !index.includes(`](${name})`))).toEqual([]);
});

test('every relative path exists', () => {
  const paths = scripts.flatMap((script) => pathsIn(script).map((path) => ({ script, path })));
  expect(paths.length).toBeGreaterThan(scripts.length);
  // `npm test` builds first, but this file can also run alone.
  const isBuilt = existsSync(join(ROOT, 'dist'));
  const expected = paths
    .filter(({ path }) => isBuilt || !path.startsWith('dist/'))
    // A benchmark installs its own packages when it first runs.
    .filter(({ path }) => !path.includes('/node_modules/'));
  expect(expected.filter(({ path }) => !existsSync(join(ROOT, path)))).toEqual([]);
});
