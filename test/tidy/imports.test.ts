/** Checks that imports follow the layering. */
import { posix } from 'node:path';
import { describe, expect, test } from 'vitest';
import { importsOf, listFiles, readSource } from './source.ts';

/** Layers by path prefix. The longest prefix wins. */
const LAYERS: { readonly [beginning: string]: string } = {
  'src/wire/': 'wire',
  'src/flow/': 'flow',
  'src/raft/': 'raft',
  'src/platform/': 'platform',
  'src/storage/': 'storage',
  'src/transport/': 'transport',
  'src/state-machine/': 'state-machine',
  'src/modules/cache/store/': 'state-machine',
  'src/node/': 'node',
  'src/observer/': 'observer',
  'src/client/': 'client',
  'src/client/embedded': 'embedded',
  'src/client/remote/': 'remote',
  'src/client/rqlite/': 'rqlite',
  'src/adapters/': 'adapters',
  'src/bindings/': 'bindings',
  'src/offline/': 'offline',
  'src/import/': 'import',
  'src/import/option-specs.ts': 'import-options',
  // It says where the code of imports is loaded from.
  'src/client/remote/connect.ts': 'client-entry',
  'src/backup/': 'backup',
  'src/api/': 'api',
  'src/export/': 'export',
  'src/proxy/': 'proxy',
  'src/cli/': 'cli',
  'src/config/': 'config',
  'src/telemetry/': 'telemetry',
  'src/runtime/': 'runtime',
  'src/runtime/virtual/': 'virtual',
  'src/simulator/': 'simulator',
  'src/exports/': 'entry',
  'src/exports/client': 'client-entry',
  'src/exports/client-node.ts': 'entry',
  'src/exports/shared-client.ts': 'client-entry',
  'wasm/': 'engines',
  // It only parses SQL, and exports use it too.
  'wasm/vector/index-sql.ts': 'wire',
  'wasm/engine.ts': 'engine',
  'wasm/limits.ts': 'engine',
  'wasm/page-store.ts': 'engine',
  'wasm/page-store/': 'page-stores',
  // Parts of both engines that are loaded with the change feed and with imports.
  'wasm/sqlite/row-hook.ts': 'row-hook',
  'wasm/sqlite/record.ts': 'row-hook',
  'wasm/sqlite/inspector.ts': 'row-hook',
  'wasm/sqlite/access.ts': 'row-hook',
  'wasm/sqlite/trusted.ts': 'row-hook',
  // The protocol between the owner of the pages and a thread that reads them.
  'wasm/reader-thread/protocol.ts': 'engine',
  'wasm/reader-thread/write-batch.ts': 'engine',
};

/** Each file of a module (`src/modules`) belongs to the layer that it serves. */
const MODULE_FILE_LAYERS: { readonly [file: string]: string } = {
  operations: 'wire',
  'transaction-parts': 'wire',
  states: 'state-machine',
  state: 'state-machine',
  settings: 'state-machine',
  arguments: 'state-machine',
  rules: 'state-machine',
  encoded: 'state-machine',
  'plain-set': 'state-machine',
  lookups: 'state-machine',
  checkpoint: 'state-machine',
  staged: 'state-machine',
  records: 'state-machine',
  'feed-view': 'state-machine',
  reads: 'state-machine',
  groups: 'state-machine',
  client: 'client',
  contract: 'client',
  'get-or-set': 'client',
  'group-operations': 'wire',
  lease: 'client',
  'retry-wait': 'client',
  consume: 'client',
  listen: 'client',
  content: 'wire',
  structured: 'wire',
  routes: 'api',
  'event-stream': 'api',
  'route-write': 'api',
  'group-routes': 'api',
  commands: 'cli',
  'shell-arguments': 'cli',
  format: 'wire',
  segments: 'state-machine',
  'metric-help': 'wire',
  'metric-names': 'wire',
  staging: 'state-machine',
  fences: 'state-machine',
  'feed-writer': 'state-machine',
  decode: 'client',
  json: 'api',
  'table-filter': 'api',
  post: 'api',
  delivery: 'api',
  'list-query': 'api',
  'list-arguments': 'cli',
  'wait-in-queue': 'client',
  fencing: 'wire',
};

const BASE = [
  'wire',
  'flow',
  'raft',
  'platform',
  'storage',
  'transport',
  'engine',
  'state-machine',
];
const SHARED = [
  ...BASE,
  'page-stores',
  'config',
  'telemetry',
  'node',
  'client',
  'embedded',
  'remote',
  'rqlite',
  'observer',
  'offline',
  'import',
  'import-options',
  'backup',
  'api',
  'export',
];

