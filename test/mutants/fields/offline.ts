/** Mistakes in the outbox of a device, its uploads and its rebases. */
import { type Mutant, nodes, RARELY } from '../mutant.ts';

const DEVICES = nodes({ workloads: ['devices'] });

/** `npm test` hunts the first. */
export const OFFLINE: readonly Mutant[] = [
  {
    name: 'a rebase runs a write that the replica contains',
    file: 'src/offline/device.ts',
    find: 'outbox.pending.values()) if (isMissing(write)) writes.push(write);',
    put: 'outbox.pending.values()) writes.push(write);',
    runs: DEVICES,
  },
  {
    name: 'a rebase leaves out a confirmed write that the replica lacks',
    file: 'src/offline/device.ts',
    find: 'if (settlement.index > index && isMissing(write)) writes.push(write);',
    put: ';',
    runs: DEVICES,
  },
  {
    name: 'a write leaves the outbox before a checkpoint has it',
    file: 'src/offline/device.ts',
    find: 'if (isRecent || settlement.index > this.#observer.storedIndex) break;',
    put: '',
    runs: nodes({ workloads: ['devices'], swarm: { checkpoint: RARELY } }),
  },
  {
    name: 'a write returns before the outbox is synced',
    file: 'src/offline/outbox-file.ts',
    find: '    }\n    file.syncAsync(done);',
    put: '    }\n    done(null);',
    runs: DEVICES,
  },
  {
    name: 'all runs of a device share an epoch',
    file: 'src/offline/device.ts',
    find: 'const id = epochPrefix(start) + hexOf(random);',
    put: "const id = this.#observer.boot.split('.')[0].padStart(32, 'f');",
    runs: DEVICES,
  },
  {
    name: 'a discarded write that was sent counts as not applied',
    file: 'src/offline/uploader.ts',
    find: 'this.sentId = Math.max(this.sentId, writes.at(-1)!.id);',
    put: '',
    runs: DEVICES,
  },
  {
    name: 'an upload that was sent again is taken for new',
    file: 'src/state-machine/database/upload.ts',
    find: 'if (sequence > this.#last) return undefined;',
    put: 'if (sequence >= this.#last) return undefined;',
    runs: DEVICES,
  },
  {
    name: 'a rejection is not recorded',
    file: 'src/state-machine/database/upload.ts',
    find: 'insert(sequence, 0, isApplied(outcome) ? null : outcome, retained);',
    put: 'insert(sequence, 0, null, retained);',
    runs: DEVICES,
  },
  {
    name: 'an upload continues after OR ROLLBACK',
    file: 'src/state-machine/database/upload.ts',
    find: 'if (isUnprotected || writer.autocommit()) throw',
    put: 'if (isUnprotected) throw',
    runs: DEVICES,
  },
  {
    name: "generated ids take the cluster's time",
    file: 'src/state-machine/database/upload.ts',
    find: 'host.idTime = time;',
    put: '',
    runs: DEVICES,
  },
  {
    name: 'a restore does not hold the outbox',
    file: 'src/offline/device.ts',
    find: "if (first !== undefined) return this.#hold('restored');",
    put: '',
    runs: nodes({ workloads: ['devices'], swarm: { backups: true } }),
  },
  {
    name: 'a write returns before the rows under it are stored',
    file: 'src/offline/device.ts',
    find: 'this.#observer.store(this.index,',
    put: 'this.#observer.store(0,',
    runs: DEVICES,
  },
  {
    name: 'random keys are uploaded without checks',
    file: 'src/offline/write-runner.ts',
    find: '[...listed, ...checks]',
    put: 'listed',
    runs: DEVICES,
  },
  {
    name: 'times count when a random key is checked',
    file: 'src/offline/keys/random-keys.ts',
    find: 'const timed = timedColumns(trace, run);',
    put: 'const timed = new Set();',
    runs: DEVICES,
  },
  {
    name: 'the statements of a queued write share their random values',
    file: 'src/state-machine/database/upload.ts',
    find: 'isSplit ? statementSeeder(context) : null',
    put: 'null',
    runs: DEVICES,
  },
  {
    name: 'only the SQL text is searched for generated ids',
    file: 'src/offline/keys/integer-ids.ts',
    find: 'if (watched.size === 0) return;',
    put: 'return;',
    runs: DEVICES,
  },
  {
    name: 'a write may use the rowid of a pending row',
    file: 'src/offline/write-runner.ts',
    find: 'guard(statement);',
    put: '',
    runs: DEVICES,
  },
  {
    name: 'an INSERT is uploaded without its column list',
    file: 'src/offline/write-runner.ts',
    find: '=> this.#withColumnList(statement)',
    put: '=> statement',
    runs: DEVICES,
  },
];
