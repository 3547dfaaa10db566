/**
 * Compares SQLite builds without a node and with equal cache sizes: binary size, and scan and
 * insert times in ms. Covers the official build, the fast read build, and variants from
 * `wasm/fast/build/build.mjs --out`.
 *
 *     npm run build && node bench/engine-builds.mjs [--rows 200000] [--rounds 7] [VARIANT.wasm …]
 */
import { readFileSync } from 'node:fs';
import { basename } from 'node:path';
import { parseArgs } from 'node:util';
import { gzipSync } from 'node:zlib';
import { DEFAULT_ENGINE_LIMITS } from '../dist/wasm/limits.js';
import {
  fastPath,
  readSqliteModules,
  sqlitePath,
  trampolinesPath,
} from '../dist/wasm/load/node.js';
import { createMemoryPageStore } from '../dist/wasm/page-store/memory.js';
import { createSqliteEngine } from '../dist/wasm/sqlite/engine.js';
import { withProbed } from '../dist/wasm/sqlite/known.js';
import { alternate, SCANS, tablesOf } from './support/read-queries.mjs';

const HOST = { wallMs: () => 0, random() {}, monotonicMs: () => performance.now() };
const INSERTED = 25_000;
const NAME = Buffer.from('a name of some length');

const { values: flags, positionals } = parseArgs({
  options: {
    rows: { type: 'string', default: '200000' },
    rounds: { type: 'string', default: '7' },
  },
  allowPositionals: true,
});
const builds = await Promise.all([sqlitePath(), fastPath(), ...positionals].map(open));
const loads = [
  ...SCANS.map(({ name, sql }) => [name, ({ reader }) => scan(reader, sql)]),
  ['25,000 INSERTs', ({ writer }) => insertEach(writer)],
  ['the same in one statement', ({ writer }) => insertInOneStatement(writer)],
];
const table = {
  KB: byBuild(builds.map(({ sqlite }) => sqlite.length / 1000)),
  'KB, gzip': byBuild(builds.map(({ sqlite }) => gzipSync(sqlite).length / 1000)),
};
for (const [, run] of loads) builds.forEach(run);
for (const [name, run] of loads)
  table[name] = byBuild(await alternate(builds, Number(flags.rounds), run));
console.table(table);

function byBuild(numbers) {
  return Object.fromEntries(builds.map(({ name }, i) => [name, Number(numbers[i].toFixed(1))]));
}

async function open(path) {
  const sqlite = readFileSync(path);
  const modules = readSqliteModules({ sqlite, trampolines: readFileSync(trampolinesPath()) });
  const engine = createSqliteEngine(await withProbed(modules));
  const store = createMemoryPageStore({ maxBytes: 2 ** 30 });
  const writer = engine.openWriter(store, HOST, DEFAULT_ENGINE_LIMITS);
  for (const sql of tablesOf(Number(flags.rows))) writer.exec(sql);
  writer.exec('CREATE TABLE t (id INTEGER PRIMARY KEY, at INTEGER, name TEXT)');
  const reader = engine.openReaders(store, HOST, DEFAULT_ENGINE_LIMITS).openReader();
  reader.exec('PRAGMA cache_size = 4096');
  return { name: basename(String(path), '.wasm'), sqlite, writer, reader };
}

function scan(reader, sql) {
  const statement = reader.prepare(sql);
  reader.setDeadline(60_000);
  while (statement.step()) statement.row();
}

function insertEach(writer) {
  writer.exec('BEGIN');
  writer.beginCommand({ steps: Infinity, memoryBytes: Infinity });
  for (let i = 0; i < INSERTED; i++) {
    const statement = writer.prepare('INSERT INTO t (at, name) VALUES (?, ?)');
    writer.beginStatement();
    statement.bindInteger(1, i);
    statement.bindTextBytes(2, NAME);
    statement.step();
  }
  writer.endCommand();
  writer.exec('COMMIT');
}

function insertInOneStatement(writer) {
  writer.exec(`INSERT INTO t (at, name) SELECT id, '${NAME}' FROM sale LIMIT ${INSERTED}`);
}
