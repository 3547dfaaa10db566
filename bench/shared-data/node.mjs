/** A server or device in its own process. Each message calls one of `STEPS`. */
import { setTimeout as sleep } from 'node:timers/promises';
import { startNode } from '../../dist/node/index.js';

const PATIENT = { timeoutMs: 120_000 };
let node;

const STEPS = {
  async start(options) {
    node = await startNode({ ...options, log: 'error' });
    await node.client.ready(PATIENT);
    return node.url;
  },
  batch: (sql) => node.client.batch(sql, PATIENT),
  padLog: (bytes) =>
    node.client.execute('DELETE FROM lists WHERE id = ?', ['x'.repeat(bytes)], PATIENT),
  share: (definition) => node.client.share(definition, PATIENT),
  items: () => node.client.queryValue('SELECT count(*) FROM items', [], PATIENT),
  async until(sql) {
    while (!(await node.client.queryValue(sql, [], PATIENT))) await sleep(10);
  },
  metric: (wanted) => node.service.metrics().find(({ name }) => name === wanted).value,
  snapshots: () => node.observing.state().counters.snapshots,
  cpuMs() {
    const { user, system } = process.cpuUsage();
    return (user + system) / 1000;
  },
};

process.on('message', async ([step, ...args]) => process.send([await STEPS[step](...args)]));
process.on('disconnect', () => process.exit());
process.send([]);
