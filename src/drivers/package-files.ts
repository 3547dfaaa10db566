/** The files that the drivers load: those of the package, or the copies that a single-file bundle has embedded. */
import { existsSync } from 'node:fs';
import { gunzipSync } from 'node:zlib';
import { readSqliteModules, trampolinesPath } from '../../wasm/load/node.ts';
import type { EngineModules } from '../../wasm/sqlite/instance.ts';
import { embeddedFile, FILES } from '../runtime/servers/embedded-files.ts';
import { EMBEDDED_WORKER } from './embedded-worker.ts';

export function compileSqlite(): EngineModules {
  if (existsSync(trampolinesPath())) return readSqliteModules();
  const sqlite = embeddedFile('sqlite3.wasm');
  const trampolines = embeddedFile('trampolines.wasm');
  return sqlite && trampolines ? readSqliteModules({ sqlite, trampolines }) : readSqliteModules();
}

/** `file` if it exists, or else the embedded worker, or null. */
export function workerEntry(file: URL): URL | null {
  if (existsSync(file)) return file;
  if (EMBEDDED_WORKER === '') return null;
  // The script takes the engine from this variable, so that a bundle has one copy of it.
  const files = Buffer.from(`globalThis.quorliteFiles = ${JSON.stringify(FILES)};\n`);
  const script = Buffer.concat([files, gunzipSync(Buffer.from(EMBEDDED_WORKER, 'base64'))]);
  return new URL(`data:text/javascript;base64,${script.toString('base64')}`);
}
