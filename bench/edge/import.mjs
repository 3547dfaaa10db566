/** Compares the time to load an export in D1's format into a Durable Object and into Wrangler's local D1. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { appendFileSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { record } from '../support/record.mjs';
import { cpuMsOf, profiled, TOKEN, withMiniflare } from './miniflare.mjs';

const ROOT = join(import.meta.dirname, '../..');
const TOOLS = join(ROOT, 'test/runtimes/node_modules');
const COUNT = 'SELECT count(*) AS n FROM posts';
const PEER_LIMIT_MS = 900_000;

const run = promisify(execFile);

/** Like `wrangler d1 export`: one INSERT for each row, and the indexes last. Returns the number of rows. */
function writeExport(file, megabytes) {
  writeFileSync(
    file,
    'PRAGMA defer_foreign_keys=TRUE;\nCREATE TABLE posts (id INTEGER PRIMARY KEY, user INTEGER, at INTEGER, body TEXT);\n',
  );
  let rows = 0;
  for (let bytes = 0; bytes < megabytes * 1e6;) {
    let lines = '';
    for (let i = 0; i < 1000; i++) {
      const id = ++rows;
      const values = [id, (id * 7919) % 5000, 1_700_000_000 + ((id * 104_729) % 9e6)];
      const body = String(id * 31).padStart(180, 'x');
      lines += `INSERT INTO "posts" ("id","user","at","body") VALUES(${values},'${body}');\n`;
    }
    appendFileSync(file, lines);
    bytes += lines.length;
  }
  appendFileSync(file, 'CREATE INDEX by_user ON posts (user, at);\n');
  return rows;
}

async function withExport(megabytes, work) {
  const folder = mkdtempSync(join(process.env.BENCH_DIR ?? tmpdir(), 'quorlite-export-'));
  try {
    await work(folder, writeExport(join(folder, 'app.sql'), megabytes));
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

async function secondsOf(work) {
  const start = performance.now();
  await work();
  return (performance.now() - start) / 1000;
}

function importIntoObject(folder, rows, isProfiled) {
  return withMiniflare('large-worker.js', { isProfiled }, async (miniflare) => {
    const url = await miniflare.unsafeGetDirectURL();
    async function query(sql) {
      const body = JSON.stringify({ sql: [sql] });
      return (await fetch(`${url}quorlite/run`, { method: 'POST', body })).json();
    }
    // The first use creates the database.
    await query('SELECT 1');
    const env = { ...process.env, QUORLITE_URL: `${url}db`, QUORLITE_TOKEN: TOKEN };
    const command = [join(ROOT, 'dist/node/quorlite.js'), 'import', 'app.sql', '--dialect', 'd1'];
    let seconds;
    const measure = () =>
      cpuMsOf(async () => {
        seconds = await secondsOf(() => run(process.execPath, command, { cwd: folder, env }));
      });
    const cpuMs = await (isProfiled ? profiled(miniflare, 'import', measure) : measure());
    assert.deepEqual(await query(COUNT), [{ n: rows }]);
    console.log(
      `Quorlite: ${seconds.toFixed(1)} s, ${cpuMs.toFixed(0)} ms of the object's CPU time`,
    );
    return { seconds, cpuMs };
  });
}

async function importIntoLocalD1(folder, rows) {
  const d1_databases = [{ binding: 'DB', database_name: 'app', database_id: 'local' }];
  writeFileSync(join(folder, 'wrangler.json'), JSON.stringify({ name: 'app', d1_databases }));
  const wrangler = (...flags) =>
    run(
      process.execPath,
      [join(TOOLS, 'wrangler/bin/wrangler.js'), 'd1', 'execute', 'app', '--local', ...flags],
      {
        cwd: folder,
        env: {
          ...process.env,
          WRANGLER_SEND_METRICS: 'false',
          WRANGLER_HIDE_BANNER: 'true',
          CLOUDFLARE_CF_FETCH_ENABLED: 'false',
        },
        maxBuffer: Infinity,
        timeout: PEER_LIMIT_MS,
      },
    );
  const seconds = await secondsOf(() => wrangler('--file', 'app.sql'));
  const { stdout } = await wrangler('--json', '--command', COUNT);
  assert.deepEqual(JSON.parse(stdout)[0].results, [{ n: rows }]);
  console.log(`Local D1: ${seconds.toFixed(1)} s`);
  return seconds;
}

export function measureImport(megabytes) {
  return withExport(megabytes, async (folder, rows) => {
    const ours = await importIntoObject(folder, rows, false);
    const d1Seconds = await importIntoLocalD1(folder, rows);
    record('import', { megabytes, rows, ...ours, d1Seconds });
  });
}

export function profileImport(megabytes) {
  return withExport(megabytes, (folder, rows) => importIntoObject(folder, rows, true));
}
