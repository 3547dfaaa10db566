/**
 * Runs PGlite and its live query in one worker, as Quorlite runs. This takes fewer messages than `PGliteWorker`, and
 * does not share the database between tabs.
 */
import { PGlite } from '../pglite/node_modules/@electric-sql/pglite/dist/index.js';
import { live } from '../pglite/node_modules/@electric-sql/pglite/dist/live/index.js';

let db;

const calls = {
  async open(dataDir) {
    db = await PGlite.create({ dataDir, relaxedDurability: false, extensions: { live } });
  },
  batch: (sql) => db.exec(sql),
  live: (sql) => db.live.query(sql, [], ({ rows }) => postMessage({ rows })),
  execute: (sql, params) => db.query(sql, params),
};

globalThis.onmessage = ({ data: [name, ...args] }) =>
  calls[name](...args).then(
    () => postMessage({ error: null }),
    (error) => postMessage({ error: String(error) }),
  );
