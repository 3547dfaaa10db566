/** Mistakes in the rights of actions, in pulls and in shared devices. */
import { type Mutant, nodes, type Runs } from '../mutant.ts';

/** The faults of devices and their links are part of every such run. */
const DEVICES: Runs = {
  ...nodes({ faults: ['slow'], swarm: { faultsMs: 5000, learners: 0, threads: 'none' } }),
  kind: 'sharing',
};

export const SHARING: readonly Mutant[] = [
  {
    name: 'the fence ignores deleted rows',
    file: 'src/state-machine/steps/sharing/fence.ts',
    find: '(!this.#owns(table, hasBefore, hasAfter))',
    put: '(hasAfter && !this.#owns(table, hasBefore, hasAfter))',
    runs: DEVICES,
  },
  {
    name: 'only devices check the membership of a caller',
    file: 'src/state-machine/steps/sharing/action.ts',
    find: 'rules.roles === null ||',
    put: '!rules.isDevice ||',
    runs: DEVICES,
  },
  {
    name: 'a pull keeps the groups of a removed member',
    file: 'src/node/sharing/scopes.ts',
    find: 'const roles = new Map<Scope, string[]>();',
    put: 'const roles = new Map([...(held ?? [])].map((scope) => [scope, []]));',
    runs: DEVICES,
  },
  {
    name: 'a response is applied although an epoch began during its pull',
    file: 'src/offline/shared/puller.ts',
    find: ' && !lacksEpoch',
    put: '',
    runs: DEVICES,
  },
  {
    name: 'an invalid definition rejects a queued call',
    file: 'src/state-machine/steps/sharing/user-upload.ts',
    find: 'isNotReady(error) || isFull(error)',
    put: 'isFull(error)',
    runs: DEVICES,
  },
  {
    name: "resume sends another user's calls",
    file: 'src/offline/device.ts',
    find: 'if (this.sharing && this.#isOtherUser) {',
    put: 'if (false) {',
    runs: DEVICES,
  },
  {
    name: 'another login sees the stored rows',
    file: 'src/offline/shared/replica.ts',
    find: "if (isNew && stored !== '' && stored !== subject) {",
    put: 'if (false) {',
    runs: DEVICES,
  },
  {
    name: 'a forbidden call delays its upload',
    file: 'src/state-machine/steps/sharing/user-upload.ts',
    find: 'isNotReady(error) || isFull(error)',
    put: "isNotReady(error) || isFull(error) || (!isDevice && error.code === 'FORBIDDEN')",
    runs: DEVICES,
  },
];
