/**
 * A durable cache with conditions, `take`, versions and TTLs. Oracles: linearizability, increasing
 * versions, and expiry that is never early.
 */
import type { Workload, WorkloadContext, WorkloadRun } from '../contract.ts';
import { actors } from './kit/actor.ts';
import { CacheRegisters } from './kit/cache-registers.ts';

export const cache: Workload = { name: 'cache', create };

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
