/** The web page of `single-page.mjs`. Its functions return milliseconds. */

const NUMBERS = 'WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 10000)';
const SQLITE = {
  create: 'CREATE TABLE t (id INTEGER PRIMARY KEY, a, b)',
  insert: 'INSERT INTO t (a, b) VALUES (?, ?)',
  bulk: `${NUMBERS} INSERT INTO t (a, b) SELECT random() % 100000, hex(randomblob(100)) FROM n`,
  point: 'SELECT * FROM t WHERE id = ?',
  range: 'SELECT * FROM t WHERE id > ? ORDER BY id LIMIT 1000',
};
const POSTGRES = {
  create: 'CREATE TABLE t (id serial PRIMARY KEY, a integer, b text)',
  insert: 'INSERT INTO t (a, b) VALUES ($1, $2)',
  bulk: `${NUMBERS} INSERT INTO t (a, b) SELECT random() * 200000, rpad(md5(i::text), 200, 'x') FROM n`,
  point: 'SELECT * FROM t WHERE id = $1',
  range: 'SELECT * FROM t WHERE id > $1 ORDER BY id LIMIT 1000',
};
/** The size of one bulk insert in a SQLite file. */
const BULK_MB = 2.22;

async function openQuorlite() {
  const { startNode } = await import('/dist/browser/quorlite.js');
  const { client } = await startNode();
  return {
    read: (sql, params) => client.query(sql, params),
    write: (sql, params, options) => client.execute(sql, params, options),
  };
}

function openPeer(name) {
  const worker = new Worker(new URL('peer-worker.mjs', import.meta.url), { type: 'module', name });
  const call = (...message) =>
    new Promise((resolve, reject) => {
      worker.onmessage = ({ data }) => resolve(data);
      worker.onerror = (event) => reject(new Error(event.message));
      worker.postMessage(message);
    });
  return { read: call, write: call };
}

/** Loads the system and reads one row. */
async function start(side, sql) {
  const began = performance.now();
  const db = side === 'quorlite' ? await openQuorlite() : openPeer(side);
  const rows = await db.read(sql);
  if (rows.length !== 1) throw new Error(`${side} returned no row`);
  return { db, ms: performance.now() - began };
}

async function timed(count, call) {
  const began = performance.now();
  for (let i = 0; i < count; i++) await call(i);
  return (performance.now() - began) / count;
}

export async function firstVisit(side, megabytes) {
  const sql = side === 'pglite' ? POSTGRES : SQLITE;
  const { db, ms } = await start(side, 'SELECT 1');
  await db.write(sql.create);
  return {
    start: ms,
    insert: await timed(300, (i) => db.write(sql.insert, [i, 'x'.repeat(100)])),
    bulk: await timed(Math.round(megabytes / BULK_MB), () => db.write(sql.bulk)),
    // With 400 MB, it exceeds the step limit of an ordinary write in a web page.
    index: await timed(1, () =>
      db.write('CREATE INDEX t_a ON t (a)', undefined, { slow: megabytes > 40 }),
    ),
    point: await timed(1000, (i) => db.read(sql.point, [i + 1])),
    range: await timed(30, (i) => db.read(sql.range, [i * 1000])),
    // At most 40 MB, because a web page without reader threads limits the time of one step.
    scan: await timed(3, () =>
      db.read("SELECT count(*) FROM t WHERE id <= 180000 AND b LIKE 'AB%'"),
    ),
  };
}

export async function laterVisit(side) {
  const { ms } = await start(side, 'SELECT * FROM t WHERE id = 1');
  return { reload: ms };
}
