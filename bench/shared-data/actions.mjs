/** The throughput of an action, and of a `txn` with its statement, in one database whose feed is on. */
import { randomUUID } from 'node:crypto';
import { connect } from '../../dist/node/client.js';
import { closedLoop } from '../support/closed-loop.mjs';
import { ADD, inTurns, newDirectory, startServer, withCpu } from './lists.mjs';
import { post, startPuller, tokenOf } from './users.mjs';

const CALLERS = 64;
/** The default of a user would cap the result. */
const LIMITS = { writesPerSecond: 1_000_000 };

function argsOf(user) {
  return { group: `list-${user}`, id: randomUUID(), text: 'Buy milk' };
}

function statementsOf(user) {
  return [{ sql: ADD, params: { ...argsOf(user), user: `user-${user}` } }];
}

/** By transport, the action and the transaction. */
const CALLS = {
  HTTP: [
    ({ url, token, user }) => post(`${url}/v1/actions/add`, token, { args: argsOf(user) }),
    ({ url, token, user }) => post(`${url}/v1/txn`, token, { statements: statementsOf(user) }),
  ],
  connect: [
    ({ client, user }) => client.act('add', argsOf(user)),
    ({ client, user }) => client.txn(statementsOf(user)),
  ],
};

async function callersWith(url, right) {
  const callers = [];
  for (let user = 0; user < CALLERS; user++) {
    const token = await tokenOf(user, { rights: [right], limits: LIMITS });
    const client = connect(url, { token });
    await client.ready();
    callers.push({ url, token, user, client });
  }
  return callers;
}

async function callFor(server, { callers, call }, ms) {
  const idle = [...callers];
  let calls = 0;
  async function callOnce() {
    const caller = idle.pop();
    await call(caller);
    idle.push(caller);
    calls++;
  }
  const { rate, cpuMs } = await withCpu(server, () => {
    const end = performance.now() + ms;
    return closedLoop(CALLERS, callOnce, (now) => now < end);
  });
  return { rate, cpuMs: cpuMs / calls };
}

export async function measureActions({ rounds, ms }, report) {
  const server = await startServer({ lists: CALLERS + 1, items: 1000, dataDir: newDirectory() });
  // Its first pull turns the feed on. While it waits, the server indexes each write and looks for users to wake.
  // On a fast machine, the writes during one wait exceed what the server retains.
  const device = await startPuller(server.url, CALLERS, { startsOver: true });
  const callers = [await callersWith(server.url, 'sync'), await callersWith(server.url, 'write')];
  for (const [transport, calls] of Object.entries(CALLS)) {
    const sides = calls.map((call, at) => ({ call, callers: callers[at] }));
    await inTurns(2, sides, (side) => callFor(server, side, ms));
    const measured = await inTurns(3 * rounds, sides, (side) => callFor(server, side, ms / 2));
    report(`actions ${transport}`, measured, 'rate', { atLeast: 0.8 });
    report(`actions ${transport} CPU`, measured, 'cpuMs');
  }
  if (!(await server.call('metric', 'quorlite_sync_index_bytes')))
    throw new Error('the feed was off');
  device.stop();
  await Promise.all(callers.flat().map(({ client }) => client.close()));
  await server.stop();
}
