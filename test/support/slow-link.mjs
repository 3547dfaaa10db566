/**
 * A TCP relay that behaves like a slow network, for tests and benchmarks. `slow-link.d.mts`
 * documents the API. Connections share the rate fairly. Congestion control is not modelled.
 */
import { once } from 'node:events';
import { connect, createServer } from 'node:net';

export const PROFILES = {
  loopback: {},
  poorMobile: { bitsPerSecond: 400e3, rttMs: 400, cutEveryMs: 20_000 },
  mobile: { bitsPerSecond: 8e6, rttMs: 80, loss: 0.01 },
  satellite: { bitsPerSecond: 20e6, rttMs: 700 },
};

export const REGIONS = {
  '1-2': { bitsPerSecond: 50e6, rttMs: 30 },
  '1-3': { bitsPerSecond: 50e6, rttMs: 80 },
  '2-3': { bitsPerSecond: 50e6, rttMs: 150 },
};

const DEFAULTS = {
  bitsPerSecond: Infinity,
  rttMs: 0,
  loss: 0,
  cutEveryMs: 0,
};
const SEGMENT_BYTES = 1460;
/** How long one connection may use the link before the next one's turn. */
const TURN_MS = 3;

/** One direction of one connection. In both queues, `null` is the end of the stream. */
class Flow {
  #unsent = [];
  #unsentBytes = 0;
  #inFlight = [];
  #timer = null;
  #source;
  #sink;
  #wire;

