// Blocks every thread of the runtime's pool, and then uses a cluster in the same process.
import { deepStrictEqual } from 'node:assert';
import { createHash, randomBytes } from 'node:crypto';
import { readFile, stat } from 'node:fs/promises';
import { get } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { openNodeFolder } from '../../dist/src/runtime/servers/files.js';
import { createNodePlatform } from '../../dist/src/runtime/servers/platform.js';

const LONG = 'WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT 400000)';
const PATIENT = { timeoutMs: 60_000 };
const isDeno = 'Deno' in globalThis;
const entry = isDeno ? 'deno' : 'Bun' in globalThis ? 'bun' : 'index';
const { startNode } = await import(`../../dist/node/${entry}.js`);
const urls = process.argv.slice(2).map((port) => `http://127.0.0.1:${port}`);
const nodes = { 1: urls[0], 2: urls[1] };
const members = await Promise.all(
  [1, 2].map((id) => startNode({ id, nodes, dataDir: `n${id}`, log: 'warn' })),
);
const db = members[0].client;
await db.execute('CREATE TABLE t (id INTEGER PRIMARY KEY, body)', [], PATIENT);

// Deno's syncs need one thread of its pool.
for (let i = 0; i < (isDeno ? 16 : 256); i++) void readFile('fifo');
await sleep(100);
let isPoolFree = false;
void stat('.').then(() => (isPoolFree = true));

for (let i = 0; i < 20; i++)
  await db.execute('REPLACE INTO t VALUES (1, ?)', [new Uint8Array(2 ** 19).fill(i)], PATIENT);
console.log('segments');
await db.snapshot(PATIENT);
console.log('checkpoint');
await db.execute(`${LONG} INSERT INTO t SELECT 2, count(*) FROM c`, [], PATIENT);
await db.query(`${LONG} SELECT count(*) FROM c`, [], PATIENT);
console.log('long statements');
const { term } = members[0].service.status();
while (members[0].service.status().term === term) {
  const follower = members.find((member) => member.service.status().role !== 'leader');
  await db.cluster.transfer(follower.id).catch((error) => console.error(error.message));
}
await db.execute('DELETE FROM t', [], PATIENT);
console.log('election');
const response = await new Promise((resolve) => get(`${urls[1]}/v1/cluster`, resolve));
console.log('connection', response.statusCode);

// The log needs this only on a slow disk.
deepStrictEqual(await new Promise((done) => openNodeFolder('n1').syncFolderAsync(done)), null);

// A local link is too fast to be compressed.
const { codec } = createNodePlatform();
const call = (name, ...args) => new Promise((done) => codec[name](...args, done));
const block = new Uint8Array(65_536).fill(7);
const packed = await call('deflate', block);
deepStrictEqual(await call('inflate', packed, block.length), block);
deepStrictEqual(await call('inflate', packed, block.length - 1), null);
deepStrictEqual(await call('inflate', block, block.length), null);
const large = randomBytes(2_500_000);
deepStrictEqual(
  Buffer.from(await call('digest', large)),
  createHash('sha256').update(large).digest(),
);
console.log('codec');

await Promise.all(members.map((member) => member.shutdown()));
deepStrictEqual(isPoolFree, isDeno);
console.log('done');
