/** Loads the SQL engine that a configuration names: `sqlite`, `sqljs`, a file or an object. */
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import type { Engine } from '../../../wasm/engine.ts';
import { withFastReadsWhenWarm } from '../../../wasm/fast/engine.ts';
import {
  loadAnySqliteEngine,
  loadFastModule,
  type SqliteFiles,
  trampolinesPath,
} from '../../../wasm/load/node.ts';
import { loadOtherBuild } from '../../../wasm/load/other-build.ts';
import { loadPreviousEngine } from '../../../wasm/load/previous-node.ts';
import { instrument } from '../../../wasm/meter/instrument.ts';
import type { EngineSource } from '../../config/node-config.ts';
import type { AvailableEngines } from '../../state-machine/contract.ts';
import { QuorliteError } from '../../util/error.ts';
import { type EngineConfig, includesPrevious, withPrevious } from '../previous-engine.ts';

/**
 * Returns an engine object as is, or loads an engine by name. sql.js is imported by a computed URL
 * that bundlers do not follow, so that bundles do not contain two engines. A bundle must pass it as
 * an object.
 */
export async function loadEngine(engine: EngineSource): Promise<Engine> {
  if (typeof engine === 'object') return engine;
  if (engine === 'sqlite') {
    const unpack = await embeddedSqlite('sqlite3.wasm');
    return withFastReadsWhenWarm(await loadAnySqliteEngine(unpack?.()), loadFastModule);
  }
  if (engine !== 'sqljs') {
    const build = await loadOtherBuild(
      await loadEngine('sqlite'),
      engine,
      () => readFile(engine),
      instrument,
    );
    return withFastReadsWhenWarm(build, loadFastModule);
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

export async function loadEngines(config: EngineConfig): Promise<AvailableEngines> {
  const engine = await loadEngine(config.engine);
  const held = { engine, extraEngines: await Promise.all(config.extraEngines.map(loadEngine)) };
  if (!includesPrevious(config)) return held;
  return withPrevious(held, loadPreviousEngine(await embeddedSqlite('sqlite3-cold.wasm')));
}

/** In a single-file bundle, which has SQLite embedded, returns a function that unpacks it. */
async function embeddedSqlite(name: string): Promise<(() => SqliteFiles) | undefined> {
  if (existsSync(trampolinesPath())) return undefined;
  const { embeddedFile } = await import('./embedded-files.ts');
  const trampolines = embeddedFile('trampolines.wasm');
  if (trampolines !== null) return () => ({ sqlite: embeddedFile(name)!, trampolines });
  throw new QuorliteError('NOT_READY', `a file of the package is missing: ${trampolinesPath()}`, {
    hint: 'reinstall the package',
  });
}
