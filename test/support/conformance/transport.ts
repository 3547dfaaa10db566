/**
 * Conformance suite for transports, over any medium. The medium provides the clock: `until` lets
 * virtual or real time pass until a condition holds. Its timeout only detects hangs, and no result
 * depends on it.
 */
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import type { Dialer, Link, LinkEvents } from '../../../src/platform/links.ts';
import {
  type Hello,
  Lane,
  type Peer,
  REPLACED,
  type Transport,
  type TransportHandler,
} from '../../../src/transport/contract.ts';
import { FrameKind, frameTemplate, joinFrame } from '../../../src/transport/frames.ts';
import { encodeIntroduction } from '../../../src/transport/handshake.ts';
import { encodeHello } from '../../../src/transport/hello.ts';
import type { TransportLimits } from '../../../src/transport/limits.ts';

/** One endpoint of a medium: a process, or something like it. */
export interface TransportHost {
  /** The URL that others dial. */
  readonly url: string;
  readonly dialer: Dialer;
  createTransport(secret: string | null, limits: Partial<TransportLimits>): Transport;
  /** Passes each accepted link to `accept`. */
  listen(accept: (link: Link, remote: string) => LinkEvents): void;
  /** Drops accepted connections without a goodbye, and refuses new ones. */
  breakOff(): void;
  /** Accepts connections again. */
  comeBack(): void;
}

/** A network that carries transports. */
export interface TransportMedium {
  host(name: string): Promise<TransportHost>;
  until(condition: () => boolean, what: string): Promise<void>;
  /** Lets all pending events run. */
  settle(): Promise<void>;
  dispose(): Promise<void>;
}

interface Received {
  readonly from: number;
  readonly lane: Lane;
  readonly bytes: Uint8Array;
}

const SECRET = 'a secret that only nodes know';

/** A transport with a handler that records its callbacks. */
class Node implements TransportHandler {
  readonly host: TransportHost;
  readonly transport: Transport;
  readonly received: Received[] = [];
  readonly log: string[] = [];
  readonly refusals: string[] = [];
  self: Hello;
  admitted: (peer: Hello) => string | null = () => null;
  onFrame: (peer: Peer) => void = () => {};

  constructor(
    host: TransportHost,
    self: Hello,
    secret: string | null,
    limits: Partial<TransportLimits>,
  ) {
    this.host = host;
    this.self = self;
    this.transport = host.createTransport(secret, limits);
    this.transport.start(this);
    host.listen((link, remote) => this.transport.accept(link, remote));
  }

  hello(): Hello {
    return this.self;
  }

  admit(peer: Hello): string | null {
    return this.admitted(peer);
  }

  up(peer: Peer): void {
    this.log.push(`up ${peer.hello.node}`);
  }

  changed(peer: Peer): void {
    this.log.push(`changed ${peer.hello.node} cluster ${peer.hello.cluster}`);
  }

  down(peer: Peer, reason: string, clean: boolean): void {
    this.log.push(
      `down ${peer.hello.node} ${clean ? 'clean' : reason === REPLACED ? 'replaced' : 'lost'}`,
    );
  }

  frame(peer: Peer, lane: Lane, bytes: Uint8Array): void {
    this.received.push({ from: peer.hello.replica, lane, bytes });
    this.onFrame(peer);
  }

  refused(_url: string, reason: string): void {
    this.refusals.push(reason);
  }

  dial(...others: readonly Node[]): void {
    this.transport.setPeers(others.map(({ self, host }) => ({ node: self.node, url: host.url })));
  }

  sees(other: Node): boolean {
    return this.transport.peers().some((peer) => peer.hello.replica === other.self.replica);
  }
}

/** The remote side of a link, controlled by an unauthenticated client. */
class Stranger implements LinkEvents {
  link: Link | null = null;
  readonly messages: Uint8Array[] = [];
  isOpen = false;
  closedBecause: string | null = null;
  opened(): void {
    this.isOpen = true;
  }
  message(bytes: Uint8Array): void {
    this.messages.push(bytes);
  }
  closed(reason: string): void {
    this.closedBecause = reason;
  }
}

