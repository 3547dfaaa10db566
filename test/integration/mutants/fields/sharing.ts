/** Mistakes in the rights of actions, in pulls and in shared devices. */
import { type Mutant, nodes, type Runs } from '../mutant.ts';

/** The faults of devices and their links are part of every such run. */
const DEVICES: Runs = {
  ...nodes({ faults: ['slow'], swarm: { faultsMs: 5000, learners: 0, threads: 'none' } }),
  kind: 'sharing',
};

/** Every run ends with a release on the healed cluster. */
const RELEASES: Runs = { ...DEVICES, swarm: { ...DEVICES.swarm, faultsMs: 500, restMs: 300 } };

export const SHARING: readonly Mutant[] = [
  {
    name: 'the fence ignores deleted rows',
    file: 'src/features/devices/apply/fence.ts',
    find: '(!this.#owns(table, hasBefore, hasAfter))',
    put: '(hasAfter && !this.#owns(table, hasBefore, hasAfter))',
    runs: DEVICES,
  },
  {
    name: 'only devices check the membership of a caller',
    file: 'src/features/devices/apply/action.ts',
    find: 'rules.roles === null ||',
    put: '!rules.isDevice ||',
    runs: DEVICES,
  },
  {
    name: 'a pull keeps the groups of a removed member',
    file: 'src/features/devices/sharing/node/scopes.ts',
    find: 'const roles = new Map<Scope, string[]>();',
    put: 'const roles = new Map([...(held ?? [])].map((scope) => [scope, []]));',
    runs: DEVICES,
  },
  {
    name: 'a response is applied although an epoch began during its pull',
    file: 'src/features/devices/sharing/device/puller.ts',
    find: ' && !lacksEpoch',
    put: '',
    runs: DEVICES,
  },
  {
    name: 'an invalid definition rejects a queued call',
    file: 'src/features/devices/apply/user-upload.ts',
    find: 'isNotReady(error) || isFull(error)',
    put: 'isFull(error)',
    runs: DEVICES,
  },
  {
    name: "resume sends another user's calls",
    file: 'src/features/devices/offline/device.ts',
    find: 'if (this.#isOtherUser) {',
    put: 'if (false) {',
    runs: DEVICES,
  },
  {
    name: 'another login sees the stored rows',
    file: 'src/features/devices/sharing/device/replica.ts',
    find: "if (isNew && stored !== '' && stored !== subject) {",
    put: 'if (false) {',
    runs: DEVICES,
  },
  {
    name: 'a forbidden call delays its upload',
    file: 'src/features/devices/apply/user-upload.ts',
    find: 'isNotReady(error) || isFull(error)',
    put: "isNotReady(error) || isFull(error) || (!isDevice && error.code === 'FORBIDDEN')",
    runs: DEVICES,
  },
  {
    name: 'an invalid action stops pulls',
    file: 'src/features/devices/sharing/node/rules.ts',
    find: 'if (misfits.tables) return',
    put: 'if (problems.length > 0) return',
    runs: RELEASES,
  },
  {
    name: 'an invalid action delays the calls before it',
    file: 'src/features/devices/offline/uploader.ts',
    find: 'this.#maxWrites = 1;',
    put: ';',
    runs: RELEASES,
  },
  {
    name: 'migrate does not report an invalid action',
    file: 'src/features/devices/sharing/client/invalidated.ts',
    find: 'actions: [...actions.keys()]',
    put: 'actions: []',
    runs: RELEASES,
  },
  {
    name: 'a read does not wait for a new schema',
    file: 'src/observer/schema-check.ts',
    find: 'error === null || !isUnknownName(error)',
    put: 'true',
    runs: RELEASES,
  },
  {
    name: 'a call does not wait for a new action or argument',
    file: 'src/features/devices/offline/device.ts',
    find: 'if (mayStop && isUnknownName(error)) break;',
    put: '',
    runs: RELEASES,
  },
  {
    name: 'a call passes one that waits for a new action',
    file: 'src/features/devices/offline/sync-client.ts',
    find: 'this.#awaitSchema(group.slice(ran))',
    put: 'this.#awaitSchema(group.slice(ran).reverse())',
    runs: RELEASES,
  },
  {
    name: 'a device takes its stored schema for the newest',
    file: 'src/features/devices/sharing/device/checked-replica.ts',
    find: 'waitingPulls > before ||',
    put: 'true ||',
    runs: RELEASES,
  },
  {
    name: 'an idle device does not ask for a newer schema',
    file: 'src/features/devices/sharing/device/checked-replica.ts',
    find: 'replica.refresh(null);',
    put: '',
    runs: RELEASES,
  },
  {
    name: 'an offline device reports a new name as wrong',
    file: 'src/observer/unknown-names.ts',
    find: 'retryable: true',
    put: 'retryable: false',
    runs: RELEASES,
  },
];
