/** Loads the previous engine on Node.js, Deno and Bun (decision 0050). */
import { existsSync, readFileSync } from 'node:fs';
import { assert } from '../../src/util/assert.ts';
import type { Engine } from '../engine.ts';
import { createSqliteEngine } from '../sqlite/engine.ts';
import { PREVIOUS_PLACES } from '../sqlite/previous-places.ts';
import { loadSqliteEngine, readSqliteModules, type SqliteFiles, trampolinesPath } from './node.ts';
import { packageFile } from './package-file.ts';

const engines = new WeakMap<() => SqliteFiles, Engine>();

/** Returns an engine that reads and compiles its files when it first runs SQL. */
export function loadPreviousEngine(read: () => SqliteFiles = readFiles): Engine {
  const { hash, probed } = PREVIOUS_PLACES;
  const current = loadSqliteEngine();
  function compiled(): Engine {
    const engine = engines.get(read) ?? createSqliteEngine(readSqliteModules(read()));
    assert(engine.id.hash === hash, 'sqlite3-cold.wasm is damaged: reinstall the package');
    engines.set(read, engine);
    return engine;
  }
  return {
    id: {
      name: 'sqlite',
      version: probed.version,
      hash,
      get options() {
        return compiled().id.options;
      },
    },
    capabilities: current.capabilities,
    parts: {
      name: 'sqlite',
      hash,
      get modules() {
        return compiled().parts!.modules;
      },
    },
    get pageHash() {
      return current.pageHash;
    },
    openWriter: (...args) => compiled().openWriter(...args),
    openReaders: (...args) => compiled().openReaders(...args),
  };
}

function readFiles(): SqliteFiles {
  return { sqlite: readFileSync(previousPath()), trampolines: readFileSync(trampolinesPath()) };
}

/** The sources use the file from its npm package. */
export function previousPath(): URL | string {
  const built = new URL('../sqlite/sqlite3-cold.wasm', import.meta.url);
  return existsSync(built) ? built : packageFile('sqlite-wasm-3.54/sqlite3.wasm');
}
