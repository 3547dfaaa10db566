/**
 * The context for the simulator's workloads in a soak test: real time, real clients, and a record
 * of their calls.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import type { Client } from '../../../src/client/contract.ts';
import type { ConnectOptions } from '../../../src/runtime/connect.ts';
import { connect } from '../../../src/runtime/servers/connect.ts';
import type { PostedWrite, WorkloadContext } from '../../../src/tools/simulator/contract.ts';
import type { Random } from '../../../src/tools/simulator/virtual/random.ts';
import { type ErrorCode, type Outcome, QuorliteError } from '../../../src/util/error.ts';
import type { CommandOutcome, StatementResult } from '../../../src/wire/result.ts';
import { CallRecord } from '../../support/call-record.ts';

/** The clients of one round. */
export class Load {
  readonly record = new CallRecord();
  /** The workloads' counters, keyed by workload and counter name. */
  readonly counts = new Map<string, number>();
  /** Actors run while this is true. */
  running = true;
  readonly #urls: readonly string[];
  readonly #clients: Client[] = [];
  readonly #defaults: ConnectOptions;
  #stamp = 0;

  /** `urls` are those of the nodes from 1 on. `defaults` apply to every client. */
  constructor(urls: readonly string[], defaults: ConnectOptions = {}) {
    this.#defaults = defaults;
    this.#urls = urls;
  }

  /** The context of one workload. `slowdown` multiplies its pauses. */
  contextOf(name: string, random: Random, slowdown: number = 1): WorkloadContext {
    const load = this;
    const nodes = this.#urls.map((_, at) => at + 1);
    return {
      random,
      nodes,
      conditions: {
        clockJumps: true,
        driftPpm: 0,
        restarts: true,
        soleVoter: false,
      },
      get running() {
        return load.running;
      },
      nowMs: () => performance.now(),
      stamp: () => ++this.#stamp,
      sleep: (ms) => sleep(ms * slowdown),
      connect: ({ nodes: known = random.shuffle(nodes), ...options } = {}) => {
        const client = connect(
          known.map((node) => this.#urls[node - 1]!),
          { ...this.#defaults, ...options },
        );
        return this.record.watch(client, `${name} ${this.#clients.push(client)}`);
      },
      post: (node, write) =>
        this.record.note(name, 'post', [node, write], post(this.#urls[node - 1]!, write)),
      count: (what, by = 1) => {
        this.counts.set(`${name} ${what}`, (this.counts.get(`${name} ${what}`) ?? 0) + by);
      },
    };
  }

  async close(): Promise<void> {
    this.running = false;
    await Promise.allSettled(this.#clients.map((client) => client.close()));
  }
}

/** The body of an error. */
interface Problem {
  readonly code: ErrorCode;
  readonly detail: string;
  readonly outcome: Outcome;
}

async function post(url: string, write: PostedWrite): Promise<CommandOutcome> {
  const { sql, params, key, timeoutMs } = write;
  const failed = (error: QuorliteError): CommandOutcome => ({ ok: false, index: 0, error });
  try {
    const response = await fetch(`${url}/v1/execute`, {
      method: 'POST',
      headers: { 'content-type': 'application/json', ...(key && { 'idempotency-key': key }) },
      body: JSON.stringify({ sql, params, timeoutMs }),
      signal: AbortSignal.timeout(2 * timeoutMs),
    });
    if (!response.ok) {
      const { code, detail, outcome } = (await response.json()) as Problem;
      return failed(new QuorliteError(code, detail, { outcome }));
    }
    const { index, ...result } = (await response.json()) as StatementResult & { index: number };
    return { ok: true, index, result: { type: 'statement', result } };
  } catch (cause) {
    const isDown = (cause as { cause?: NodeJS.ErrnoException }).cause?.code === 'ECONNREFUSED';
    if (isDown) return failed(new QuorliteError('NO_QUORUM', 'down', { outcome: 'not-applied' }));
    return failed(new QuorliteError('TIMEOUT', 'no answer', { outcome: 'unknown' }));
  }
}
