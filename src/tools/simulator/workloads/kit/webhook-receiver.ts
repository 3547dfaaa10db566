/**
 * A webhook receiver that is slow and unreliable during the fault phase. Oracle: it receives the
 * listeners' sequence, in order and at least once, and a message id always has the same events.
 */
import type { ChangeEvent } from '../../../../client/modules/changes/client.ts';
import { demand, type Receiver, Violation, type WorkloadContext } from '../../contract.ts';
import type { Random } from '../../virtual/random.ts';
import { demandEqual } from './oracles.ts';

/** Covers the sender's longest backoff, plus the delivery of its backlog. */
const TIMEOUT_MS = 120_000;
const DELAYS_MS = [2, 2, 20, 300, 3000];

export class WebhookReceiver {
  readonly #context: WorkloadContext;
  readonly #random: Random;
  readonly #bodies = new Map<string, string>();
  /** The events of each accepted request, whether or not the sender saw a success. */
  readonly #taken: ChangeEvent[][] = [];
  #isChecked = false;

  constructor(context: WorkloadContext) {
    this.#context = context;
    this.#random = context.random.split('hook');
  }

  readonly receive: Receiver = async ({ id, body }) => {
    const [context, random] = [this.#context, this.#random];
    await context.sleep(context.running ? random.pick(DELAYS_MS) : 2);
    // A restore may follow the check, and starts a different history.
    if (this.#isChecked) return true;
    demandEqual(`the body of message ${id}`, body, this.#bodies.get(id) ?? body);
    this.#bodies.set(id, body);
    demand(id.includes(`_${JSON.parse(body).cluster}_`), () => `message ${id} names no cluster`);
    const fails = context.running && random.chance(0.2);
    if (!fails || random.chance(0.5)) {
      const { events, gap } = JSON.parse(body);
      demand(gap === undefined, () => `message ${id} reports a gap: ${gap}`);
      this.#taken.push(events);
      context.count('posts');
    }
    return !fails;
  };

  /** Waits for the last of `events`, the full sequence that a listener received, and compares. */
  async check(events: readonly { readonly id: string }[]): Promise<void> {
    const context = this.#context;
    const last = events.at(-1)!.id;
    const until = context.nowMs() + TIMEOUT_MS;
    while (!this.#taken.some((taken) => taken.some(({ id }) => id === last))) {
      if (context.nowMs() > until) throw new Violation(`the webhook did not reach event ${last}`);
      await context.sleep(100);
    }
    this.#isChecked = true;
    const positions = new Map(events.map(({ id }, at) => [id, at]));
    let reached = 0;
    for (const event of this.#taken.flat()) {
      if (reached === events.length) return;
      const at = positions.get(event.id) ?? Infinity;
      demand(
        at <= reached,
        () => `the webhook got event ${event.id} before ${events[reached]!.id}`,
      );
      demandEqual(`event ${event.id} of the webhook`, event, events[at]);
      if (at === reached) reached++;
    }
  }
}
