/** Ways for a parked live query to miss a change. */
import { type Mutant, nodes, OFTEN } from '../mutant.ts';

const CALM = nodes({
  workloads: ['parked'],
  faults: [],
  swarm: { voters: 1, learners: 0, threads: 'all' },
});

export const LIVE_QUERIES: readonly Mutant[] = [
  {
    name: 'a trace omits the interior pages of tables',
    file: 'wasm/sqlite/vfs.ts',
    find: 'this.#trace(page);\n    return',
    put: 'if (out[0] !== 5) this.#trace(page);\n    return',
    runs: CALM,
  },
  {
    name: 'a trace omits the overflow pages that are read directly',
    file: 'wasm/sqlite/vfs.ts',
    find: 'this.#trace(page);\n    return',
    put: 'if (out[0] !== 0) this.#trace(page);\n    return',
    runs: CALM,
  },
  {
    name: 'a trace starts with a warm cache',
    file: 'wasm/sqlite/vfs.ts',
    find: 'this.#traced = new Set();',
    put: 'this.#traced = new Set([1]); this.#instance.setWord(WORD.header, epoch);',
    runs: CALM,
  },
  {
    name: 'a commit reports only its last page',
    file: 'wasm/page-store/volumes/committed-pages.ts',
    find: 'written?.add(page);',
    put: 'written = new Set([page]);',
    runs: CALM,
  },
  {
    name: 'a write unparks instead of its commit',
    file: 'wasm/page-store/volumes/committed-pages.ts',
    find: 'written?.add(page);',
    put: 'listener(new Set([page]));',
    runs: CALM,
  },
  {
    name: 'a page forgets its other readers',
    file: 'src/node/live/parking.ts',
    find: 'readers instanceof Set && readers.size > 1',
    put: 'false',
    runs: CALM,
  },
  {
    name: 'a query without a waiting subscriber stays parked',
    file: 'src/node/live/parking.ts',
    find: 'for (const parking of readers) parking.unpark();',
    put: 'for (const parking of readers) parking.live.isFollowed && parking.unpark();',
    runs: CALM,
  },
  {
    name: 'a query skips the entry that unparks it',
    file: 'src/node/live/parking.ts',
    find: 'index.machine.applied.index;',
    put: 'index.machine.applied.index + 1;',
    runs: CALM,
  },
  {
    name: 'a parked query ignores a schema change',
    file: 'src/node/live/live-query.ts',
    find: "if (hasChanged(machine, '', this.#index)) return false;",
    put: '',
    runs: CALM,
  },
  {
    name: 'a parked query ignores a snapshot',
    file: 'src/node/live/live-query.ts',
    find: 'machine !== this.#machine',
    put: '(machine !== this.#machine && !this.parking.isParked)',
    runs: nodes({ workloads: ['parked'], faults: ['isolate'], swarm: { checkpoint: OFTEN } }),
  },
];
