/** Checks that imports point one way: from the tools to the features to the core, and down the core's layers. */
import { readFileSync } from 'node:fs';
import { posix } from 'node:path';
import { expect, test } from 'vitest';
import { importsOf, listFiles, readSource } from '../../support/source.ts';

const CORE = [
  ['util'],
  ['sql'],
  ['wire'],
  ['wasm', 'raft', 'platform'],
  ['flow', 'storage'],
  ['config'],
  ['transport', 'state-machine'],
  ['node'],
  ['client'],
  ['tracing', 'observer'],
  ['backup', 'api'],
  ['runtime'],
];
/** A folder imports only from earlier rows. This includes types. */
const ROWS = [
  ...CORE,
  ['features/import-export'],
  ['features/devices'],
  ['features/compat'],
  ['features/drop-in'],
  ['features/apply.ts'],
  ['tools/proxy', 'tools/simulator'],
  ['tools/cli', 'exports'],
];
/** The layers that accept the `tracing` option import its type. */
const TRACING_TYPES = 'src/tracing/contract.ts';

/** The only files of the core that import a feature, and what each of them registers. */
const REGISTRATIONS: { readonly [path: string]: string } = {
  'src/node/open-machine.ts': 'apply code, in a state machine',

  'src/client/contract.ts': 'the types of the calls of shared data',
  'src/client/client.ts': 'the call that shares data, and its check after a migration',
  'src/client/embedded-driver.ts': 'exports from the own node',
  'src/backup/restore/node-restores.ts': 'the restore of single tables, which is an import',

  'src/api/app.ts': 'HTTP routes',
  'src/api/routes/migrate.ts': 'the check of the sharing definition after a migration',
  'src/api/stream/requests.ts': 'streams of the client protocol',

  'src/runtime/connect.ts': 'the importer of a client without files',
  'src/runtime/servers/api-servers.ts': 'the protocols of libSQL and rqlite',
  'src/runtime/servers/apply-thread.ts': 'apply code, in a thread',
  'src/runtime/servers/connect.ts': 'the features of a client on a server',
  'src/runtime/servers/open-observer.ts': 'a device on a server',
  'src/runtime/servers/run-node.ts': 'the features of a node on a server',
  'src/runtime/servers/running-node.ts': 'the type of an offline node',
  'src/runtime/browser/optional-code.ts': "code that a web page's worker loads on demand",
  'src/runtime/browser/start-node.ts': 'the clients of an offline web page',
  'src/runtime/browser/tabs/tab.ts': "a web page's importer",
  'src/runtime/workerd/migrations.ts': 'the sharing definition of a Durable Object',
  'src/runtime/workerd/object-node.ts': 'pulls from a Durable Object',
  'src/runtime/workerd/object-server.ts': 'the endpoint that signals devices',
  'src/runtime/workerd/quorlite-node.ts': 'the events of hibernating sockets',
};

interface Import {
  readonly path: string;
  readonly line: number;
  /** The imported file. */
  readonly file: string;
  readonly typeOnly: boolean;
}

const files = listFiles(['src', 'wasm']).filter((path) => !path.endsWith('.test.ts'));
const imports = files.flatMap(importedBy);

function folderOf(path: string): string {
  return /^(?:src\/)?((?:features\/|tools\/)?[^/]+)/.exec(path)![1]!;
}

function rowOf(path: string): number {
  return ROWS.findIndex((row) => row.includes(folderOf(path)));
}

function isFeature(path: string): boolean {
  return path.startsWith('src/features/');
}

function isRegistration({ path, file }: Import): boolean {
  return path in REGISTRATIONS && isFeature(file);
}

/** Whether code in the folder of `path` may not use this import. */
function pointsUp(path: string, { file, typeOnly }: Import): boolean {
  if (typeOnly && file === TRACING_TYPES) return false;
  return folderOf(file) !== folderOf(path) && rowOf(file) >= rowOf(path);
}

function describeImport({ path, line, file }: Import): string {
  return `${path}:${line} imports ${file}`;
}

function importedBy(path: string): Import[] {
  return importsOf(readSource(path))
    .filter(({ specifier }) => specifier.startsWith('.'))
    .map((found) => ({ ...found, path, file: posix.join(posix.dirname(path), found.specifier) }));
}

/** The files that `entries` reach through the imports that `follows` accepts, including the entries. */
function reachedBy(entries: readonly string[], follows: (found: Import) => boolean): string[] {
  const seen = new Set(entries);
  for (const path of seen) {
    for (const found of importedBy(path)) if (follows(found)) seen.add(found.file);
  }
  return [...seen];
}

/** The folders of all code that a directory loads. */
function loadedBy(directory: string): string[] {
  const entries = files.filter((path) => path.startsWith(`src/${directory}/`));
  expect(entries).not.toEqual([]);
  const loaded = reachedBy(entries, ({ typeOnly }) => !typeOnly);
  return [...new Set(loaded.map(folderOf))].sort();
}

test('every file belongs to a layer, a feature or a tool', () => {
  expect(files.filter((path) => rowOf(path) < 0)).toEqual([]);
});

test('imports point one way, except where the core registers a feature', () => {
  const wrong = imports.filter((found) => pointsUp(found.path, found) && !isRegistration(found));
  expect(wrong.map(describeImport)).toEqual([]);
});

test('every listed file registers a feature', () => {
  const registering = new Set(imports.filter(isRegistration).map(({ path }) => path));
  expect([...registering].sort()).toEqual(Object.keys(REGISTRATIONS).sort());
});

test("a feature's code uses no layer above the one that registers it", () => {
  const wrong = imports.filter(isRegistration).flatMap(({ path, file }) =>
    reachedBy([file], (found) => isFeature(found.file))
      .flatMap(importedBy)
      .filter((found) => !isFeature(found.file) && pointsUp(path, found))
      .map((found) => `${describeImport(found)}, and is registered in ${path}`),
  );
  expect(wrong).toEqual([]);
});

test('the architecture page lists the folders in this order', () => {
  const page = readFileSync(new URL('../../../docs/architecture.md', import.meta.url), 'utf8');
  const section = page.slice(page.indexOf('\n## Source layout')).split('\n### ')[0]!;
  const listed = [...section.matchAll(/^\| \[`([\w/.-]+)`/gm)].map((match) => folderOf(match[1]!));
  expect(listed).toEqual(ROWS.flat());
});

test('the remote client, the adapters and the bindings load no node', () => {
  expect(loadedBy('client/remote')).toEqual([
    'client',
    'features/devices',
    'flow',
    'sql',
    'util',
    'wire',
  ]);
  for (const directory of ['compat/adapters', 'compat/bindings', 'drop-in/sqlite3'])
    expect(loadedBy(`features/${directory}`), directory).not.toContain('node');
});

test('the adapters import nothing from the API', () => {
  const fromAdapters = imports.filter(({ path }) => /\/(adapters|drop-in\/sqlite3)\//.test(path));
  expect(fromAdapters.filter(({ file }) => folderOf(file) === 'api')).toEqual([]);
  expect(loadedBy('features/compat/adapters')).not.toContain('api');
});

test('relative imports end in .ts or name an asset', () => {
  const wrong = listFiles(['src', 'wasm', 'test', 'bench', 'examples'])
    .flatMap(importedBy)
    .filter(({ file }) => !/\.(ts|tsx|wasm|json|mjs|js)$/.test(file));
  expect(wrong.map(describeImport)).toEqual([]);
});
