/** Mistakes in how the feature level rises. */
import { type Mutant, nodes } from '../mutant.ts';

/** `npm test` hunts the first. */
export const UPGRADES: readonly Mutant[] = [
  {
    name: 'the level rises when one member can apply it',
    file: 'src/node/members/feature-levels.ts',
    find: 'Math.min(...ranges',
    put: 'Math.max(...ranges',
    runs: nodes({ workloads: ['ids'], faults: ['kill'], swarm: { upgrade: true } }),
  },
  {
    name: 'the level rises while a member is away',
    file: 'src/node/members/feature-levels.ts',
    find: 'if (range === null) return null;',
    put: 'if (range === null) continue;',
    runs: nodes({ workloads: ['ids'], faults: ['kill', 'isolate'], swarm: { upgrade: true } }),
  },
  {
    name: 'learners are not asked',
    file: 'src/node/members/feature-levels.ts',
    find: 'const range = this.#rangeOf(replica);\n      if (range === null) return null;',
    put: 'const range = this.#node.replica.raft.membership.learners.includes(replica) ? FEATURE_LEVELS : this.#rangeOf(replica);\n      if (range === null) return null;',
    runs: nodes({
      workloads: ['ids'],
      faults: ['kill'],
      swarm: { upgrade: true, voters: 1, learners: 1 },
    }),
  },
  {
    name: 'a cluster of older nodes is founded at the newest level',
    file: 'src/node/members/joining.ts',
    find: 'commonLevel(hellos.map((hello) => hello?.levels ?? [1, LEVEL_FLOOR]))',
    put: 'LEVEL_FLOOR + 1',
    runs: nodes({ workloads: ['ids'], faults: ['kill'], swarm: { upgrade: true } }),
  },
  {
    name: 'the level is not in a checkpoint',
    file: 'src/state-machine/settings/state.ts',
    find: 'if (level >= Since.featureLevels) yield [encodeName(LEVEL_KEY), encodeValue(level)];',
    put: '',
    runs: nodes({ workloads: ['ids'], faults: ['kill', 'crash'], swarm: { upgrade: true } }),
  },
  {
    name: 'a checkpoint opens on the configured engine',
    file: 'src/state-machine/state-machine.ts',
    find: 'this.setEngine(checkpoint.meta.engine);',
    put: '',
    runs: nodes({ workloads: ['random-sql'], faults: ['engine-switch', 'kill'] }),
  },
  {
    name: 'an engine switch does not reach the writer',
    file: 'src/state-machine/database-state.ts',
    find: 'this.#connections?.sql.setEngine(engine);',
    put: 'if (this.#host.index === 0) this.#connections?.sql.setEngine(engine);',
    runs: nodes({ workloads: ['random-sql'], faults: ['engine-switch', 'kill'] }),
  },
  {
    name: 'VACUUM renumbers rows at level 4',
    file: 'src/state-machine/database/vacuum.ts',
    find: 'writer.keepingRowids(run)',
    put: 'run()',
    runs: nodes({ workloads: ['random-sql'], faults: [] }),
  },
];
