/** Mistakes in the records and horizons of short idempotency keys. */
import { type Mutant, nodes } from '../mutant.ts';

const KEYS = 'src/state-machine/sessions/short-keys.ts';
const HORIZONS = 'src/state-machine/sessions/key-horizons.ts';
const CALM = nodes({ workloads: ['short-keys'], faults: [] });

export const SHORT_KEYS: readonly Mutant[] = [
  {
    name: 'a dropped record does not raise the horizon',
    file: KEYS,
    find: 'this.horizons.raise(nameHash, must(dateOfShortKey(key)), this.#cluster.elapsed);',
    put: '',
    runs: CALM,
  },
  {
    name: 'a refused key does not raise the horizon',
    file: KEYS,
    find: 'this.horizons.raise(nameHash, date, this.#cluster.elapsed);',
    put: '',
    runs: CALM,
  },
  {
    name: 'a key at the horizon is admitted',
    file: KEYS,
    find: 'date <= horizon.date',
    put: 'date < horizon.date',
    runs: CALM,
  },
  {
    name: 'a slow clock lowers the horizon',
    file: HORIZONS,
    find: 'Math.max(date, old?.date ?? date)',
    put: 'date',
    runs: CALM,
  },
  {
    name: 'the record of a key is not found for its retry',
    file: KEYS,
    find: 'this.#running.get(request.key) ?? this.#stored(request.key)',
    put: 'this.#running.get(request.key)',
    runs: CALM,
  },
];
