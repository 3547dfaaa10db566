/** Mistakes in how the log and the identity are written, synced and read after a crash. */
import { type Mutant, nodes, RARELY } from '../mutant.ts';

/** `npm test` hunts the first. */
export const LOG: readonly Mutant[] = [
  {
    name: 'an append is answered without a sync',
    file: 'src/storage/file-log/log-tail.ts',
    find: 'if (this.#isDurable && write.mustSync) this.mustSync = true;',
    put: '',
    runs: nodes({ workloads: ['ids'], faults: ['power-cut', 'blackout', 'crash'] }),
  },
  {
    name: 'a record leaves out the vote',
    file: 'src/storage/file-log/log-tail.ts',
    find: 'state.vote = hardState.vote;',
    put: '',
    runs: nodes({ workloads: ['ids'], faults: ['kill', 'crash'] }),
  },
  {
    name: 'the folder is not synced behind a new segment',
    file: 'src/storage/file-log/segment-pool.ts',
    find: 'throw error;\n      if (!isListed) this.#folder.syncFolder();',
    put: 'throw error;\n',
    runs: nodes({ workloads: ['sets'], faults: ['power-cut', 'blackout', 'crash'] }),
  },
  {
    name: 'a segment is reused while its last entry is needed',
    file: 'src/storage/file-log/log-tail.ts',
    find: 'segment.maxIndex > state.compactedIndex',
    put: 'segment.maxIndex > state.compactedIndex + 1',
    runs: nodes({ workloads: ['sets'], faults: ['kill', 'crash'] }),
  },
  {
    name: 'a short write is not continued',
    file: 'src/storage/file-io.ts',
    find: 'while (written < bytes.length) {',
    put: 'while (written === 0) {',
    runs: nodes({ workloads: ['ids'], faults: ['short-io', 'kill'] }),
  },
  {
    name: 'the checksum of an entry is not checked',
    file: 'src/wire/entry.ts',
    find: "if (view.getUint32(4, true) !== crc32c(record, 8)) throw corrupt('a record fails its checksum');",
    put: '',
    runs: nodes({ workloads: ['ids'], faults: ['bit-rot'], swarm: { checkpoint: RARELY } }),
  },
  {
    name: 'damage in the middle is cut off like a torn end',
    file: 'src/storage/file-log/recover.ts',
    find: 'refuseClaims(folder, segments, newest, last.sequence + 1);',
    put: '',
    runs: nodes({ workloads: ['ids'], faults: ['bit-rot'], swarm: { checkpoint: RARELY } }),
  },
  {
    name: 'entries that were replaced are back after a start',
    file: 'src/storage/file-log/recover.ts',
    find: 'entries.length = keep;',
    put: '',
    runs: nodes({ workloads: ['ids'], faults: ['isolate', 'kill'] }),
  },
  {
    name: 'the identity is renamed before it is synced',
    file: 'src/storage/file-io.ts',
    find: '    yield handle;',
    put: '',
    runs: nodes({ workloads: ['ids'], faults: ['power-cut', 'blackout', 'crash'] }),
  },
  {
    name: 'a power cut goes unnoticed where syncs are relaxed',
    file: 'src/node/recovery/recover.ts',
    find: "platform.osBootId === '' || osBootId !== platform.osBootId",
    put: "platform.osBootId === ''",
    runs: nodes({
      workloads: ['ids'],
      faults: ['power-cut', 'blackout', 'crash'],
      swarm: { sync: { mode: 'os' } },
    }),
  },
  {
    name: 'a restore by time stops at a date that was corrected later',
    file: 'src/backup/restore/timeline.ts',
    find: 'const from = this.#last;',
    put: 'const from = this.#last; if (this.next !== null) return; this.ambiguity = () => null;',
    runs: nodes({ workloads: ['ids'], faults: ['clock-jump'], swarm: { backups: true } }),
  },
];
