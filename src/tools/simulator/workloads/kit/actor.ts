/** Actors, the clients of a workload: their choice of nodes, timeouts and pacing. */
import type { Client } from '../../../../client/contract.ts';
import type { Consistency } from '../../../../node/contract.ts';
import type { ErrorCode } from '../../../../util/error.ts';
import type { History } from '../../checkers/history.ts';
import type { WorkloadContext } from '../../contract.ts';
import type { Random } from '../../virtual/random.ts';
import { type Attempt, attempt } from './attempt.ts';

/** Actors often wake at multiples of this interval, so that their calls overlap. */
const BEAT_MS = 400;
/** An abandoned call may still be in flight for this long. */
const SETTLE_MS = 2000;
/** Shorter than an election, about as long, and longer than most faults. */
const TIMEOUTS_MS = [250, 1000, 3000, 10_000];
const LEVELS: readonly Consistency[] = ['linearizable', 'session', 'stale', { maxLagMs: 500 }];

/**
 * One client with its own random stream. Some are pinned to one node or the observer, so they keep
 * calling a deposed leader. An embedded one uses a remote client while its node is down.
 */
export class Actor {
  readonly random: Random;
  readonly #context: WorkloadContext;
  readonly #remote: Client;
  readonly #embedded: (() => Client | undefined) | undefined;

  /** Without `db`, connects with random options. */
  constructor(context: WorkloadContext, name: string, db?: Client) {
    const random = context.random.split(name);
    const nodes = random.chance(0.4) ? [random.pick(targetsOf(context))] : undefined;
    const followLeader = nodes === undefined && random.chance(0.6);
    const timeoutMs = db ? 0 : random.pick(TIMEOUTS_MS);
    this.#remote = db ?? context.connect({ nodes, followLeader, timeoutMs });
    this.#embedded = db ? undefined : context.embed?.(timeoutMs);
    this.random = random;
    this.#context = context;
  }

  get db(): Client {
    return this.#embedded?.() ?? this.#remote;
  }

  /** Waits for a call, and counts it as `what` if it succeeds. */
  async attempt<T>(
    what: string,
    call: Promise<T>,
    expected?: readonly ErrorCode[],
  ): Promise<Attempt<T>> {
    const result = await attempt(this.#context, call, expected);
    this.#context.count({ ok: what, fail: 'failed', unknown: 'unknown' }[result.ending]);
    if (result.ending === 'ok' && this.db !== this.#remote) this.#context.count('embedded calls');
    return result;
  }

  /** Makes a call and records it in `history`. */
  async record<Input, Output>(
    what: string,
    history: History<Input, Output>,
    input: Input,
    call: () => Promise<Output>,
    expected?: readonly ErrorCode[],
  ): Promise<Attempt<Output>> {
    const open = history.begin(input);
    const result = await this.attempt(what, call(), expected);
    if (result.ending === 'ok') open.ok(result.value);
    else if (result.ending === 'fail') open.fail();
    return result;
  }

  /** Waits for a loop that is stopped by an abort signal. */
  async follow(loop: Promise<void>): Promise<void> {
    await attempt(this.#context, loop, ['ABORTED']);
  }

  anyConsistency(): Consistency {
    return this.random.pick(LEVELS);
  }

  signalAfter(ms: number): AbortSignal {
    const controller = new AbortController();
    void this.#context.sleep(ms).then(() => controller.abort());
    return controller.signal;
  }

  /** Waits for 1 ms, until the next beat, or for a random time. */
  rest(): Promise<void> {
    const toBeat = BEAT_MS - (this.#context.nowMs() % BEAT_MS) + this.random.below(3);
    return this.#context.sleep(this.random.pick([1, toBeat, toBeat, this.random.below(BEAT_MS)]));
  }
}

/** The nodes to pick from. The observer has the same weight as all of them together. */
function targetsOf({ nodes, observer }: WorkloadContext): readonly number[] {
  return observer === undefined ? nodes : [...nodes, ...nodes.map(() => observer)];
}

/** Creates `count` actors. Each repeats `step` during the fault phase, and once more after it. */
export function actors(
  context: WorkloadContext,
  role: string,
  count: number,
  step: (actor: Actor) => Promise<unknown>,
): (() => Promise<void>)[] {
  return Array.from({ length: count }, (_, number) => async () => {
    const actor = new Actor(context, `${role} ${number}`);
    for (let isLast = false; !isLast;) {
      await actor.rest();
      isLast = !context.running;
      await step(actor);
    }
    await context.sleep(SETTLE_MS);
  });
}

/** One client pinned to each node. */
export function clientsAtEachNode(context: WorkloadContext): Client[] {
  return context.nodes.map((node) => context.connect({ nodes: [node], followLeader: false }));
}
