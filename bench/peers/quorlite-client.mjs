/** Client process for a checkout: embedded in a node (`config`), or over a WebSocket (`url`). */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { serveLoads } from './client-protocol.mjs';
import { CACHE_KEYS, CREATE, INSERT, nextRow, nextTransaction, SCAN } from './workload.mjs';

const { root, config, url, token } = JSON.parse(process.argv[2]);
const { connect, startNode } = await import(pathToFileURL(join(root, 'dist/node/index.js')));
const db = config ? (await startNode(config)).client : connect(url, { token, followLeader: false });
await db.execute(CREATE);
const cache = db.cache('bench', { volatile: true });
await serveLoads({
  insert: () => db.execute(INSERT, nextRow()),
  transaction: () => db.txn([{ sql: INSERT, many: nextTransaction() }], { slow: true }),
  shortScan: () => db.query(SCAN, [20_000]),
  longScan: () => db.query(SCAN, [400_000]),
  put() {
    const row = nextRow();
    return cache.set(`${row[0] % CACHE_KEYS}`, row);
  },
});
process.exit(0);
