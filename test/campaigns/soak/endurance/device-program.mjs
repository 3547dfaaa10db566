/** A device that runs the calls of its parent process. See `device-process.ts`. */
import { startNode } from '../../../../dist/node/index.js';

process.on('disconnect', () => process.exit());
const { client, sync } = await startNode(JSON.parse(process.argv[2]));
const PATIENT = { timeoutMs: 300_000 };
const calls = {
  execute: async (sql, params) => void (await client.execute(sql, params, PATIENT)),
  act: async (name, args) => void (await client.act(name, args, PATIENT)),
  query: (sql) => client.query(sql, [], PATIENT),
  status: () => sync.status(),
};

await client.ready(PATIENT);
// A call that fails ends the process, and with it the run.
process.on('message', async ({ id, method, args }) => {
  process.send({ id, value: await calls[method](...args) });
});
process.send({ id: 0 });
