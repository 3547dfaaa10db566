/** One process of `single-node.mjs`: `program.mjs quorlite|native work|start`. Prints its figures as JSON. */
import process from 'node:process';

const INSERTS = 1500;
const READS = 20_000;
const [system, task] = process.argv.slice(2);

async function openQuorlite() {
  const { startNode } = await import('quorlite');
  const node = await startNode({ dataDir: 'data', log: 'silent' });
  return {
    read: (sql, params) => node.client.query(sql, params),
    write: (sql, params) => node.client.execute(sql, params),
    close: () => node.shutdown(),
  };
}

async function openNative() {
  const { Database, DatabaseSync } = await import(globalThis.Bun ? 'bun:sqlite' : 'node:sqlite');
  const db = new (Database ?? DatabaseSync)('data.db');
  db.exec('PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL');
  const statements = {};
  const prepared = (sql) => (statements[sql] ??= db.prepare(sql));
  return {
    read: (sql, params = []) => prepared(sql).all(...params),
    write: (sql, params = []) => prepared(sql).run(...params),
    close: () => db.close(),
  };
}

/** Returns the mean milliseconds of a call, after as many calls of warm-up. */
async function timed(count, call) {
  for (let i = 0; i < count; i++) await call(i);
  const began = performance.now();
  for (let i = 0; i < count; i++) await call(i);
  return (performance.now() - began) / count;
}

const db = await (system === 'native' ? openNative() : openQuorlite());
const figures = {};
if (task === 'work') {
  await db.write('CREATE TABLE IF NOT EXISTS t (id INTEGER PRIMARY KEY, a, b)');
  figures.insert = await timed(INSERTS, (i) =>
    db.write('INSERT INTO t (a, b) VALUES (?, ?)', [i, 'x'.repeat(100)]),
  );
  figures.read = await timed(READS, (i) =>
    db.read('SELECT * FROM t WHERE id = ?', [1 + (i % (2 * INSERTS))]),
  );
} else {
  const rows = await db.read('SELECT * FROM t WHERE id = 1');
  if (rows.length !== 1) throw new Error('the row is missing after a restart');
  figures.mib = process.memoryUsage().rss / 2 ** 20;
}
await db.close();
console.log(JSON.stringify(figures));
