/**
 * Loads the default engine on workerd, which imports precompiled modules and forbids compiling at
 * run time. The build places the .wasm files next to the engine's code.
 */
import type { Engine } from '../engine.ts';
import { createSqliteEngine } from '../sqlite/engine.ts';
import sqlite from '../sqlite/sqlite3.wasm';
import trampolines from '../sqlite/trampolines.wasm';
import { compileKernels } from '../vector/kernels.ts';
import { SQLITE_HASH } from './sqlite-hash.ts';

// Only a starting Worker may compile. Importing another file would break existing workerd configurations.
compileKernels();

let cached: Engine | undefined;

/** The engine is shared by all Durable Objects of the isolate. */
export function loadModuleEngine(): Engine {
  cached ??= createSqliteEngine({ sqlite, trampolines, hash: SQLITE_HASH });
  return cached;
}
