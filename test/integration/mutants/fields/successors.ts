/** Mistakes in the numbers of a recovered cluster. */
import { type Mutant, nodes } from '../mutant.ts';

const RENEW = 'src/node/recovery/renew-numbers.ts';
const RECOVERED = nodes({ workloads: [], faults: [], swarm: { recovery: true, faultsMs: 100 } });

export const SUCCESSORS: readonly Mutant[] = [
  {
    name: 'a recovery keeps the fencing tokens and versions',
    file: RENEW,
    find: 'raiseNumbers(database, version);',
    put: 'raiseNumbers(database, 1);',
    runs: RECOVERED,
  },
  {
    name: 'the log continues at the next index',
    file: 'src/node/recovery/create-successor.ts',
    find: 'index: floors.index,',
    put: 'index: machine.applied.index + 1,',
    runs: RECOVERED,
  },
  {
    name: 'a guard may have a lost index',
    file: RENEW,
    find: "(database.section('tables') as TableMarks).schemaChanged(index);",
    put: '',
    runs: RECOVERED,
  },
  {
    name: 'the change feed continues',
    file: RENEW,
    find: 'restartFeed(unstaged(database), index);',
    put: ';',
    runs: RECOVERED,
  },
  {
    name: 'two recoveries with a wrong clock get the same numbers',
    file: RENEW,
    find: 'randomId(entropy)',
    put: '0',
    runs: RECOVERED,
  },
  {
    name: 'the numbers depend only on the date',
    file: RENEW,
    find: 'known + passedMs * perMs',
    put: '0',
    runs: RECOVERED,
  },
  {
    name: 'a database that was lost starts its versions again',
    file: 'src/state-machine/catalog/catalog.ts',
    find: 'raiseNumbers(state, versionFloorAt(this.#host.index));',
    put: '',
    runs: RECOVERED,
  },
];
