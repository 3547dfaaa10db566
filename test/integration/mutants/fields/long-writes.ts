/** Mistakes in deferring, trying, cancelling and spilling long writes. */
import { type Mutant, nodes } from '../mutant.ts';

const workloads = ['long-writes'];
const swarm = { threads: 'all', learners: 0 } as const;
const CALM = nodes({ workloads, faults: [], swarm });
/** A follower with a thread adopts its own trial. One without applies the long command within its budget. */
const REPLAYS = nodes({ workloads, faults: [], swarm: { ...swarm, threads: 'some' } });
const FAILOVERS = nodes({ workloads, faults: ['deposed', 'transfer', 'reset'], swarm });

/** `npm test` hunts the first. */
export const LONG_WRITES: readonly Mutant[] = [
  {
    name: "followers ignore the trial's time and seed",
    file: 'src/state-machine/database/database.ts',
    find: 'long ?? admission.header',
    put: 'admission.header',
    runs: CALM,
  },
  {
    name: 'a deferred write stays unresolved, so its retry is applied too',
    file: 'src/node/transactions/long-writes.ts',
    find: '? encodeCommand(command, command.body,',
    put: '? encodeCommand(NO_SESSION, command.body,',
    runs: FAILOVERS,
  },
  {
    name: 'a trial is adopted although its counter has changed',
    file: 'src/state-machine/database/offload.ts',
    find: 'const isValid = equalBytes(',
    put: 'const isValid = true || equalBytes(',
    runs: CALM,
  },
  {
    name: 'a cancelled trial continues, and its pages are kept',
    file: 'src/state-machine/database/trial.ts',
    find: 'if (this.#done !== null) this.#thread.cancel();',
    put: 'if (this.#done !== null) this.#prepared = null;',
    runs: CALM,
  },
  {
    name: 'a write that an operator cancelled is tried again',
    file: 'src/node/transactions/long-writes.ts',
    find: 'job.failure ??= error;',
    put: '',
    runs: CALM,
  },
  {
    name: 'a later write of the session overtakes a deferred one',
    file: 'src/state-machine/sessions/admission.ts',
    find: 'if (mustWait)',
    put: 'if (false)',
    runs: CALM,
  },
  {
    name: 'a write with few steps may use any amount of fuel',
    file: 'src/state-machine/database/budgets.ts',
    find: '? fuel.limit(writer, long)',
    put: '? Infinity',
    runs: CALM,
  },
  {
    name: "the budget of a long command does not cover its trial's fuel",
    file: 'src/state-machine/database/database.ts',
    find: 'Math.ceil(fuel.used / LONG_FUEL_PER_STEP)',
    put: '0',
    runs: REPLAYS,
  },
  {
    name: "FTS5's work at the commit uses no fuel",
    file: 'src/state-machine/database/database.ts',
    find: 'mayHaveWork) this.#flush();',
    put: 'false) this.#flush();',
    runs: CALM,
  },
  {
    name: 'a failing statement of a batch uses no fuel',
    file: 'src/state-machine/database/savepoint.ts',
    find: 'writer.useFuel(HOST_FUEL.failure);',
    put: '',
    runs: CALM,
  },
  {
    name: 'a regular expression is charged for its worst case instead of its fuel',
    file: 'wasm/functions/patterns.ts',
    find: 'this.#linked.instance.meter.isRunning',
    put: 'false',
    runs: CALM,
  },
  {
    name: 'the rollback journal is read from the open transaction',
    file: 'wasm/sqlite/temp-files.ts',
    find: 'this.#store.read(this.#store.epoch,',
    put: 'this.#store.read(Infinity,',
    runs: CALM,
  },
  {
    name: 'a spilled journal is read from the start of each block',
    file: 'wasm/sqlite/temp-files.ts',
    find: 'part(this.#space.bytes(slot), start, length)',
    put: 'part(this.#space.bytes(slot), 0, length)',
    runs: CALM,
  },
];
