/** The web page's part of `../offline-browser.mjs`. A page opens one database. */

const LIST = 'SELECT id, title, position FROM todos ORDER BY position DESC LIMIT 50';
/** A slow storage makes fewer writes. */
const WRITING_MS = 3000;

let db;
let newest = null;
let onRows = () => {};

function show(rows) {
  newest = rows[0];
  onRows();
}

function shown(condition) {
  return new Promise((resolve) => {
    onRows = () => newest && condition(newest) && resolve();
    onRows();
  });
}

async function openQuorlite({ storage, url, token }) {
  const quorlite = await import('/dist/browser/quorlite.js');
  const options = { observe: [url], token, offline: true, log: 'silent' };
  const node = await quorlite.startNode({ ...options, storage: quorlite[storage]('bench') });
  void (async () => {
    for await (const rows of node.client.live(LIST)) show(rows);
  })();
  const insert = (row) => node.client.execute('INSERT INTO todos VALUES (?, ?, ?)', row);
  return { node, insert, connect: quorlite.connect };
}

async function openPglite({ storage, seed }) {
  const worker = new Worker(new URL('pglite-worker.mjs', import.meta.url), { type: 'module' });
  let pending;
  worker.onmessage = ({ data }) => {
    if (data.rows) show(data.rows);
    else if (data.error === null) pending.resolve();
    else pending.reject(new Error(data.error));
  };
  worker.onerror = ({ message }) => pending.reject(new Error(message));
  function call(...message) {
    pending = Promise.withResolvers();
    worker.postMessage(message);
    return pending.promise;
  }
  await call('open', `${storage}://bench`);
  if (seed) await call('batch', seed);
  await call('live', LIST);
  return { insert: (row) => call('execute', 'INSERT INTO todos VALUES ($1, $2, $3)', row) };
}

/** Returns the time from the start of the navigation to the first rows. */
export async function open(options) {
  db = await (options.system === 'Quorlite' ? openQuorlite : openPglite)(options);
  await shown(() => true);
  return performance.now();
}

/** Returns the time of each write until it is both durable and shown. */
export async function write(count) {
  const times = [];
  const deadline = performance.now() + WRITING_MS;
  while (times.length < count && performance.now() < deadline) {
    const position = newest.position + 1;
    const start = performance.now();
    await Promise.all([
      db.insert([crypto.randomUUID(), 'Buy milk', position]),
      shown((row) => row.position === position),
    ]);
    times.push(performance.now() - start);
    // A user's edits are apart, but close enough here to overlap with the confirmations.
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
  return times;
}

/** Returns the time from each write of another client until the device shows it. */
export async function receive({ url, token, count, pending }) {
  const other = db.connect(url, { token });
  await Promise.all(
    Array.from({ length: pending }, (_, at) => db.insert([crypto.randomUUID(), 'Pending', -at])),
  );
  const times = [];
  while (times.length < count) {
    const position = newest.position + 1;
    const start = performance.now();
    await Promise.all([
      other.execute('INSERT INTO todos VALUES (?, ?, ?)', [crypto.randomUUID(), 'New', position]),
      shown((row) => row.position === position).then(() => times.push(performance.now() - start)),
    ]);
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
  await other.close();
  if (db.node.sync.status().pending !== pending) throw new Error('the writes did not stay pending');
  return times;
}

/** Waits until the device is online with an empty outbox, and stores its replica. */
export async function settle() {
  const { sync, online } = db.node;
  while (!sync.status().online || sync.status().pending > 0)
    await new Promise((resolve) => setTimeout(resolve, 20));
  await online.snapshot();
}
