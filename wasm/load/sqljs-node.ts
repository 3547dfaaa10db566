/** Loads the sql.js engine from files on Node.js, Deno and Bun. */
import { createHash } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { assert } from '../../src/util/assert.ts';
import type { Engine } from '../engine.ts';
import { createSqljsEngine, type SqljsEngineOptions } from '../sqljs/engine.ts';
import { SQLJS_HASH } from '../sqljs/names.ts';
import { packageFile } from './package-file.ts';

let cached: Engine | undefined;

/** The result is cached. */
export function loadSqljsEngine(): Engine {
  cached ??= createSqljsEngine(readSqljsModules());
  return cached;
}

/** Throws if sql.js is not the version of this release. */
export function readSqljsModules(): SqljsEngineOptions {
  const sqljs = readFileSync(sqljsPath());
  const hash = createHash('sha256').update(sqljs).digest('hex');
  assert(hash === SQLJS_HASH, () => `this is not the sql.js of this release: its hash is ${hash}`);
  const compile = (path: string): WebAssembly.Module =>
    new WebAssembly.Module(readFileSync(new URL(path, import.meta.url)));
  return {
    sqljs: new WebAssembly.Module(sqljs),
    bridge: compile('../sqljs/bridge.wasm'),
    trampolines: compile('../sqlite/trampolines.wasm'),
  };
}

function sqljsPath(): URL | string {
  const built = new URL('../sqljs/sql-wasm.wasm', import.meta.url);
  if (existsSync(built)) return built;
  return packageFile('sql.js/dist/sql-wasm.wasm');
}
