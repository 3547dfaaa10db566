/** Two ends of the flow layer on a modelled link with unbounded buffers, in virtual time. */
import { createCipheriv, createHash } from 'node:crypto';
import { deflateSync, inflateSync } from 'node:zlib';
import type { FlowRuntime } from '../../src/flow/contract.ts';
import type { FlowOptions } from '../../src/flow/flow.ts';
import { StreamFlow } from '../../src/flow/stream-flow.ts';

/** Incompressible bytes that start like a message of the protocols above. */
export function noise(length: number, seed = 0): Uint8Array {
  const cipher = createCipheriv('aes-128-ctr', Buffer.alloc(16, seed), Buffer.alloc(16));
  return new Uint8Array(cipher.update(Buffer.alloc(length))).fill(1, 0, 1);
}

export class FlowWorld {
  now = 0;
  #events: { at: number; run(): void }[] = [];
  readonly runtime: FlowRuntime = {
    monotonicMs: () => this.now,
    timers: {
      after: (ms, run) => this.at(this.now + ms, run),
      soon: (run) => void this.at(this.now, run),
      cancel: (timer) => Object.assign(timer, { run() {} }),
    },
    codec: {
      deflate: (bytes, done) => this.#compute(() => deflateSync(bytes), done),
      inflate: (bytes, maxOutputLength, done) =>
        this.#compute(() => inflateSync(bytes, { maxOutputLength }), done),
      digest: (bytes, done) =>
        this.#compute(() => createHash('sha256').update(bytes).digest(), done),
    },
  };

  #compute(run: () => Uint8Array, done: (result: Uint8Array | null) => void): void {
    let result: Uint8Array | null = null;
    try {
      result = run();
    } catch {
      // Reported as null.
    }
    this.at(this.now + 2, () => done(result));
  }

  at(at: number, run: () => void): object {
    const event = { at, run };
    this.#events.splice(this.#events.findLastIndex((other) => other.at <= at) + 1, 0, event);
    return event;
  }

  runUntil(isDone: () => unknown): void {
    while (!isDone()) {
      const event = this.#events.shift();
      if (!event) throw new Error('nothing is left to run');
      this.now = event.at;
      event.run();
    }
  }

  runFor(ms: number): void {
    let isOver = false;
    this.at(this.now + ms, () => (isOver = true));
    this.runUntil(() => isOver);
  }

  /** `tickMs` models processes that read their sockets only that often. */
  connect(
    link: { kbit: number; rttMs: number; tickMs?: number },
    options: Partial<FlowOptions> = {},
  ): [FlowEnd, FlowEnd] {
    const ends = [0, 1].map((side) => {
      const end = {
        messages: [],
        errors: [],
        arrivals: [],
        sentBytes: 0,
        reserved: 0,
      } as unknown as FlowEnd;
      let freeAt = 0;
      const send = (bytes: Uint8Array) => {
        end.sentBytes += bytes.length;
        freeAt = Math.max(freeAt, this.now) + (8 * bytes.length) / link.kbit;
        const due = freeAt + link.rttMs / 2;
        this.at(link.tickMs ? Math.ceil(due / link.tickMs) * link.tickMs : due, () => {
          ends[1 - side]!.arrivals.push(this.now);
          ends[1 - side]!.flow.receive(bytes);
        });
      };
      end.flow = new StreamFlow({
        link: { send },
        runtime: this.runtime,
        rttMs: link.rttMs,
        maxBytes: 64 * 2 ** 20,
        events: {
          message: (bytes) => end.messages.push(bytes),
          reserve: (bytes) => (end.reserved = bytes),
          failed: ({ message }) => end.errors.push(message),
        },
        ...options,
      });
      return end;
    }) as [FlowEnd, FlowEnd];
    this.runFor(link.rttMs + 1 + (link.tickMs ?? 0));
    return ends;
  }
}

export interface FlowEnd {
  flow: StreamFlow;
  messages: Uint8Array[];
  errors: string[];
  /** The times at which anything arrived. */
  arrivals: number[];
  sentBytes: number;
  reserved: number;
}
