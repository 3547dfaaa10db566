/** Loads the SQL engine that a configuration names: `sqlite`, `sqljs` or an object. */
import { existsSync } from 'node:fs';
import type { Engine } from '../../../wasm/engine.ts';
import { withFastReadsWhenWarm } from '../../../wasm/fast/engine.ts';
import {
  loadAnySqliteEngine,
  loadFastModule,
  type SqliteFiles,
  trampolinesPath,
} from '../../../wasm/load/node.ts';
import { QuorliteError } from '../../wire/error.ts';

/**
 * Gives the engine itself, or loads the one with that name. The second engine is loaded by an address that bundlers do
 * not follow, so that nobody ships two; in a bundle it is given as an object.
 *
 * @example
 * const engine = await loadEngine('sqljs'); // engine.id.name === 'sqljs'
 */
export async function loadEngine(engine: 'sqlite' | 'sqljs' | Engine): Promise<Engine> {
  if (typeof engine === 'object') return engine;
  if (engine === 'sqlite') {
    const files = existsSync(trampolinesPath()) ? undefined : await embeddedSqlite();
    return withFastReadsWhenWarm(await loadAnySqliteEngine(files), loadFastModule);
  }
  const extension = import.meta.url.endsWith('.ts') ? 'ts' : 'js';
  const address = new URL(`../../../wasm/load/sqljs-node.${extension}`, import.meta.url).href;
  try {
    const { loadSqljsEngine } = (await import(/* @vite-ignore */ address)) as {
      loadSqljsEngine(): Engine;
    };
    return loadSqljsEngine();
  } catch (error) {
    throw new QuorliteError('NOT_SUPPORTED', `the engine "${engine}" cannot be loaded by name`, {
      cause: error,
      hint: "in a bundle, pass the engine object: import { sqljs } from 'quorlite/sqljs'",
    });
  }
}

/** In a program of one file SQLite lies inside it. */
async function embeddedSqlite(): Promise<SqliteFiles> {
  const { embeddedFile } = await import('./embedded.ts');
  const sqlite = embeddedFile('sqlite3.wasm');
  const trampolines = embeddedFile('trampolines.wasm');
  if (sqlite !== null && trampolines !== null) return { sqlite, trampolines };
  throw new QuorliteError('NOT_READY', `a file of the package is missing: ${trampolinesPath()}`, {
    hint: 'reinstall the package',
  });
}
