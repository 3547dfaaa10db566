/** A durable cache: conditions, `take`, versions and lives. Oracles: linearizability; versions grow; a life ends, and not early. */
import type { Workload, WorkloadContext, WorkloadRun } from '../contract.ts';
import { actors } from './kit/actor.ts';
import { CacheRegisters } from './kit/cache-registers.ts';

/** See the file's comment. */
export const cache: Workload = { name: 'cache', level: 2, create };

function create(context: WorkloadContext): WorkloadRun {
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
