/** What an endurance run measures, and how much each resource may grow. */
import type { Site } from '../site.ts';
import type { BackupStore } from './backups.ts';
import type { Devices } from './devices.ts';
import type { Subject } from './monitor.ts';

export interface Sizes {
  readonly cacheMib: number;
  readonly dataMib: number;
}

/** Memory and descriptors are judged only where no restart resets them. */
export function subjectsOf(
  site: Site,
  devices: readonly Devices[],
  store: BackupStore,
  { cacheMib, dataMib }: Sizes,
): Subject[] {
  const longLived = {
    memoryMib: { rise: 48, ceiling: cacheMib + 768 },
    descriptors: { rise: 16, ceiling: 256 },
  };
  // The heap tells a leak from freed memory that V8 and malloc keep, which is also resident.
  const survivor = { ...longLived, heapMib: { rise: 48, ceiling: cacheMib + 384 } };
  // Old page versions may accumulate up to the size of the data before a checkpoint is rewritten.
  // A node that has less than the data is receiving a snapshot.
  const diskMib = { rise: dataMib, ceiling: 2 * dataMib + 64, floor: dataMib };
  const subjects: Subject[] = site.machines.map((machine) => ({
    name: `node-${machine.id}`,
    process: machine.node,
    data: machine.data,
    memoryFile: machine.memoryFile,
    limits: { diskMib, ...(machine === site.survivor && survivor) },
  }));
  for (const { processes } of devices) {
    const process = processes[0]!;
    const limits = { diskMib: { rise: 32, ceiling: 128 }, ...longLived };
    subjects.push({ name: process.name, process, data: process.data, limits });
  }
  // A full backup compresses to about an eighth of the data.
  const limits = { diskMib: { rise: dataMib / 4 + 16, ceiling: dataMib + 64 } };
  subjects.push({ name: 'backups', process: null, data: store.data, limits });
  return subjects;
}
