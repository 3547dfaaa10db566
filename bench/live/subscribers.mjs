/**
 * Runs 1,000 live query subscribers for `live.mjs`, in a thread so that they do not delay its
 * writer. Replies to each message with the number of results received.
 */
import { parentPort, workerData } from 'node:worker_threads';
import { connect } from '../../dist/node/client.js';

const { url, different } = workerData;
const clients = [connect(url), connect(url)];
const all = Array.from({ length: 1000 }, (_, i) =>
  clients[i % 2].live('SELECT * FROM t WHERE ? LIMIT 20', [1 + (i % different)]),
);
await Promise.all(all.map((live) => live.next()));
let results = 0;
parentPort.on('message', () => parentPort.postMessage(results));
parentPort.postMessage(results);
await Promise.all(
  all.map(async (live) => {
    for await (const _ of live) results++;
  }),
);
