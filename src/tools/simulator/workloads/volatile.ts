/**
 * A volatile cache, with large values that force log compaction. Oracles: one key is linearizable
 * within each epoch, and versions increase across epochs. A run without a cache loss must also pass
 * the durable cache's oracles.
 */
import type { Client } from '../../../client/contract.ts';
import type { Cache } from '../../../client/modules/cache/client.ts';
import { checkEpochs, epochOf, type Found } from '../checkers/epochs.ts';
import { History } from '../checkers/history.ts';
import type { Workload, WorkloadContext, WorkloadRun } from '../contract.ts';
import { type Actor, actors, clientsAtEachNode } from './kit/actor.ts';
import { eventually } from './kit/attempt.ts';
import { CacheRegisters } from './kit/cache-registers.ts';
import { demandGood } from './kit/oracles.ts';

const BALLAST = new Uint8Array(30_000);

export const volatile: Workload = { name: 'volatile', create };

function cacheOf(db: Client): Cache {
  return db.cache('epochs', { volatile: true });
}

async function ask(db: Client, value: number | null): Promise<Found> {
  if (value === null) {
    const entry = await cacheOf(db).getEntry('x');
    return { saw: Number(entry?.value ?? 0), version: entry?.version ?? 0 };
  }
  const { previous = 0, version } = await cacheOf(db).swap('x', value);
  return { saw: Number(previous), version };
}

function create(context: WorkloadContext): WorkloadRun {
  const registers = new CacheRegisters(context, true);
  const history = new History<number | null, Found>();
  let firstEpoch = 0;
  let values = 0;

  function step(actor: Actor): Promise<unknown> {
    const { db, random } = actor;
    if (random.chance(0.2))
      return actor.attempt('ballast', cacheOf(db).set(`${random.below(4)}`, BALLAST));
    const value = random.chance(0.5) ? ++values : null;
    return actor.record(value ? 'swaps' : 'gets', history, value, () => ask(db, value));
  }

  /** Returns the epoch. */
  function swapAt(db: Client): Promise<number> {
    return eventually(context, 'a volatile write', async () => {
      const call = history.begin(++values);
      const found = await ask(db, values);
      call.ok(found);
      return epochOf(found.version);
    });
  }

  return {
    async setup() {
      firstEpoch = await swapAt(context.connect());
    },
    actors: [
      ...actors(context, 'swapper', 3, step),
      ...actors(context, 'user', 3, (actor) => registers.step(actor)),
    ],
    async check() {
      await registers.readAll();
      let lastEpoch = 0;
      for (const db of clientsAtEachNode(context)) lastEpoch = await swapAt(db);
      demandGood(checkEpochs(history.calls));
      if (lastEpoch === firstEpoch) registers.check();
      context.count(lastEpoch === firstEpoch ? 'runs without a loss' : 'runs with a loss');
    },
  };
}
