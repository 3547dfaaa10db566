import { expect, test } from 'vitest';
import { testTransport } from '../../test/support/conformance/transport.ts';
import { virtualMedium } from '../../test/support/conformance/virtual-medium.ts';
import { TRANSPORT_LIMITS } from '../../test/support/connection-limits.ts';
import type { TimerHandle, Timers } from '../platform/contract.ts';
import type { Dialer } from '../platform/links.ts';
import { silentLogger } from '../platform/logger.ts';
import { createVirtualWorld } from '../tools/simulator/virtual/world.ts';
import type { Hello, Transport } from './contract.ts';
import { createLinkTransport, type RotatingTransport } from './link-transport.ts';

testTransport('the virtual network', async () => virtualMedium({ seed: 1 }));
testTransport('a narrow virtual network', async () =>
  virtualMedium({ seed: 2, bytesPerMs: 1_000 }),
);

test.each([
  [1, 2],
  [2, 1],
])(
  'a peer of protocol version 1 stays connected until its secret is removed (%i dials %i)',
  (from, to) => {
    const world = createVirtualWorld(1);
    const [current, old] = [startNode(world, 1, [1, 2]), startNode(world, 2)];
    current.transport.setSecrets('old', 'new');
    old.transport.setSecrets('old', null);
    (from === 1 ? current : old).transport.setPeers(to === 1 ? ONE : TWO);
    world.run(1000);
    const connected = old.transport.peers();
    expect(connected).toHaveLength(1);
    current.transport.setSecrets('new', 'old');
    world.run(1000);
    expect(old.transport.peers()).toEqual(connected);
    current.transport.setSecrets('new', null);
    expect(current.transport.peers()).toEqual([]);
    world.run(10_000);
    expect(old.transport.peers()).toEqual([]);
  },
);

/** A dialer whose links can silently drop all traffic and events, on both sides. */
function mutableDialer(inner: Dialer): { dialer: Dialer; mute(): void } {
  const muted: { dead: boolean }[] = [];
  const dialer: Dialer = {
    dial(url, events) {
      const state = { dead: false };
      muted.push(state);
      const link = inner.dial(url, {
        opened: () => events.opened(),
        message: (bytes) => state.dead || events.message(bytes),
        closed: (reason) => state.dead || events.closed(reason),
      });
      return {
        get bufferedBytes() {
          return link.bufferedBytes;
        },
        send: (bytes) => state.dead || link.send(bytes),
        close: (reason) => state.dead || link.close(reason),
      };
    },
  };
  return {
    dialer,
    mute() {
      for (const state of muted) state.dead = true;
    },
  };
}

const HELLO: Hello = {
  cluster: 1,
  replica: 101,
  node: 1,
  url: '',
  boot: 1,
  recovering: false,
  sync: 'durable',
  index: 0,
  pristine: false,
  levels: [1, 8],
  engine: '',
  protocol: [1, 1],
  nodes: [1, 2],
  role: 'voter',
};

/** Starts node `number`. Its links can be muted, and its boot is always 1. */
function startNode(
  world: ReturnType<typeof createVirtualWorld>,
  number: number,
  protocol: Hello['protocol'] = [1, 1],
): { transport: RotatingTransport; log: string[]; mute(): void; forget(): Transport } {
  const process = world.createProcess(`node-${number}`);
  const { dialer, mute } = mutableDialer(process.dialer);
  const log: string[] = [];
  const self: Hello = { ...HELLO, replica: 100 + number, node: number, protocol };
  function create(): RotatingTransport {
    const transport = createLinkTransport({
      dialer,
      platform: process.platform,
      secret: null,
      logger: silentLogger,
      limits: TRANSPORT_LIMITS,
    });
    transport.start({
      hello: () => self,
      admit: () => null,
      up: () => log.push(`up at ${Math.floor(world.nowMs / 100)}`),
      down: (_peer, reason) => log.push(`down at ${Math.floor(world.nowMs / 100)}: ${reason}`),
      frame: () => {},
      refused: (_url, reason) => log.push(reason),
    });
    process.listen(`http://node-${number}`, (link, remote) => transport.accept(link, remote));
    return transport;
  }
  return { transport: create(), log, mute, forget: create };
}

const ONE = [{ node: 1, url: 'http://node-1' }];
const TWO = [{ node: 2, url: 'http://node-2' }];

test("a peer's new dial replaces the connection that it dialled before", () => {
  const world = createVirtualWorld(1);
  const one = startNode(world, 1);
  const two = startNode(world, 2);
  two.transport.setPeers(ONE);
  world.run(1_000);
  // Node 2 silently loses its connection, and node 1 has not noticed yet.
  two.mute();
  two.forget().setPeers(ONE);
  world.run(100);
  expect(one.log).toEqual(['up at 0', 'down at 10: replaced by a newer connection', 'up at 10']);
});

test('an incoming connection replaces an outgoing one only once that is suspect', () => {
  const world = createVirtualWorld(1);
  const one = startNode(world, 1);
  const two = startNode(world, 2);
  one.transport.setPeers(TWO);
  world.run(1_000);
  one.mute();
  const again = two.forget();
  again.setPeers(ONE);
  world.run(300);
  // Not yet: the connection may be alive.
  expect(one.log).toEqual(['up at 0']);
  world.run(1_200);
  expect(one.log.length).toBe(3);
  expect(one.log[1]).toContain('replaced by a newer connection');
  expect(again.peers().length).toBe(1);
});

test('a closed transport leaves no timer that would keep the process alive', () => {
  const { platform, dialer } = createVirtualWorld(4).createProcess('alone');
  const { timers } = platform;
  const open = new Set<TimerHandle>();
  const watched: Timers = {
    soon: (callback) => timers.soon(callback),
    after(ms, callback) {
      const timer = timers.after(ms, () => {
        open.delete(timer);
        callback();
      });
      open.add(timer);
      return timer;
    },
    cancel(timer) {
      open.delete(timer);
      timers.cancel(timer);
    },
  };
  const transport = createLinkTransport({
    dialer,
    platform: { ...platform, timers: watched },
    secret: null,
    logger: silentLogger,
    limits: TRANSPORT_LIMITS,
  });
  transport.start({
    hello: () => HELLO,
    admit: () => null,
    up: () => {},
    down: () => {},
    frame: () => {},
    refused: () => {},
  });
  transport.setPeers([{ node: 2, url: 'nobody' }]);
  expect(open.size).toBeGreaterThan(0);
  transport.close();
  expect(open.size).toBe(0);
});
