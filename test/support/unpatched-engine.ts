import { readFile } from 'node:fs/promises';
import type { Engine } from '../../wasm/engine.ts';
import { loadSqliteEngine, sqlitePath } from '../../wasm/load/node.ts';
import { loadOtherBuild } from '../../wasm/load/other-build.ts';
import { instrument } from '../../wasm/meter/instrument.ts';

/** This release's SQLite as other programs have it, which keeps -0 in numeric columns. */
export function loadUnpatchedEngine(): Promise<Engine> {
  return loadOtherBuild(loadSqliteEngine(), 'unpatched', () => readFile(sqlitePath()), instrument);
}
