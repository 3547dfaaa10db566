import { createHash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import loadWabt from 'wabt';
import { WEB_SQLITE } from '../../scripts/instrumented-sqlite.mjs';
import { readSqlite } from '../load/node.ts';
import { previousPath } from '../load/previous-node.ts';
import {
  engineHash,
  INSTRUMENTED_HASH,
  PREVIOUS_COPY_HASH,
  SQLITE_HASH,
} from '../load/sqlite-hash.ts';
import { instrument } from './instrument.ts';
import { prune } from './prune.ts';

const wabt = await loadWabt();
const complete = instrument(readSqlite());
const pruned = prune(complete);

function exportsOf(module: Uint8Array<ArrayBuffer>): string[] {
  return WebAssembly.Module.exports(new WebAssembly.Module(module)).map(({ name }) => name);
}

function sourcesIn(path: string): string[] {
  const folder = new URL(path, import.meta.url);
  return readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((name) => /(?<!\.test)\.(ts|wat)$/.test(name))
    .map((name) => readFileSync(new URL(name, folder), 'utf8'));
}

test('only functions that no export, table entry or start function reaches are emptied', () => {
  function moduleWith(functions: string): Uint8Array {
    const text = `(module (import "env" "host" (func $host)) (table 2 funcref) ${functions}
      (func $shared (call $host))
      (func $recursive (call $recursive) (call $shared))
      (func (export "sqlite3_step") (call $recursive))
      (func $indirect nop) (elem (i32.const 1) $indirect)
      (func $start nop) (start $start))`;
    return new Uint8Array(wabt.parseWat('test', text).toBinary({}).buffer);
  }
  const unused = '(func (export "sqlite3session_diff") (call $own) (call $shared)) (func $own nop)';
  expect(prune(moduleWith(unused))).toEqual(moduleWith('(func unreachable) (func unreachable)'));
});

test('the pruned SQLite is the same engine as the official one', () => {
  const hash = createHash('sha256').update(pruned).digest('hex');
  expect(hash).toBe(INSTRUMENTED_HASH);
  expect(engineHash(hash)).toBe(SQLITE_HASH);
  expect(instrument(pruned)).toBe(pruned);
});

test('the copy for browsers is the same engine too', () => {
  const hash = createHash('sha256').update(readFileSync(WEB_SQLITE)).digest('hex');
  expect(engineHash(hash), 'update WEB_HASH').toBe(SQLITE_HASH);
});

test('the copy of the previous engine is frozen', () => {
  const copy = prune(instrument(readFileSync(previousPath())));
  expect(createHash('sha256').update(copy).digest('hex')).toBe(PREVIOUS_COPY_HASH);
});

// Tests that run the sources use the complete module, so they would not notice.
test('no source names a removed export', () => {
  const sources = [...sourcesIn('../'), ...sourcesIn('../../src/')];
  const named = new Set(sources.join().match(/sqlite3\w+/g));
  // `LocalSession.changes` computes these names.
  named.add('sqlite3session_changeset').add('sqlite3session_patchset');
  const isNamed = (name: string): boolean => named.has(name);
  expect(exportsOf(pruned).filter(isNamed)).toEqual(exportsOf(complete).filter(isNamed));
});
