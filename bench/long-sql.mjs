/**
 * Measures long SQL scripts on one embedded node: CPU time for N and 10 × N statements, and the
 * longest event-loop pause.
 *
 *     npm run build && node bench/long-sql.mjs [--engine sqljs] [--statements 1000] [--json]
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { startNode } from '../dist/node/index.js';

const at = process.argv.indexOf('--statements');
const baseCount = at < 0 ? 1000 : Number(process.argv[at + 1]);
const engine = process.argv.includes('sqljs') ? 'sqljs' : 'sqlite';
const directory = mkdtempSync(join(process.env.BENCH_DIR ?? tmpdir(), 'quorlite-bench-'));

const insert = (i) => `INSERT INTO t (id, name) VALUES (NULL, 'name ${i}')`;
const script = (count) => Array.from({ length: count }, (_, i) => insert(i)).join(';\n');
const SLOW = { slow: true };
let migration = 1;

/** Ways to send `count` statements or rows. */
const LOADS = {
  'batch, atomic': (db, count) => db.batch(script(count), { ...SLOW }),
  'batch, non-atomic': (db, count) => db.batch(script(count), { ...SLOW, atomic: false }),
  'one statement': (db, count) =>
    db.execute(
      `INSERT INTO t (name) VALUES ${Array.from({ length: count }, (_, i) => `('name ${i}')`)}`,
    ),
  reads: (db, count) => db.batch('SELECT 1;'.repeat(count), { ...SLOW }),
  migrate: (db, count) => db.migrate([{ id: migration++, name: 'rows', sql: script(count) }]),
  txn: (db, count) =>
    db.txn(
      Array.from({ length: count }, (_, i) => ({ sql: insert(i) })),
      SLOW,
    ),
  many: (db, count) =>
    db.txn(
      [
        {
          sql: 'INSERT INTO t (id, name) VALUES (NULL, ?)',
          many: Array.from({ length: count }, (_, i) => [`name ${i}`]),
        },
      ],
      SLOW,
    ),
};

/** CPU time excludes other load on the machine. */
function cpuMs() {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

/** Returns the CPU time of `work` and its longest event-loop pause, in ms. */
async function watched(work) {
  let last = cpuMs();
  let pause = 0;
  const sample = () => {
    const now = cpuMs();
    pause = Math.max(pause, now - last);
    last = now;
  };
  const timer = setInterval(sample, 1);
  const started = last;
  await work();
  sample();
  clearInterval(timer);
  return { ms: cpuMs() - started, pause };
}

async function main() {
  const node = await startNode({ dataDir: directory, engine, log: 'error', listen: false });
  const db = node.client;
  await db.batch('CREATE TABLE t (id INTEGER PRIMARY KEY, name TEXT NOT NULL)');
  const results = [];
  for (const [name, send] of Object.entries(LOADS)) {
    // Warm up the JIT compiler.
    await send(db, 10 * baseCount);
    const one = await watched(() => send(db, baseCount));
    const ten = await watched(() => send(db, 10 * baseCount));
    results.push({
      name,
      [`${baseCount}, ms`]: Math.round(one.ms),
      [`${10 * baseCount}, ms`]: Math.round(ten.ms),
      ratio: Math.round((10 * ten.ms) / one.ms) / 10,
      'longest pause, ms': Math.round(ten.pause),
    });
  }
  if (process.argv.includes('--json')) process.stdout.write(`${JSON.stringify(results)}\n`);
  else console.table(results);
  await node.shutdown();
}

try {
  await main();
} finally {
  rmSync(directory, { recursive: true, force: true });
}
