/** Two pages find each other over a signal that is slow, loses texts or repeats them, with connections that take their time. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { createRandom } from '../../virtual/random.ts';
import { RtcPeer, type SignalBody } from './rtc-peer.ts';
import type { Connection, Description, NamedChannel } from './rtc-types.ts';

/** A node gives a link up after so long, and dials again. */
const HANDSHAKE_MS = 3000;
const PATIENT_MS = 300_000;

interface Weather {
  /** Of a text, at most; at least half of it. */
  readonly delayMs: number;
  /** From both descriptions to a connection. */
  readonly connectMs: number;
  readonly loss: number;
  readonly repeats: number;
}

/** Connects when both ends have each other's description and one of them has an address of the other. */
class ModelConnection implements Connection {
  static readonly all: ModelConnection[] = [];
  connectionState = 'new';
  localDescription: Description | null = null;
  remoteDescription: Description | null = null;
  onicecandidate: Connection['onicecandidate'] = null;
  onconnectionstatechange = null;
  ondatachannel = null;
  readonly #name = ModelConnection.all.push(this) - 1;
  readonly #connectMs: number;
  #knowsAddress = false;

  constructor(connectMs: number) {
    this.#connectMs = connectMs;
  }

  get #other(): ModelConnection | undefined {
    return ModelConnection.all[Number.parseInt(this.remoteDescription?.sdp ?? '', 10)];
  }

  createDataChannel(label: string): NamedChannel {
    return { label, readyState: 'connecting', close() {} } as NamedChannel;
  }

  async setLocalDescription(): Promise<void> {
    const type = this.remoteDescription ? 'answer' : 'offer';
    this.localDescription = { type, sdp: `${this.#name}` };
    setTimeout(() => {
      this.localDescription = { type, sdp: `${this.#name} address` };
      this.onicecandidate?.({ candidate: 'address' });
    }, 10);
  }

  async setRemoteDescription(description: Description): Promise<void> {
    this.remoteDescription = description;
    if (description.sdp.endsWith('address')) this.#knowsAddress = true;
    this.#check();
  }

  async addIceCandidate(): Promise<void> {
    this.#knowsAddress = true;
    this.#check();
  }

  #check(): void {
    const other = this.#other;
    if (!other || other.#other !== this || !(this.#knowsAddress || other.#knowsAddress)) return;
    setTimeout(() => {
      if (this.connectionState !== 'new' || other.connectionState !== 'new') return;
      this.connectionState = other.connectionState = 'connected';
    }, this.#connectMs);
  }

  close(): void {
    this.connectionState = 'closed';
    const other = this.#other;
    if (other?.connectionState === 'connected' && other.#other === this)
      other.connectionState = 'disconnected';
  }
}

/** Whether they are connected in the end; the second page comes `laterMs` after the first. */
async function meet(seed: number, weather: Weather, laterMs: number): Promise<boolean> {
  const random = createRandom(`rtc ${seed}`);
  const peers: (RtcPeer | undefined)[] = [];
  ModelConnection.all.length = 0;

  function carry(from: number, body: SignalBody): void {
    if (random.chance(weather.loss)) return;
    const delayMs = random.between(weather.delayMs / 2, weather.delayMs);
    setTimeout(() => peers[1 - from]?.hear(`page ${from}`, body), delayMs);
    if (random.chance(weather.repeats)) carry(from, body);
  }

  function keepDialling(peer: RtcPeer): void {
    const link = peer.dial({ opened() {}, message() {}, closed() {} });
    setTimeout(() => link.close(), HANDSHAKE_MS);
    setTimeout(() => keepDialling(peer), HANDSHAKE_MS + random.between(1000, 2000));
  }

  for (const side of [seed % 2, 1 - (seed % 2)]) {
    peers[side] = new RtcPeer({
      offers: side === 0,
      connect: () => new ModelConnection(weather.connectMs),
      say: (body) => carry(side, body),
      accept: () => ({ opened() {}, message() {}, closed() {} }),
    });
    keepDialling(peers[side]);
    await vi.advanceTimersByTimeAsync(laterMs);
  }
  const isConnected = (): boolean =>
    ModelConnection.all.some(({ connectionState }) => connectionState === 'connected');
  for (let ms = 0; ms < PATIENT_MS && !isConnected(); ms += 1000)
    await vi.advanceTimersByTimeAsync(1000);
  await vi.advanceTimersByTimeAsync(2 * weather.delayMs);
  vi.clearAllTimers();
  return isConnected();
}

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

test.each<Weather>([
  { delayMs: 100, connectMs: 100, loss: 0.4, repeats: 0.2 },
  { delayMs: 12_000, connectMs: 100, loss: 0, repeats: 0 },
  { delayMs: 100, connectMs: 14_000, loss: 0, repeats: 0 },
  { delayMs: 6000, connectMs: 6000, loss: 0.3, repeats: 0.2 },
])(
  '%o',
  async (weather) => {
    const lost: number[] = [];
    for (let seed = 0; seed < 20; seed++)
      if (!(await meet(seed, weather, seed * 700))) lost.push(seed);
    expect(lost).toEqual([]);
  },
  120_000,
);
