/** Checks that imports follow the layering. A file's top-level folder is its layer. */
import { readFileSync } from 'node:fs';
import { posix } from 'node:path';
import { expect, test } from 'vitest';
import { importsOf, listFiles, readSource } from '../../support/source.ts';

/** A layer imports only from earlier rows. This includes types. */
const ROWS = [
  ['util'],
  ['sql'],
  ['wire'],
  ['sharing', 'wasm', 'raft', 'platform'],
  ['flow', 'storage'],
  ['config'],
  ['transport', 'state-machine'],
  ['node'],
  ['dump'],
  ['client'],
  ['tracing', 'import', 'observer'],
  ['offline', 'backup', 'api'],
  ['runtime', 'bindings'],
  ['drivers'],
  ['adapters', 'proxy', 'simulator'],
  ['cli', 'exports'],
];
/** The exception: the layers that accept the `tracing` option import its type. */
const TRACING_TYPES = 'src/tracing/contract.ts';

const files = listFiles(['src', 'wasm']).filter((path) => !path.endsWith('.test.ts'));
const layerOf = (path: string) => path.replace(/^src\//, '').split('/')[0]!;
const rowOf = (path: string) => ROWS.findIndex((row) => row.includes(layerOf(path)));

function importedBy(path: string) {
  return importsOf(readSource(path))
    .filter(({ specifier }) => specifier.startsWith('.'))
    .map((found) => ({ ...found, file: posix.join(posix.dirname(path), found.specifier) }));
}

/** The layers of all code that a folder loads. */
function loadedBy(folder: string): string[] {
  const seen = new Set(files.filter((path) => path.startsWith(`src/${folder}/`)));
  for (const path of seen)
    for (const { file, typeOnly } of importedBy(path)) if (!typeOnly) seen.add(file);
  return [...new Set([...seen].map(layerOf))].sort();
}

test('every file belongs to a layer', () => {
  expect(files.filter((path) => rowOf(path) < 0)).toEqual([]);
});

test('imports point one way', () => {
  const wrong = files.flatMap((path) =>
    importedBy(path)
      .filter(({ file }) => layerOf(file) !== layerOf(path) && rowOf(file) >= rowOf(path))
      .filter(({ file, typeOnly }) => !(typeOnly && file === TRACING_TYPES))
      .map(({ line, file }) => `${path}:${line} imports ${file}`),
  );
  expect(wrong).toEqual([]);
});

test('the architecture page lists the layers in this order', () => {
  const page = readFileSync(new URL('../../../docs/architecture.md', import.meta.url), 'utf8');
  const table = page.slice(page.indexOf('## Source layout')).split('\n\n')[2]!;
  const listed = [...table.matchAll(/^\| \[`([\w/-]+)`/gm)].map((match) => layerOf(match[1]!));
  expect(listed).toEqual(ROWS.flat());
});

test('the remote client, the adapters and the bindings load no node', () => {
  expect(loadedBy('client/remote')).toEqual(['client', 'flow', 'sharing', 'sql', 'util', 'wire']);
  expect([...loadedBy('adapters'), ...loadedBy('bindings')]).not.toContain('node');
});

test('the adapters import nothing from the API', () => {
  const imports = files.filter((path) => layerOf(path) === 'adapters').flatMap(importedBy);
  expect(imports.filter(({ file }) => layerOf(file) === 'api')).toEqual([]);
  expect(loadedBy('adapters')).not.toContain('api');
});

test('relative imports end in .ts or name an asset', () => {
  const wrong = listFiles(['src', 'wasm', 'test', 'bench', 'examples']).flatMap((path) =>
    importedBy(path)
      .filter(({ file }) => !/\.(ts|tsx|wasm|json|mjs|js)$/.test(file))
      .map(({ line, file }) => `${path}:${line} imports ${file}`),
  );
  expect(wrong).toEqual([]);
});
