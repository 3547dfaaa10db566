/** A server's CPU time for a write and its delivery, with many devices and with ten. */
import { setTimeout as sleep } from 'node:timers/promises';
import { closedLoop } from '../support/closed-loop.mjs';
import { inTurns, startServer, withCpu } from './lists.mjs';
import { post, startPuller } from './users.mjs';

/** A waiting pull is renewed after this time. Devices that start together renew together, so a measurement covers all of it. */
const RENEWAL_SECONDS = 25;

async function startSide(lists, count) {
  const server = await startServer({ lists, items: 20 * lists, storage: 'memory' });
  const devices = [];
  let next = 0;
  async function startNext() {
    const user = next++;
    devices[user] = await startPuller(server.url, user);
  }
  await closedLoop(8, startNext, () => next < count);
  return { server, devices, user: 0 };
}

function writeFor(side, ms) {
  const { server, devices } = side;
  return withCpu(server, async () => {
    let writes = 0;
    for (const end = performance.now() + ms; performance.now() < end; writes++) {
      side.user = (side.user + 7919) % devices.length;
      const { token, nextRows } = devices[side.user];
      const args = { group: `list-${side.user}` };
      await Promise.all([nextRows(), post(`${server.url}/v1/actions/toggle`, token, { args })]);
    }
    return { writes };
  });
}

/** A median would hide the turns with renewals. */
function meanOf(turns) {
  const total = (field) => turns.reduce((sum, turn) => sum + turn[field], 0);
  return { cpuMs: total('cpuMs') / total('writes') };
}

export async function measureWrites({ devices, ms }, report) {
  const sides = await Promise.all([devices, 10].map((count) => startSide(devices, count)));
  await inTurns(4, sides, (side) => writeFor(side, ms));

  // A write postpones the renewal of its device, so the cost of idle devices is measured by itself.
  const idleMs = RENEWAL_SECONDS * ms;
  const idle = await Promise.all(sides.map(({ server }) => withCpu(server, () => sleep(idleMs))));
  const turns = await inTurns(2 * RENEWAL_SECONDS, sides, (side) => writeFor(side, ms / 4));
  const [many, few] = sides.map((_, at) => meanOf(turns.map((pair) => pair[at])));
  report('write', [[many, few]], 'cpuMs', { atMost: 1.5 });
  report('idle second', [idle.map(({ cpuMs }) => ({ cpuMs: (1000 * cpuMs) / idleMs }))], 'cpuMs');
  for (const side of sides) {
    for (const device of side.devices) device.stop();
    await side.server.stop();
  }
}