  constructor(source, sink, wire) {
    this.#source = source;
    this.#sink = sink;
    this.#wire = wire;
    let ended = false;
    const end = () => {
      if (!ended) this.#accept(null);
      ended = true;
    };
    source.on('data', (data) => this.#accept(data));
    source.on('end', end).on('close', end);
    sink.on('drain', () => wire.wake(this));
    if (source.destroyed || source.readableEnded) end();
  }

  get ready() {
    return this.#unsent.length > 0 && !this.#sink.destroyed && !this.#sink.writableNeedDrain;
  }

  #accept(data) {
    this.#unsent.push(data);
    this.#unsentBytes += data?.length ?? 0;
    if (this.#unsentBytes > this.#wire.profile.bufferBytes) this.#source.pause();
    this.#wire.wake(this);
  }

  take(maxBytes) {
    let data = this.#unsent[0];
    if (data !== null && data.length > maxBytes) {
      this.#unsent[0] = data.subarray(maxBytes);
      data = data.subarray(0, maxBytes);
    } else this.#unsent.shift();
    this.#unsentBytes -= data?.length ?? 0;
    if (this.#unsentBytes <= this.#wire.profile.bufferBytes) this.#source.resume();
    return data;
  }

  /** Delivery is in order, so a late segment also holds back those after it. */
  deliverAt(at, data) {
    this.#inFlight.push({ at, data });
    if (this.#timer === null) this.#deliver();
  }

  #deliver() {
    this.#timer = null;
    const sink = this.#sink;
    if (sink.destroyed) return;
    const now = performance.now();
    sink.cork();
    while (this.#inFlight[0]?.at <= now) {
      const { data } = this.#inFlight.shift();
      if (data === null) sink.end(() => this.#source.destroyed && sink.destroy());
      else sink.write(data);
      this.#wire.delivered += data?.length ?? 0;
    }
    sink.uncork();
    if (this.#inFlight.length === 0) return;
    this.#timer = setTimeout(() => this.#deliver(), Math.ceil(this.#inFlight[0].at - now)).unref();
  }
}

/** One direction of the link. Its flows take turns. */
class Wire {
  profile = DEFAULTS;
  delivered = 0;
  #waiting = new Set();
  #freeAt = 0;
  #timer = null;
  #seed;

  constructor(seed) {
    this.#seed = seed;
  }

  wake(flow) {
    if (flow) this.#waiting.add(flow);
    if (this.#timer !== null) return;
    this.#freeAt = Math.max(this.#freeAt, performance.now());
    this.#transmit();
  }

  /** `freeAt` advances by the bytes sent, so a late timer does not lower the rate. */
  #transmit() {
    this.#timer = null;
    const { bitsPerSecond, rttMs } = this.profile;
    if (bitsPerSecond === 0) return;
    const bytesPerMs = bitsPerSecond / 8000;
    const now = performance.now();
    for (const flow of this.#waiting) {
      if (this.#freeAt > now) {
        this.#timer = setTimeout(() => this.#transmit(), Math.ceil(this.#freeAt - now)).unref();
        return;
      }
      this.#waiting.delete(flow);
      if (!flow.ready) continue;
      const data = flow.take(Math.max(SEGMENT_BYTES, Math.floor(bytesPerMs * TURN_MS)));
      const bytes = data?.length ?? 0;
      this.#freeAt += bytes / bytesPerMs;
      flow.deliverAt(this.#freeAt + rttMs / 2 + (this.#loses(bytes) ? rttMs : 0), data);
      if (flow.ready) this.#waiting.add(flow);
    }
  }

  #loses(bytes) {
    this.#seed = (Math.imul(this.#seed, 1664525) + 1013904223) >>> 0;
    return this.#seed / 2 ** 32 >= (1 - this.profile.loss) ** Math.ceil(bytes / SEGMENT_BYTES);
  }
}

export class SlowLink {
  connections = 0;
  cuts = 0;
  #up;
  #down;
  #servers = [];
  #sockets = new Set();
  #cutTimer;

  constructor(profile = {}, seed = 1) {
    this.#up = new Wire(seed);
    this.#down = new Wire(~seed);
    this.set(profile);
  }

  get bytesUp() {
    return this.#up.delivered;
  }

  get bytesDown() {
    return this.#down.delivered;
  }

  set(profile) {
    // The link must not run dry while this process waits for a core.
    const bufferBytes = Math.max(256 * 1024, (profile.bitsPerSecond ?? 0) / 16);
    for (const wire of [this.#up, this.#down]) {
      wire.profile = { ...DEFAULTS, bufferBytes, ...profile };
      wire.wake();
    }
    clearInterval(this.#cutTimer);
    if (profile.cutEveryMs) this.#cutTimer = setInterval(() => this.cut(), profile.cutEveryMs);
  }

  async relay(target, { port = 0, reverse = false } = {}) {
    const url = new URL(target);
    const options = { allowHalfOpen: true, noDelay: true };
    const address = { ...options, host: url.hostname, port: Number(url.port) };
    const server = createServer(options, (near) => {
      this.connections++;
      this.#track(near);
      // The TCP handshake takes one round trip.
      setTimeout(() => {
        if (near.destroyed) return;
        const far = this.#track(connect(address));
        new Flow(near, far, reverse ? this.#down : this.#up);
        new Flow(far, near, reverse ? this.#up : this.#down);
        // A paused socket would never notice that its other half has gone.
        for (const [one, other] of [
          [near, far],
          [far, near],
        ]) {
          one.on('close', () => other.writableFinished && other.destroy());
        }
      }, this.#up.profile.rttMs).unref();
    });
    this.#servers.push(server);
    await once(server.listen(port, '127.0.0.1'), 'listening');
    const path = url.pathname === '/' ? '' : url.pathname;
    return `${url.protocol}//127.0.0.1:${server.address().port}${path}`;
  }

  #track(socket) {
    this.#sockets.add(socket);
    return socket.on('error', () => {}).on('close', () => this.#sockets.delete(socket));
  }

  cut() {
    this.cuts++;
    for (const socket of this.#sockets) socket.destroy();
  }

  async close() {
    clearInterval(this.#cutTimer);
    const closed = this.#servers.map((server) => new Promise((done) => server.close(done)));
    for (const socket of this.#sockets) socket.destroy();
    await Promise.all(closed);
  }
}