/** The layers whose code each layer may import. */
const USES: { readonly [room: string]: readonly string[] } = {
  wire: [],
  flow: ['wire'],
  raft: ['wire'],
  platform: ['wire', 'raft'],
  engine: [],
  'page-stores': ['engine', 'wire'],
  engines: ['engine', 'page-stores', 'wire'],
  'row-hook': ['engine', 'engines', 'wire'],
  config: ['wire'],
  telemetry: ['wire'],
  storage: ['wire', 'raft', 'platform', 'engine', 'config'],
  transport: ['wire', 'flow', 'raft', 'platform', 'config', 'telemetry'],
  'state-machine': ['wire', 'engine', 'page-stores', 'row-hook', 'storage', 'config'],
  node: [...BASE, 'config', 'telemetry'],
  client: ['wire'],
  adapters: ['wire', 'client'],
  bindings: ['wire', 'client'],
  offline: [...BASE, 'page-stores', 'node', 'client', 'remote'],
  'import-options': [],
  import: ['import-options', 'wire', 'client', 'state-machine'],
  // The rest of the client layer also imports only `wire`.
  remote: ['wire', 'flow', 'client'],
  // It uses the state machine's statement splitter.
  rqlite: ['wire', 'client', 'remote', 'state-machine'],
  // It uses the API's option validation and JSON encoding of values.
  export: [...BASE, 'page-stores', 'node', 'api'],
  embedded: [...BASE, 'export', 'config', 'telemetry', 'node', 'client'],
  observer: [...BASE, 'config', 'telemetry', 'node', 'client', 'remote'],
  api: [...BASE, 'import-options', 'export', 'config', 'telemetry', 'node', 'client', 'embedded'],
  // Tables are restored as an export of the backup and an import into the cluster.
  backup: [...BASE, 'config', 'telemetry', 'node', 'export', 'embedded'],
  virtual: [...SHARED, 'engines'],
  simulator: [...SHARED, 'client-entry', 'virtual'],
  runtime: [...SHARED, 'client-entry', 'engines'],
  'client-entry': ['import', 'wire', 'client', 'remote'],
  proxy: [...SHARED, 'runtime'],
  cli: [...SHARED, 'engines', 'runtime', 'proxy', 'simulator'],
  entry: [...SHARED, 'engines', 'runtime', 'client-entry', 'adapters', 'bindings'],
};

/** The additional layers whose types each layer may import. */
const SEES: { readonly [room: string]: readonly string[] } = {
  config: ['engine', 'storage', 'telemetry'],
  telemetry: ['node', 'config', 'client', 'platform'],
  flow: ['platform'],
  storage: ['telemetry'],
  'state-machine': ['telemetry', 'platform'],
  client: ['node', 'import'],
  adapters: ['node', 'remote'],
  bindings: ['offline'],
  offline: ['config', 'telemetry', 'observer'],
  'import-options': ['import'],
  api: ['import'],
  backup: ['import'],
  remote: ['node', 'platform', 'telemetry'],
  'client-entry': ['node', 'import'],
};

/** Files of other layers that adapters may use. They pull in no node code. */
const LENT = new Set(
  [
    'api/hrana/sql/arguments',
    'api/hrana/sql/kind',
    'api/rebuild-detection',
    'export/text/literals',
    'runtime/buffers',
    'runtime/local-files',
    'state-machine/pragmas',
    'state-machine/rebuilds',
    'state-machine/sql-text',
    'state-machine/temp-statements',
  ].map((name) => `src/${name}.ts`),
);

function layerOf(path: string): string {
  const name = /^src\/modules\/(?:[\w-]+\/)?([\w-]+)\.ts$/.exec(path)?.[1];
  if (name !== undefined) return MODULE_FILE_LAYERS[name] ?? path;
  const beginnings = Object.keys(LAYERS).filter((beginning) => path.startsWith(beginning));
  const longest = beginnings.sort((a, b) => b.length - a.length)[0];
  return longest === undefined ? path : LAYERS[longest]!;
}

describe('imports point one way', () => {
  const files = listFiles(['src', 'wasm']).filter((path) => !path.endsWith('.test.ts'));

  test('every file belongs to a layer', () => {
    expect(files.filter((path) => USES[layerOf(path)] === undefined)).toEqual([]);
  });

  test('no file imports a forbidden layer', () => {
    const wrong: string[] = [];
    for (const path of files) {
      const room = layerOf(path);
      for (const { specifier, typeOnly, line } of importsOf(readSource(path))) {
        if (!specifier.startsWith('.')) continue;
        const file = posix.normalize(posix.join(posix.dirname(path), specifier));
        if (room === 'adapters' && LENT.has(file)) continue;
        const target = layerOf(file);
        const used = target === room || USES[room]?.includes(target);
        const seen = typeOnly && SEES[room]?.includes(target);
        if (!used && !seen) wrong.push(`${path}:${line} imports ${specifier}`);
      }
    }
    expect(wrong).toEqual([]);
  });

  test('paths are explicit: relative imports end in .ts or name an asset', () => {
    const wrong: string[] = [];
    for (const path of listFiles(['src', 'wasm', 'test', 'bench', 'examples'])) {
      for (const { specifier, line } of importsOf(readSource(path))) {
        if (specifier.startsWith('.') && !/.(ts|tsx|wasm|json|mjs|js)$/.test(specifier)) {
          wrong.push(`${path}:${line} imports ${specifier}`);
        }
      }
    }
    expect(wrong).toEqual([]);
  });

  test('the remote client reaches nothing but wire, flow and the shared parts of the client', () => {
    const seen = new Set<string>();
    const queue = files.filter((path) => layerOf(path) === 'remote');
    for (let path = queue.pop(); path !== undefined; path = queue.pop()) {
      if (seen.has(path)) continue;
      seen.add(path);
      for (const { specifier, typeOnly } of importsOf(readSource(path))) {
        if (typeOnly || !specifier.startsWith('.')) continue;
        queue.push(posix.normalize(posix.join(posix.dirname(path), specifier)));
      }
    }
    const rooms = new Set([...seen].map(layerOf));
    expect(
      [...rooms].filter((room) => !['remote', 'wire', 'flow', 'client'].includes(room)),
    ).toEqual([]);
  });
});
