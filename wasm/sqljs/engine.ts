/**
 * The sql.js engine: sql.js's build of SQLite on the default engine's host, with the same page
 * store, limits and determinism. It lacks FTS5 and R-Tree
 * (docs/decisions/0015-the-sqljs-engine.md).
 */
import type { Engine, EngineCapabilities } from '../engine.ts';
import { HostedEngine, SQLITE_CAPABILITIES } from '../sqlite/engine.ts';
import { SQLJS_HASH } from './names.ts';
import { SQLJS_PLACES } from './places.ts';
import { sqljsStarter } from './start.ts';
import { verifySqljs } from './verify.ts';

/** The compiled modules, provided by a runtime's loader. */
export interface SqljsEngineOptions {
  /** sql.js's `sql-wasm.wasm`, with the hash `SQLJS_HASH`. */
  readonly sqljs: WebAssembly.Module;
  /** `bridge.wasm` in this directory. */
  readonly bridge: WebAssembly.Module;
  /** `trampolines.wasm` of the default engine. */
  readonly trampolines: WebAssembly.Module;
}

const CAPABILITIES: EngineCapabilities = {
  ...SQLITE_CAPABILITIES,
  fts5: false,
  rtree: false,
};

/** Throws if `options.sqljs` is not the build that this release supports. */
export function createSqljsEngine(options: SqljsEngineOptions): Engine {
  const { sqljs, bridge, trampolines } = options;
  const modules = { sqlite: sqljs, trampolines, start: sqljsStarter(bridge) };
  verifySqljs(modules);
  const parts = {
    name: 'sqljs',
    hash: SQLJS_HASH,
    modules: { sqljs, bridge, trampolines },
  } as const;
  return new HostedEngine(parts, modules, CAPABILITIES, SQLJS_PLACES.probed);
}
