/**
 * A topic with short retention, and listeners that disconnect for long. Each event also has a row,
 * so the full sequence is known.
 * Oracle: a listener receives the next event or `INDEX_GONE`, never a silent gap. The error occurs
 * only if the next event may have expired.
 */
import type { TopicEvent } from '../../../client/modules/topics/client.ts';
import { demand, type Workload, type WorkloadContext, type WorkloadRun } from '../contract.ts';
import { type Actor, actors } from './kit/actor.ts';
import { attempt, columnOf } from './kit/attempt.ts';
import { demandEqual, Ledger } from './kit/oracles.ts';

const TOPIC = 'ticks';
const RETAINED = 12;

/**
 * The successor of event `last`: the event `next`, or `INDEX_GONE` after `sent` events had been
 * published.
 */
type Step =
  | { readonly last: number; readonly next: number }
  | { readonly last: number; readonly sent: number };

export const retention: Workload = { name: 'retention', create };

function create(context: WorkloadContext): WorkloadRun {
  const ledger = new Ledger();
  const steps: Step[] = [];
  const positions = new Map<Actor, TopicEvent<number> | undefined>();
  let sent = 0;

  /** Publishes up to three events in one entry, so that retention can cut through an entry. */
  async function publish(actor: Actor): Promise<void> {
    const ids = Array.from({ length: actor.random.between(1, 3) }, () => ledger.next());
    sent += ids.length;
    const call = actor.db.txn([
      ...ids.map((id) => ({ topic: TOPIC, notify: id })),
      { sql: 'INSERT INTO ticks VALUES (?)', many: ids.map((id) => [id]) },
    ]);
    const result = await actor.attempt('published', call);
    if (result.ending === 'fail') sent -= ids.length;
    for (const id of ids) ledger.note(id, result);
  }

  async function listen(actor: Actor): Promise<void> {
    const signal = actor.signalAfter(actor.random.between(200, 3000));
    const after = positions.get(actor)?.id ?? 0;
    for await (const event of actor.db.listen<number>(TOPIC, { after, signal })) {
      const last = positions.get(actor);
      if (last) steps.push({ last: last.value, next: event.value });
      positions.set(actor, event);
      context.count('heard');
      if (actor.random.chance(0.05)) await context.sleep(actor.random.below(1500));
    }
  }

  async function visit(actor: Actor): Promise<void> {
    const result = await attempt(context, listen(actor), ['ABORTED', 'INDEX_GONE']);
    if (result.ending === 'ok' || result.error.code !== 'INDEX_GONE') return;
    const last = positions.get(actor);
    if (last) steps.push({ last: last.value, sent });
    positions.delete(actor);
    context.count('gaps');
  }

  return {
    async setup() {
      const db = context.connect();
      await db.settings.set({ topicEvents: RETAINED });
      await db.execute('CREATE TABLE ticks (id)');
    },
    actors: [...actors(context, 'publisher', 2, publish), ...actors(context, 'listener', 3, visit)],
    async check() {
      const all = await columnOf(context, 'SELECT id FROM ticks');
      ledger.check(all);
      for (const step of steps) {
        const passed = all.indexOf(step.last) + 1;
        if ('next' in step) demandEqual(`the event after ${step.last}`, step.next, all[passed]);
        else demand(step.sent - passed > RETAINED, () => `INDEX_GONE at ${passed} of ${step.sent}`);
      }
    },
  };
}
