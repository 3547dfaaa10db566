/** Disk faults: copy a disk, restore the copy, or flip a bit. */
import type { MemoryFolder } from '../../../src/storage/memory-folder.ts';

export type DiskFolder = MemoryFolder;

export function copyDisk(folder: DiskFolder): ReadonlyMap<string, Uint8Array> {
  return new Map(folder.list().map((name) => [name, folder.contentOf(name)]));
}

/** The disk must be empty. */
export function restoreDisk(folder: DiskFolder, files: ReadonlyMap<string, Uint8Array>): void {
  for (const [name, bytes] of files) {
    const file = folder.open(name, { create: true });
    file.write(bytes, 0);
    file.sync();
    file.close();
  }
  folder.syncFolder();
}

/** Flips a bit in the middle of the log. Returns the position, or null if there is no log. */
export function flipBit(folder: DiskFolder): string | null {
  for (const name of folder.list().filter((file) => file.endsWith('.seg'))) {
    const content = folder.contentOf(name);
    let end = content.length;
    while (end > 0 && content[end - 1] === 0) end--;
    if (end === 0) continue;
    const at = Math.floor(end / 2);
    // Sync first, because corruption applies to durable data.
    const file = folder.open(name, { create: false });
    file.sync();
    file.close();
    folder.damage(name, (bytes) => {
      bytes[at]! ^= 0x10;
    });
    return `byte ${at} of ${name}`;
  }
  return null;
}
