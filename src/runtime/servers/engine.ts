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
 * Returns an engine object as is, or loads an engine by name. sql.js is imported by a computed URL
 * that bundlers do not follow, so that bundles do not contain two engines. A bundle must pass it as
 * an object.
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

/** A single-file bundle has SQLite embedded. */
async function embeddedSqlite(): Promise<SqliteFiles> {
  const { embeddedFile } = await import('./embedded-files.ts');
  const sqlite = embeddedFile('sqlite3.wasm');
  const trampolines = embeddedFile('trampolines.wasm');
  if (sqlite !== null && trampolines !== null) return { sqlite, trampolines };
  throw new QuorliteError('NOT_READY', `a file of the package is missing: ${trampolinesPath()}`, {
    hint: 'reinstall the package',
  });
}
