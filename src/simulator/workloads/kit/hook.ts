/**
 * The receiver of a webhook, which is slow and fails while faults last. Oracle: it gets the sequence that listeners get, in order and at
 * least once, and one id always brings the same events.
 */
import type { ChangeEvent } from '../../../modules/changes/client.ts';
import type { Random } from '../../../runtime/virtual/random.ts';
import { type Receiver, Violation, type WorkloadContext } from '../../contract.ts';
import { demand, demandEqual } from './oracles.ts';

/** The longest pause of a sender, and time for what has gathered behind it; milliseconds. */
const PATIENCE_MS = 120_000;
const DELAYS_MS = [2, 2, 20, 300, 3000];

/** See the file's comment. */
export class Hook {
  readonly #context: WorkloadContext;
  readonly #random: Random;
  readonly #bodies = new Map<string, string>();
  /** The events of each request that it has taken, whether the sender heard of that or not. */
  readonly #taken: ChangeEvent[][] = [];
  #isJudged = false;

  constructor(context: WorkloadContext) {
    this.#context = context;
    this.#random = context.random.split('hook');
  }

  readonly receive: Receiver = async ({ id, body }) => {
    const [context, random] = [this.#context, this.#random];
    await context.sleep(context.running ? random.pick(DELAYS_MS) : 2);
    // A restore may follow, which begins another history.
    if (this.#isJudged) return true;
    demandEqual(`the body of message ${id}`, body, this.#bodies.get(id) ?? body);
    this.#bodies.set(id, body);
    const fails = context.running && random.chance(0.2);
    if (!fails || random.chance(0.5)) {
      const { events, gap } = JSON.parse(body);
      demand(gap === undefined, () => `message ${id} reports a gap: ${gap}`);
      this.#taken.push(events);
      context.count('posts');
    }
    return !fails;
  };

  /** Waits for the last of `events`, which are all that a listener got, and judges. */
  async check(events: readonly { readonly id: string }[]): Promise<void> {
    const context = this.#context;
    const last = events.at(-1)!.id;
    const until = context.nowMs() + PATIENCE_MS;
    while (!this.#taken.some((taken) => taken.some(({ id }) => id === last))) {
      if (context.nowMs() > until) throw new Violation(`the webhook did not reach event ${last}`);
      await context.sleep(100);
    }
    this.#isJudged = true;
    const places = new Map(events.map(({ id }, at) => [id, at]));
    let reached = 0;
    for (const event of this.#taken.flat()) {
      if (reached === events.length) return;
      const at = places.get(event.id) ?? Infinity;
      demand(
        at <= reached,
        () => `the webhook got event ${event.id} before ${events[reached]!.id}`,
      );
      demandEqual(`event ${event.id} of the webhook`, event, events[at]);
      if (at === reached) reached++;
    }
  }
}
