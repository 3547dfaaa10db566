/** Mistakes in counters, locks, caches, topics and the change feed. */
import { type Mutant, nodes } from '../mutant.ts';

/** `npm test` hunts the first. */
export const MODULES: readonly Mutant[] = [
  {
    name: 'the fence lets a token pass that has lost its lock',
    file: 'src/modules/locks/state.ts',
    find: 'place.token === token',
    put: 'place.token >= token',
    runs: nodes({ workloads: ['locks'] }),
  },
  {
    name: 'tokens begin anew when a lock is free',
    file: 'src/modules/locks/state.ts',
    find: '((locks.get(LAST_TOKEN) as number | undefined) ?? 0) + 1',
    put: '(places.at(-1)?.token ?? 0) + 1',
    runs: nodes({ workloads: ['locks'] }),
  },
  {
    name: 'a semaphore lets one too many in',
    file: 'src/modules/locks/state.ts',
    find: 'if (holders >= most) break;',
    put: 'if (holders >= most + Number(most > 1)) break;',
    runs: nodes({ workloads: ['locks'] }),
  },
  {
    name: 'a client counts its lease from the answer',
    file: 'src/modules/lease.ts',
    find: 'endsAt = now + ttlMs;',
    put: 'endsAt = clock.monotonicMs() + ttlMs;',
    runs: nodes({ workloads: ['locks'], faults: ['slow', 'clog'] }),
  },
  {
    name: 'a new leader shortens leases by its calendar',
    file: 'src/node/writes/stamps.ts',
    find: 'isAlone && isRaised && ',
    put: 'isRaised && ',
    runs: nodes({ workloads: ['locks'], faults: ['clock-jump', 'transfer'] }),
  },
  {
    name: "times to live follow the leader's calendar",
    file: 'src/node/writes/stamps.ts',
    find: 'elapsed: this.#last.elapsed + passed,',
    put: 'elapsed: this.#last.elapsed + Math.max(passed, this.#last.wall && Math.floor(this.#clock.wallMs()) - this.#last.wall),',
    runs: nodes({ workloads: ['cache'], faults: ['clock-jump'] }),
  },
  {
    name: 'a counter passes its lower bound',
    file: 'src/modules/counters/state.ts',
    find: 'if (sum < min || sum > max) {',
    put: 'if (sum > max) {',
    runs: nodes({ workloads: ['counters'] }),
  },
  {
    name: 'a command does not see those before it in its entry',
    file: 'src/state-machine/module-records.ts',
    find: 'if (changed !== undefined) return changed ?? undefined;',
    put: 'if (changed === null) return undefined;',
    runs: nodes({ workloads: ['counters'] }),
  },
  {
    name: 'a cache takes any version for the one that was asked for',
    file: 'src/modules/cache/rules.ts',
    find: "=== (condition === 'absent' ? 0 : condition)",
    put: "=== 0 === (condition === 'absent' || condition === 0)",
    runs: nodes({ workloads: ['cache'] }),
  },
  {
    name: 'a time to live is lost when it is to be kept',
    file: 'src/modules/cache/rules.ts',
    find: 'keepsTtl && old !== undefined ? old.endsAt : at.elapsed + ttlMs',
    put: 'at.elapsed + ttlMs',
    runs: nodes({ workloads: ['cache'] }),
  },
  {
    name: 'a volatile read runs before its index is applied',
    file: 'src/node/volatile/reads.ts',
    find: 'if (waiting.index > index) return;',
    put: 'if (waiting.index === Infinity) return;',
    runs: nodes({ workloads: ['volatile'], faults: ['lossy', 'slow'] }),
  },
  {
    name: 'a listener that goes on within an entry misses the rest of it',
    file: 'src/modules/topics/pages.ts',
    find: 'next?.index === index ?',
    put: 'false ?',
    runs: nodes({ workloads: ['topics'] }),
  },
  {
    name: 'a receipt that has run out lets its transaction pass',
    file: 'src/modules/topics/groups.ts',
    find: 'if (!was && strict) throw lost(key);',
    put: '',
    runs: nodes({ workloads: ['topics'] }),
  },
  {
    name: 'the feed tells of rows that were rolled back',
    file: 'src/state-machine/database/savepoint.ts',
    find: 'context.capture?.undo(noted!);',
    put: '',
    runs: nodes({ workloads: ['feed'] }),
  },
];
