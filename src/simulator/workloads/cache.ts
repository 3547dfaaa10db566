/**
 * A durable cache: conditions, versions and lives, or in a share of the runs eviction. The two exclude each other, since the room
 * for entries is a setting of the whole cluster.
 */
import type { Workload, WorkloadContext, WorkloadRun } from '../contract.ts';
import { actors } from './kit/actor.ts';
import { CacheRegisters } from './kit/cache-registers.ts';
import { evicting } from './kit/eviction.ts';

/** See the file's comment. */
export const cache: Workload = {
  name: 'cache',
  level: 2,
  create: (context) => (context.random.chance(0.3) ? evicting(context) : spacious(context)),
};

function spacious(context: WorkloadContext): WorkloadRun {
  const registers = new CacheRegisters(context, false);
  return {
    async setup() {},
    actors: actors(context, 'user', 5, (actor) => registers.step(actor)),
    async check() {
      await registers.readAll();
      registers.check();
    },
  };
}
