/** The clients of a workload: which nodes they ask, how long they wait, and the rhythm of their calls. */
import type { Client } from '../../../client/contract.ts';
import type { Consistency } from '../../../node/contract.ts';
import type { Random } from '../../../runtime/virtual/random.ts';
import type { ErrorCode } from '../../../wire/error.ts';
import type { History } from '../../checkers/history.ts';
import type { WorkloadContext } from '../../contract.ts';
import { type Attempt, attempt } from './attempt.ts';

/** Actors often wake together at multiples of this, so that their calls meet, milliseconds. */
const BEAT_MS = 400;
/** What a client has given up on may still be on its way for so long, milliseconds. */
const SETTLE_MS = 2000;
/** Shorter than an election, about as long, and longer than most faults. */
const TIMEOUTS_MS = [250, 1000, 3000, 10_000];
const LEVELS: readonly Consistency[] = ['linearizable', 'session', 'stale', { maxLagMs: 500 }];

/** One client with a stream of chance of its own. Some stay at one node or the observer: they are the ones that ask a deposed leader. */
export class Actor {
  readonly db: Client;
  readonly random: Random;
  readonly #context: WorkloadContext;

  /** Without `db` it connects in a way of its own. */
  constructor(context: WorkloadContext, name: string, db?: Client) {
    const random = context.random.split(name);
    const nodes = random.chance(0.4) ? [random.pick(placesOf(context))] : undefined;
    const followLeader = nodes === undefined && random.chance(0.6);
    this.db = db ?? context.connect({ nodes, followLeader, timeoutMs: random.pick(TIMEOUTS_MS) });
    this.random = random;
    this.#context = context;
  }

  /** Waits for a call, and counts it as `what` if it succeeds. */
  async attempt<T>(
    what: string,
    call: Promise<T>,
    expected?: readonly ErrorCode[],
  ): Promise<Attempt<T>> {
    const result = await attempt(this.#context, call, expected);
    this.#context.count({ ok: what, fail: 'failed', unknown: 'unknown' }[result.ending]);
    return result;
  }

  /** Makes a call, and writes it into a history. */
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

  /** Waits for a loop that ends by a signal. */
  async follow(loop: Promise<void>): Promise<void> {
    await attempt(this.#context, loop, ['ABORTED']);
  }

  /** Any level of consistency. */
  anyConsistency(): Consistency {
    return this.random.pick(LEVELS);
  }

  /** A signal that fires after `ms`. */
  signalAfter(ms: number): AbortSignal {
    const controller = new AbortController();
    void this.#context.sleep(ms).then(() => controller.abort());
    return controller.signal;
  }

  /** Not at all, until the next beat, or for a while. */
  rest(): Promise<void> {
    const toBeat = BEAT_MS - (this.#context.nowMs() % BEAT_MS) + this.random.below(3);
    return this.#context.sleep(this.random.pick([1, toBeat, toBeat, this.random.below(BEAT_MS)]));
  }
}

/** The nodes, and the observer as often as all of them together. */
function placesOf({ nodes, observer }: WorkloadContext): readonly number[] {
  return observer === undefined ? nodes : [...nodes, ...nodes.map(() => observer)];
}

/** So many actors, each of which takes steps while the faults last and one more afterwards. */
export function actors(
  context: WorkloadContext,
  role: string,
  count: number,
  step: (actor: Actor) => Promise<unknown>,
): (() => Promise<void>)[] {
  return Array.from({ length: count }, (_, number) => async () => {
    const actor = new Actor(context, `${role} ${number}`);
    for (let isLast = false; !isLast; ) {
      await actor.rest();
      isLast = !context.running;
      await step(actor);
    }
    await context.sleep(SETTLE_MS);
  });
}

/** A client for each node, which asks no other. */
export function clientsAtEachNode(context: WorkloadContext): Client[] {
  return context.nodes.map((node) => context.connect({ nodes: [node], followLeader: false }));
}
