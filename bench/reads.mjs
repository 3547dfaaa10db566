/**
 * Compares reads on an embedded node with native SQLite in the same process, on identical data.
 * Fails if a query is below the goal.
 *
 *     npm run build && npm install --prefix FOLDER better-sqlite3
 *     node bench/reads.mjs --native FOLDER [--rows 200000] [--rounds 5] [--against OTHER] [--json]
 */
import { deepStrictEqual } from 'node:assert';
import { mkdtempSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import { alternate, LOOKUPS, SCANS, tablesOf } from './support/read-queries.mjs';
import { missedGoal, record } from './support/record.mjs';

const GOAL = 0.8;
const STALE = { consistency: 'stale' };

const { values: flags } = parseArgs({
  options: {
    native: { type: 'string', default: '.' },
    rows: { type: 'string', default: '200000' },
    rounds: { type: 'string', default: '5' },
    against: { type: 'string' },
    json: { type: 'boolean' },
  },
});
const rows = Number(flags.rows);
const folder = mkdtempSync(join(tmpdir(), 'quorlite-reads-'));
const sides = [];
try {
  sides.push(openNative());
  sides.push(await openNode(fileURLToPath(new URL('..', import.meta.url))));
  if (flags.against) sides.push(await openNode(flags.against));
  const queries = [...LOOKUPS, ...SCANS];
  for (const query of queries) await compareRows(query);
  const table = {};
  for (const query of queries) table[query.name] = await measure(query);
  record('queries', table);
  if (flags.json) process.stdout.write(`${JSON.stringify(table, null, 2)}\n`);
  else console.table(table);
  if (Object.values(table).some((line) => line['of native'] < GOAL)) missedGoal();
} finally {
  for (const side of sides) await side.close();
  rmSync(folder, { recursive: true, force: true });
}

/** Also warms up the JIT compiler for the query. */
async function compareRows(query) {
  const [native, ...nodes] = sides;
  const expected = native.ask(query);
  for (const node of nodes) deepStrictEqual(await node.ask(query), expected, query.name);
}

async function measure(query) {
  const [native, ours, other] = await alternate(sides, Number(flags.rounds), (side) =>
    side.ask(query),
  );
  const micros = (ms) => Number(((1000 * ms) / query.count).toFixed(1));
  const ratio = (ms) => Number((native / ms).toFixed(2));
  return {
    'native µs': micros(native),
    'ours µs': micros(ours),
    'of native': ratio(ours),
    ...(other && { 'the other checkout': ratio(other) }),
  };
}

function openNative() {
  const require = createRequire(resolve(flags.native, 'index.js'));
  const Database = require('better-sqlite3');
  record('versions', {
    node: process.versions.node,
    native: require('better-sqlite3/package.json').version,
  });
  const db = new Database(join(folder, 'native.db'));
  db.exec('PRAGMA journal_mode = WAL; PRAGMA cache_size = -200000');
  for (const sql of tablesOf(rows)) db.exec(sql);
  db.exec('PRAGMA wal_checkpoint(TRUNCATE)');
  return {
    ask({ sql, count, params = () => [] }) {
      const statement = db.prepare(sql);
      let last;
      for (let n = 0; n < count; n++) last = statement.all(...params(n, rows / 4));
      return last;
    },
    close: () => db.close(),
  };
}

async function openNode(checkout) {
  const { startNode } = await import(pathToFileURL(resolve(checkout, 'dist/node/index.js')).href);
  const node = await startNode({ dataDir: join(folder, `node-${sides.length}`), log: 'error' });
  for (const sql of tablesOf(rows)) await node.client.execute(sql, [], { slow: true });
  return {
    async ask({ sql, count, params = () => [] }) {
      let last;
      for (let n = 0; n < count; n++)
        last = await node.client.query(sql, params(n, rows / 4), STALE);
      return last;
    },
    close: () => node.shutdown(),
  };
}
