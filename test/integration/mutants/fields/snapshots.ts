/** Mistakes in how checkpoints are taken, kept, sent and put in place. */
import { CORES, type Mutant, nodes, OFTEN } from '../mutant.ts';

/** `npm test` hunts the first. */
export const SNAPSHOTS: readonly Mutant[] = [
  {
    name: 'the answer after a snapshot is put off',
    file: 'src/raft/follower.ts',
    find: 'core.recoveryNonce;\n  core.sendDurable(reply);',
    put: 'core.recoveryNonce;\n',
    runs: CORES,
  },
  {
    name: 'a stale tail stays behind a snapshot',
    file: 'src/raft/follower.ts',
    find: 'log.matches(snapshot.index, snapshot.term)',
    put: 'snapshot.index <= log.last',
    runs: CORES,
  },
  {
    name: 'the membership of a snapshot is not taken',
    file: 'src/raft/follower.ts',
    find: 'core.membership = snapshot.membership;',
    put: '',
    runs: CORES,
  },
  {
    name: 'a stream that failed counts as arrived',
    file: 'src/raft/replication.ts',
    find: 'ok ? Math.min(index, core.log.last) + 1 : progress.match + 1',
    put: 'Math.min(index, core.log.last) + 1',
    runs: CORES,
  },
  {
    name: 'the data of a checkpoint is not synced',
    file: 'src/storage/checkpoint/write-data-file.ts',
    find: '    yield handle;\n    return written;',
    put: '    yield;\n    return written;',
    runs: nodes({ workloads: ['ids'], faults: ['power-cut', 'blackout', 'crash'] }),
  },
  {
    name: 'the folder is not synced behind a manifest',
    file: 'src/storage/checkpoint/checkpoint-files.ts',
    find: 'rename(temp, name);\n      yield entriesOf(this.folder);',
    put: 'rename(temp, name);\n',
    runs: nodes({
      workloads: ['ids'],
      faults: ['crash-in-snapshot'],
      swarm: { checkpoint: OFTEN },
    }),
  },
  {
    name: 'what was received is not synced',
    file: 'src/storage/checkpoint/receiver.ts',
    find: 'for (const part of this.#parts) yield part.handle;',
    put: '',
    runs: nodes({ workloads: ['ids'], faults: ['wipe', 'power-cut', 'crash'] }),
  },
  {
    name: 'the checksum of a block is not checked',
    file: 'src/storage/checkpoint/block-file.ts',
    find: 'this.#check && crc32c(block) !== this.#file.blocks[number]',
    put: 'false',
    runs: nodes({ workloads: ['topics'], faults: ['bit-rot'], swarm: { checkpoint: OFTEN } }),
  },
  {
    name: 'a checkpoint of changes misses the first pages that changed',
    file: 'src/state-machine/checkpoint.ts',
    find: 'const epoch = base?.epoch ?? 0;',
    put: 'const epoch = base ? base.epoch + 1 : 0;',
    runs: nodes({ workloads: ['sets'], faults: ['kill', 'crash'] }),
  },
  {
    name: 'a checkpoint of changes misses deleted records',
    file: 'src/state-machine/modules/records.ts',
    find: 'protected override isOmitted = true;',
    put: 'isOmitted = true; freeze() { const all = super.freeze(); return { ...all, changes: (since) => [...all.changes(since)].filter(([, value]) => value) }; }',
    runs: nodes({ workloads: ['counters'], faults: ['kill', 'crash'] }),
  },
  {
    name: "the log's clock is not taken from a checkpoint",
    file: 'src/state-machine/state-machine.ts',
    find: '    this.cluster.elapsed = elapsed;',
    put: '',
    runs: nodes({ workloads: ['ids'], faults: ['kill', 'crash'] }),
  },
  {
    name: 'a crash while a snapshot is put in place leaves the old log',
    file: 'src/node/recovery/reconcile.ts',
    find: 'if (entry && entry.term === term) return log;',
    put: 'if (!entry || entry.term === term) return log;',
    runs: nodes({
      workloads: ['ids'],
      faults: ['crash-in-snapshot'],
      swarm: { checkpoint: OFTEN },
    }),
  },
  {
    name: 'an erasure drops log entries that the backup lacks',
    file: 'src/backup/shipping/spooler.ts',
    find: 'if (spool.uploaded === this.#abandonedAt) return index;',
    put: 'if (isUrgent || spool.uploaded === this.#abandonedAt) return index;',
    runs: nodes({ workloads: ['ids'], faults: ['kill'], swarm: { backups: true } }),
  },
  {
    name: 'a leader does not ask the others for entries that the backup lacks',
    file: 'src/backup/shipping/cluster-spool.ts',
    find: 'if (replica === this.#node.self) continue;',
    put: 'if (replica !== 0) continue;',
    runs: nodes({ workloads: ['ids'], faults: ['kill'], swarm: { backups: true } }),
  },
];
