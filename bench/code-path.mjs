/**
 * Counts the source files and functions that one INSERT and one SELECT run through, by V8's
 * precise coverage on a warm, durable, embedded node. A function counts if it ran in every sample.
 *
 *   node bench/code-path.mjs [--list]
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { Session } from 'node:inspector/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const WARM_UP_CALLS = 200;
const SAMPLES = 25;
const ROOT = new URL('..', import.meta.url).href;

const session = new Session();
session.connect();
await session.post('Profiler.enable');
await session.post('Profiler.startPreciseCoverage', { callCount: true });

/** Returns the functions that ran since the last call, as `file offset name`. */
async function takeFunctions() {
  const { result } = await session.post('Profiler.takePreciseCoverage');
  return result
    .filter(({ url }) => url.startsWith(`${ROOT}src/`) || url.startsWith(`${ROOT}wasm/`))
    .flatMap(({ url, functions }) =>
      functions
        .filter(({ ranges }) => ranges[0].count > 0)
        .map((f) => `${url.slice(ROOT.length)} ${f.ranges[0].startOffset} ${f.functionName}`),
    );
}

async function report(label, call) {
  for (let i = 0; i < WARM_UP_CALLS; i++) await call();
  await takeFunctions();
  let common;
  for (let i = 0; i < SAMPLES; i++) {
    await call();
    const ran = new Set(await takeFunctions());
    common = [...(common ?? ran)].filter((id) => ran.has(id));
  }
  const files = new Map();
  for (const id of common) {
    const [file, , ...name] = id.split(' ');
    files.set(file, [...(files.get(file) ?? []), name.join(' ') || '(anonymous)']);
  }
  console.log(`${label}: ${files.size} files, ${common.length} functions`);
  if (!process.argv.includes('--list')) return;
  for (const file of [...files.keys()].sort()) {
    console.log(`  ${file}: ${files.get(file).join(', ')}`);
  }
}

const { startNode } = await import('../src/exports/index.ts');
const dataDir = mkdtempSync(join(tmpdir(), 'quorlite-code-path-'));
const node = await startNode({ dataDir, log: 'error' });
try {
  const db = node.client;
  await db.execute('CREATE TABLE t (id INTEGER PRIMARY KEY, name TEXT)');
  await report('INSERT', () => db.execute('INSERT INTO t (name) VALUES (?)', ['Ada']));
  await report('SELECT', () => db.query('SELECT id, name FROM t WHERE id = ?', [1]));
} finally {
  await node.shutdown();
  rmSync(dataDir, { recursive: true });
}