function helloOf(node: number, change: Partial<Hello> = {}): Hello {
  return {
    cluster: 77,
    replica: 9_007_199_254_740_000 + node,
    node,
    url: `http://node-${node}:4001`,
    boot: 1,
    recovering: false,
    sync: 'durable',
    index: 12,
    pristine: false,
    levels: [1, 8],
    engine: 'sqlite/3/abc',
    protocol: [1, 1],
    nodes: [1, 2, 3],
    role: 'voter',
    ...change,
  };
}

function text(value: string): Uint8Array {
  return new TextEncoder().encode(value);
}

function textOf(bytes: Uint8Array): string {
  return new TextDecoder().decode(bytes);
}

/**
 * Runs the suite.
 *
 * @param createMedium called for every test.
 */
export function testTransport(name: string, createMedium: () => Promise<TransportMedium>): void {
  describe(`transport over ${name}`, () => {
    let medium: TransportMedium;
    let nodes: Node[] = [];
    let hosts = 0;

    beforeEach(async () => {
      medium = await createMedium();
      nodes = [];
      hosts = 0;
    });

    afterEach(async () => {
      for (const node of nodes) node.transport.close();
      await medium.dispose();
    });

    async function start(
      number: number,
      change: Partial<Hello> = {},
      secret: string | null = SECRET,
      limits: Partial<TransportLimits> = {},
    ): Promise<Node> {
      const host = await medium.host(`host-${++hosts}`);
      const node = new Node(host, helloOf(number, change), secret, {
        redialMinMs: 5,
        redialMaxMs: 40,
        heartbeatMs: 50,
        missedHeartbeats: 20,
        ...limits,
      });
      nodes.push(node);
      return node;
    }

    async function connected(one: Node, other: Node): Promise<void> {
      await medium.until(
        () => one.sees(other) && other.sees(one),
        `nodes ${one.self.node} and ${other.self.node} to be connected`,
      );
    }

    async function stranger(node: Node): Promise<Stranger> {
      const host = await medium.host(`host-${++hosts}`);
      const events = new Stranger();
      events.link = host.dialer.dial(node.host.url, events);
      await medium.until(() => events.isOpen, 'a stranger to reach a node');
      return events;
    }

    describe('connecting', () => {
      test("either side may dial; both receive the peer's hello, and frames flow both ways", async () => {
        const one = await start(1);
        const two = await start(2, { index: 34, recovering: true, role: 'learner', sync: 'os' });
        one.dial(two);
        await connected(one, two);
        expect(one.transport.peers()[0]?.hello).toMatchObject(two.self);
        expect(two.transport.peers()[0]?.hello).toMatchObject(one.self);

        expect(one.transport.send(two.self.replica, Lane.control, [text('he'), text('llo')])).toBe(
          true,
        );
        expect(two.transport.send(one.self.replica, Lane.bulk, [text('hi')])).toBe(true);
        await medium.until(() => one.received.length + two.received.length === 2, 'two frames');
        expect(textOf(two.received[0]!.bytes)).toBe('hello');
        expect(two.received[0]!.lane).toBe(Lane.control);
        expect(two.received[0]!.from).toBe(one.self.replica);
        expect(textOf(one.received[0]!.bytes)).toBe('hi');
        expect(one.received[0]!.lane).toBe(Lane.bulk);
        expect(one.transport.stats).toMatchObject({
          framesSent: 1,
          framesReceived: 1,
          framesDropped: 0,
        });
      });

      test('frames of a lane arrive in order and empty ones arrive, too', async () => {
        const [one, two] = [await start(1), await start(2)];
        one.dial(two);
        await connected(one, two);
        for (let i = 0; i < 200; i++) {
          const body = i % 10 === 0 ? [] : [text(`${i}`), text('!')];
          one.transport.send(two.self.replica, Lane.bulk, body);
        }
        await medium.until(() => two.received.length === 200, '200 frames');
        const expected = Array.from({ length: 200 }, (_, i) => (i % 10 === 0 ? '' : `${i}!`));
        expect(two.received.map(({ bytes }) => textOf(bytes))).toEqual(expected);
      });

      test('simultaneous dials leave one connection, and report no disconnect', async () => {
        const [one, two, three] = [await start(1), await start(2), await start(3)];
        one.dial(two, three);
        two.dial(one, three);
        three.dial(one, two);
        await connected(one, two);
        await connected(one, three);
        await connected(two, three);
        await medium.settle();
        for (const node of [one, two, three]) {
          expect(node.log.filter((line) => line.startsWith('down'))).toEqual([]);
          expect(node.transport.peers().length).toBe(2);
          expect(node.refusals).toEqual([]);
        }
        // The remaining connection works in both directions.
        one.transport.send(two.self.replica, Lane.control, [text('a')]);
        two.transport.send(one.self.replica, Lane.control, [text('b')]);
        await medium.until(() => one.received.length + two.received.length === 2, 'two frames');
      });

      test('an unreachable node is redialled until it is up', async () => {
        const [one, two] = [await start(1), await start(2)];
        two.host.breakOff();
        one.dial(two);
        await medium.settle();
        expect(one.transport.peers()).toEqual([]);
        expect(one.transport.send(two.self.replica, Lane.control, [text('x')])).toBe(false);
        expect(one.transport.stats.framesDropped).toBe(1);
        two.host.comeBack();
        await connected(one, two);
      });

      test('a broken connection is reported immediately, and redialled', async () => {
        const [one, two] = [await start(1), await start(2)];
        one.dial(two);
        await connected(one, two);
        const before = one.transport.peers()[0]!.connection;
        two.host.breakOff();
        await medium.until(() => !one.sees(two) && !two.sees(one), 'both to notice');
        expect(one.log).toEqual(['up 2', 'down 2 lost']);
        two.host.comeBack();
        await connected(one, two);
        expect(one.transport.peers()[0]!.connection).toBeGreaterThan(before);
      });

      test('a node never connects to itself', async () => {
        const one = await start(1);
        one.transport.setPeers([{ node: 0, url: one.host.url }]);
        await medium.until(() => one.refusals.length > 0, 'a refusal');
        expect(one.refusals[0]).toContain('connected to itself');
        expect(one.transport.peers()).toEqual([]);
      });

      test('a connection from a newer boot replaces that of an older one, never the reverse', async () => {
        const one = await start(1);
        const old = await start(2);
        old.dial(one);
        await connected(one, old);
        const young = await start(2, { boot: 2 });
        old.transport.setPeers([]);
        young.dial(one);
        await medium.until(() => one.log.length === 3, 'the newer boot to take over');
        expect(one.log).toEqual(['up 2', 'down 2 replaced', 'up 2']);
        expect(one.transport.peers()[0]?.hello.boot).toBe(2);
        old.dial(one);
        await medium.until(() => old.refusals.length > 0, 'the old boot to be refused');
        expect(old.refusals[0]).toContain('newer process');
        expect(one.transport.peers()[0]?.hello.boot).toBe(2);
      });

      test('a copy of a running server never takes its place, but its restart does', async () => {
        const one = await start(1);
        const original = await start(2, { server: true, lineage: [7] });
        original.dial(one);
        await connected(one, original);
        const copy = await start(2, { server: true, boot: 2, lineage: [8, 7] });
        copy.dial(one);
        await medium.until(() => copy.refusals.length > 0, 'the copy to be refused');
        expect(copy.refusals[0]).toContain('copy of a running member');
        expect(one.log).toEqual(['up 2']);

        const three = await start(3);
        three.dial(copy);
        await medium.until(() => three.refusals.length > 0, 'the copy to refuse another peer');
        expect(three.log).toEqual([]);

        original.transport.close();
        const restarted = await start(2, { server: true, boot: 2, lineage: [9, 7] });
        restarted.dial(one);
        await medium.until(() => one.log.length === 3, 'the restart to connect');
        expect(one.transport.peers()[0]?.hello.lineage).toEqual([9, 7]);
      });
    });

    describe('refuses a connection', () => {
      async function refusal(one: Node, two: Node, words: string): Promise<void> {
        one.dial(two);
        await medium.until(
          () => one.refusals.length > 0 && two.refusals.length > 0,
          'both sides to hear of the refusal',
        );
        expect(one.refusals[0]).toContain(words);
        expect(two.refusals[0]).toContain(words);
        await medium.settle();
        expect([...one.transport.peers(), ...two.transport.peers()]).toEqual([]);
        expect([...one.log, ...two.log]).toEqual([]);
        // Redialling continues, but the refusal is reported only once.
        expect(one.refusals.length).toBe(1);
      }

      test('with a different secret', async () => {
        const one = await start(1);
        const two = await start(2, {}, 'another secret, long enough');
        await refusal(one, two, 'secrets differ');
      });

      test('when only one side has a secret', async () => {
        await refusal(await start(1, {}, null), await start(2), 'secrets differ');
      });

      test('from another cluster (M7)', async () => {
        await refusal(
          await start(1, { cluster: 1 }),
          await start(2, { cluster: 2 }),
          'cluster ID mismatch',
        );
      });

      test('with an incompatible protocol version', async () => {
        const one = await start(1, { protocol: [1, 2] });
        await refusal(one, await start(2, { protocol: [3, 4] }), 'protocol version mismatch');
      });

      test('that the dialler does not admit, and sends the reason to the acceptor', async () => {
        const [one, two] = [await start(1), await start(2)];
        one.admitted = () => 'removed at index 9 (M9)';
        await refusal(one, two, 'removed at index 9');
      });

      test('that the acceptor does not admit', async () => {
        const [one, two] = [await start(1), await start(2)];
        two.admitted = (peer) => `node ${peer.node} is somebody else`;
        await refusal(one, two, 'node 1 is somebody else');
      });

      test('to a node at the address of another node', async () => {
        const [one, two] = [await start(1), await start(2)];
        one.transport.setPeers([{ node: 3, url: two.host.url }]);
        await medium.until(() => one.refusals.length > 0, 'a refusal');
        expect(one.refusals[0]).toContain('node 2 responded at the address of node 3');
      });

      test('but not from a node without a cluster, or with overlapping protocol versions', async () => {
        const one = await start(1, { cluster: 0, protocol: [1, 2] });
        const two = await start(2, { cluster: 5, protocol: [2, 9] });
        one.dial(two);
        await connected(one, two);
        one.transport.send(two.self.replica, Lane.control, [text('x')]);
        await medium.until(() => two.received.length === 1, 'a frame');
      });
    });

    describe('changes after the handshake', () => {
      test('a refreshed hello is reported and checked for admission again', async () => {
        const [one, two] = [await start(1, { cluster: 0 }), await start(2, { cluster: 0 })];
        one.dial(two);
        await connected(one, two);
        one.self = { ...one.self, cluster: 8, index: 99 };
        one.transport.refreshHello();
        await medium.until(() => two.log.includes('changed 1 cluster 8'), 'the fresh hello');
        expect(two.transport.peers()[0]?.hello.index).toBe(99);
        two.self = { ...two.self, cluster: 8 };
        two.transport.refreshHello();
        await medium.until(() => one.log.includes('changed 2 cluster 8'), 'the answer');
        one.transport.send(two.self.replica, Lane.control, [text('x')]);
        await medium.until(() => two.received.length === 1, 'a frame');
      });

      test('a node that joins a cluster during the handshake announces it right afterwards', async () => {
        const [one, two] = [await start(1, { cluster: 0 }), await start(2, { cluster: 0 })];
        two.admitted = () => {
          two.self = { ...two.self, cluster: 8 };
          return null;
        };
        one.dial(two);
        await medium.until(() => one.log.includes('changed 2 cluster 8'), 'the fresh hello');
        expect(one.log).toEqual(['up 2', 'changed 2 cluster 8']);
      });

      test('two nodes that join different clusters disconnect', async () => {
        const [one, two] = [await start(1, { cluster: 0 }), await start(2, { cluster: 0 })];
        one.dial(two);
        await connected(one, two);
        two.self = { ...two.self, cluster: 6 };
        one.self = { ...one.self, cluster: 5 };
        one.transport.refreshHello();
        await medium.until(() => one.refusals.length + two.refusals.length >= 2, 'both to part');
        expect(one.refusals[0]).toContain('cluster ID mismatch');
        expect(two.refusals[0]).toContain('cluster ID mismatch');
        expect(one.sees(two)).toBe(false);
      });

      test('a frame from another cluster closes the connection, regardless of earlier hellos (M7)', async () => {
        const [one, two] = [await start(1), await start(2)];
        one.dial(two);
        await connected(one, two);
        // Node 2 joins another cluster and reads its own hello, but has not sent it yet.
        two.self = { ...two.self, cluster: 78 };
        two.transport.setPeers([]);
        one.transport.send(two.self.replica, Lane.control, [text('vote')]);
        await medium.until(() => one.refusals.length > 0 && two.refusals.length > 0, 'a refusal');
        expect(one.refusals[0]).toBe('the frame belongs to another cluster');
        expect(two.received).toEqual([]);
      });

      test('a refreshed hello that is not admitted closes the connection', async () => {
        const [one, two] = [await start(1), await start(2)];
        one.dial(two);
        await connected(one, two);
        two.admitted = (peer) => (peer.index === 99 ? 'not with that index' : null);
        one.self = { ...one.self, index: 99 };
        one.transport.refreshHello();
        await medium.until(() => one.refusals.length > 0 && two.refusals.length > 0, 'a refusal');
        expect(one.refusals[0]).toBe('not with that index');
        expect(two.log).toEqual(['up 1', 'down 1 lost']);
      });

      test('close is reported as a clean disconnect, and no callback follows it', async () => {
        const [one, two] = [await start(1), await start(2)];
        one.dial(two);
        await connected(one, two);
        two.transport.close();
        await medium.until(() => one.log.includes('down 2 clean'), 'the goodbye');
        await medium.settle();
        expect(two.log).toEqual(['up 1']);
        expect(two.transport.peers()).toEqual([]);
        expect(two.transport.send(one.self.replica, Lane.control, [text('x')])).toBe(false);
      });
    });

    describe('unauthenticated links', () => {
      async function gone(events: Stranger): Promise<void> {
        await medium.until(() => events.closedBecause !== null, 'the stranger to be sent away');
      }

      test('are closed if their first bytes are garbage', async () => {
        const one = await start(1);
        const events = await stranger(one);
        events.link!.send(text('GET / HTTP/1.1 and some more words, longer than a header'));
        await gone(events);
        expect(one.refusals[0]).toContain('not a Quorlite frame');
      });

      test('are closed on a newer handshake version', async () => {
        const one = await start(1);
        const events = await stranger(one);
        events.link!.send(joinFrame(frameTemplate(9, 0, 5, 0), FrameKind.start, [text('future')]));
        await gone(events);
        expect(one.refusals[0]).toContain('unsupported handshake version: 9');
      });

      test('are closed on frames before the proof', async () => {
        const one = await start(1);
        const events = await stranger(one);
        events.link!.send(joinFrame(frameTemplate(0, 0, 5, 0), FrameKind.control, [text('vote')]));
        await gone(events);
        expect(one.refusals[0]).toContain('unexpected handshake message');
        expect(one.received).toEqual([]);
      });

      test('are closed on a wrong proof', async () => {
        const one = await start(1);
        const events = await stranger(one);
        const template = frameTemplate(0, 77, 5, 0);
        const introduction = encodeIntroduction({
          nonce: new Uint8Array(32),
          hello: encodeHello(helloOf(2)),
        });
        events.link!.send(joinFrame(template, FrameKind.start, [introduction]));
        await medium.until(() => events.messages.length > 0, 'the challenge');
        events.link!.send(joinFrame(template, FrameKind.proof, [new Uint8Array(32)]));
        await gone(events);
        expect(one.refusals[0]).toContain('secrets differ');
        expect(one.log).toEqual([]);
      });

      test('are closed when they exceed the handshake size', async () => {
        const one = await start(1);
        const events = await stranger(one);
        events.link!.send(new Uint8Array(1024 * 1024));
        await gone(events);
        expect(one.log).toEqual([]);
      });

      test('are closed after handshakeMs of silence', async () => {
        const one = await start(1, {}, SECRET, { handshakeMs: 30 });
        const events = await stranger(one);
        await gone(events);
      });

      test('are evicted oldest first at their limit, so a peer can still connect', async () => {
        const one = await start(1, {}, SECRET, { unauthenticatedLinks: 2 });
        const first = await stranger(one);
        const second = await stranger(one);
        const third = await stranger(one);
        await gone(first);
        expect(second.closedBecause ?? third.closedBecause).toBe(null);
        const two = await start(2);
        two.dial(one);
        await connected(one, two);
        expect(second.closedBecause).not.toBe(null);
        expect(third.closedBecause).toBe(null);
      });
    });

    describe('lanes', () => {
      test("an oversized frame closes the sender's connection", async () => {
        const one = await start(1, {}, SECRET, { frameBytes: 100_000 });
        const two = await start(2);
        two.dial(one);
        await connected(one, two);
        two.transport.send(one.self.replica, Lane.bulk, [new Uint8Array(100_001)]);
        await medium.until(() => one.refusals.length > 0 && two.refusals.length > 0, 'a refusal');
        expect(two.refusals[0]).toContain('exceeds the limit of 100000');
        expect(() => one.transport.send(two.self.replica, Lane.bulk, [])).not.toThrow();
      });

      test('bulk and snapshot frames do not delay control frames; queues are bounded (R11)', async () => {
        const limits = {
          bulkQueueBytes: 4_000_000,
          snapshotQueueBytes: 2_000_000,
        };
        const one = await start(1, {}, SECRET, limits);
        const two = await start(2);
        one.dial(two);
        await connected(one, two);
        const replica = two.self.replica;
        const chunk = new Uint8Array(50_000);
        let bulk = 0;
        let snapshot = 0;
        while (snapshot < 1_000 && one.transport.send(replica, Lane.snapshot, [chunk])) snapshot++;
        while (bulk < 1_000 && one.transport.send(replica, Lane.bulk, [chunk])) bulk++;
        expect(one.transport.buffered(replica, Lane.bulk)).toBeLessThan(4_000_000 + 256 * 1024);
        expect(one.transport.stats.framesDropped).toBe(
          (bulk < 1_000 ? 1 : 0) + (snapshot < 1_000 ? 1 : 0),
        );
        expect(one.transport.send(replica, Lane.control, [text('vote')])).toBe(true);
        const total = bulk + snapshot + 1;
        await medium.until(() => two.received.length === total, 'everything');
        const lanes = two.received.map(({ lane }) => lane);
        expect(lanes.filter((lane) => lane === Lane.bulk).length).toBe(bulk);
        expect(lanes.filter((lane) => lane === Lane.snapshot).length).toBe(snapshot);
        // The control frame, sent last, overtook the queued frames.
        if (bulk < 1_000) expect(lanes.indexOf(Lane.control)).toBeLessThan(total - bulk / 2);
        expect(one.transport.buffered(replica, Lane.bulk)).toBe(0);
      });

      test('sending while receiving is not re-entrant', async () => {
        const [one, two] = [await start(1), await start(2)];
        one.dial(two);
        await connected(one, two);
        let depth = 0;
        let deepest = 0;
        for (const node of [one, two]) {
          node.onFrame = (peer) => {
            depth++;
            deepest = Math.max(deepest, depth);
            if (node.received.length < 20)
              node.transport.send(peer.hello.replica, Lane.control, [text('again')]);
            depth--;
          };
        }
        one.transport.send(two.self.replica, Lane.control, [text('go')]);
        await medium.until(
          () => one.received.length === 20 || two.received.length === 20,
          'a rally',
        );
        expect(deepest).toBe(1);
      });
    });
  });
}
