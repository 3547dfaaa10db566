/** The first load of a shared device, and the snapshot of a new observer. Each is a new process with a directory on disk. */
import { startStepProcess } from '../support/step-process.mjs';
import { inTurns, NODE, newDirectory, SECRET, startServer, withCpu } from './lists.mjs';
import { tokenOf } from './users.mjs';

async function load(server, options, rows) {
  const node = await startStepProcess(NODE);
  // The server would otherwise reuse the sizes of the groups from the previous round.
  await server.call('batch', 'UPDATE lists SET name = hex(randomblob(4))');
  const serverBefore = await server.call('cpuMs');
  const { ms, cpuMs } = await withCpu(node, async () => {
    const began = performance.now();
    await node.call('start', { ...options, observe: [server.url], dataDir: newDirectory() });
    const count = await node.call('items');
    if (count !== rows) throw new Error(`the node is ready with ${count} of ${rows} rows`);
    return { ms: performance.now() - began };
  });
  const serverMs = (await server.call('cpuMs')) - serverBefore;
  if (!options.shared && (await node.call('snapshots')) !== 1)
    throw new Error('the observer did not start from one snapshot');
  await node.stop();
  return { ms, cpuMs, serverMs };
}

export async function measureLoad({ rows, rounds }, report) {
  const server = await startServer({ lists: 30, users: 1, items: rows, dataDir: newDirectory() });
  // An observer would replay a short log instead of loading a snapshot.
  await server.call('padLog', 9 * 1024 * 1024);
  const sides = [{ offline: true, shared: true, token: await tokenOf(0) }, { token: SECRET }];
  const [, ...measured] = await inTurns(rounds + 1, sides, (options) =>
    load(server, options, rows),
  );
  report('load', measured, 'ms', { atMost: 3 });
  report('load, device CPU', measured, 'cpuMs');
  report('load, server CPU', measured, 'serverMs');
  await server.stop();
}
