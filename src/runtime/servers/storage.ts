/** Opens the data folder of a node, with all that it keeps there: log, checkpoints, identity, pages beyond memory. */

import { createCrc32c } from '../../../wasm/crc32c/crc32c.ts';
import type { ResolvedConfig } from '../../config/resolved-config.ts';
import type { NodeStorage } from '../../node/recovery/recover.ts';
import type { Platform } from '../../platform/contract.ts';
import { FileError, type FileFolder } from '../../platform/files.ts';
import { createSnapshotStore } from '../../storage/checkpoint/snapshot-store.ts';
import type { LogStore } from '../../storage/contract.ts';
import { createFileLogStore, isLogFile } from '../../storage/file-log/file-log.ts';
import { createIdentityStore } from '../../storage/identity.ts';
import { CHECKPOINT_START_BYTES, LOG_FIRST_SEGMENT_BYTES } from '../../storage/limits.ts';
import { openFileBacking, removeFileBacking } from '../../storage/page-backing/file.ts';
import type { Histogram } from '../../telemetry/metrics/histogram.ts';
import { speedUpTexts } from '../../wire/bytes.ts';
import { speedUpCrc32c } from '../../wire/crc32c.ts';
import { QuorliteError } from '../../wire/error.ts';
import { openNodeFolder } from './files.ts';
import { quickText } from './quick-text.ts';
import { damageNote, finishMoving } from './unfinished-move.ts';

/** What a node keeps, and how to give the folder back. */
export interface OpenStorage extends NodeStorage {
  /** Absent where there is none. */
  readonly disk?: DiskFolder | undefined;
  close(): void;
}

/** The folder itself, for those who mend what it holds. */
export interface DiskFolder {
  readonly folder: FileFolder;
  /** Begins an empty log in the place of the one that is there. */
  freshLog(): LogStore;
  /** The storage that the folder holds now. Nothing of this one may be open. */
  reopen(): OpenStorage;
}

/**
 * Locks the folder of a node. `checksPages`: whoever opens it checks each page that it reads, and the rest of the
 * checkpoints later. Rejects with `CONFIG_INVALID` when it is in use, `STORAGE_FAILED` when it cannot be.
 */
export async function openStorage(
  resolved: ResolvedConfig,
  platform: Platform,
  checksPages = false,
  syncs?: Histogram,
): Promise<OpenStorage> {
  speedUpBytes();
  return storageIn({
    folder: await lockedFolder(resolved),
    resolved,
    platform,
    checksPages,
    syncs,
  });
}

/** Checksums and texts take what servers have for them. */
export function speedUpBytes(): void {
  speedUpCrc32c(createCrc32c());
  speedUpTexts(quickText);
}

interface Place {
  readonly folder: FileFolder;
  readonly resolved: ResolvedConfig;
  readonly platform: Platform;
  readonly checksPages: boolean;
  readonly syncs: Histogram | undefined;
}

function storageIn(place: Place): OpenStorage {
  const { folder, resolved, checksPages } = place;
  const inMemory = resolved.storage === 'memory';
  if (!inMemory) finishMoving(folder);
  // A process that was killed leaves its scratch.
  removeFileBacking(folder);
  return {
    folder,
    identity: createIdentityStore(folder),
    log: logIn(place),
    snapshots: createSnapshotStore({
      folder,
      checkBytes: checksPages ? CHECKPOINT_START_BYTES : undefined,
    }),
    sync: resolved.sync,
    ...(inMemory ? {} : onDisk(place)),
    close: () => folder.unlock(),
  };
}

function logIn({ folder, resolved, platform, syncs }: Place): LogStore {
  const { clock, timers, entropy } = platform;
  const segmentBytes = resolved.storage === 'memory' ? LOG_FIRST_SEGMENT_BYTES : undefined;
  return createFileLogStore({
    folder,
    sync: resolved.sync,
    clock,
    timers,
    entropy,
    segmentBytes,
    syncs,
  });
}

/** What only a folder on a disk has. In one in memory scratch would be memory, too. */
function onDisk(place: Place): Pick<OpenStorage, 'dataDir' | 'damage' | 'openPages' | 'disk'> {
  const { folder, resolved } = place;
  return {
    dataDir: resolved.dataDir,
    damage: () => damageNote(folder),
    openPages: () => openFileBacking(folder),
    disk: {
      folder,
      reopen: () => storageIn(place),
      freshLog() {
        for (const name of folder.list()) if (isLogFile(name)) folder.remove(name);
        folder.syncFolder();
        return logIn(place);
      },
    },
  };
}

/** The folder, which is this node's from now on. */
async function lockedFolder(resolved: ResolvedConfig): Promise<FileFolder> {
  try {
    const folder = await openFolder(resolved);
    folder.lock();
    return folder;
  } catch (error) {
    // A folder that somebody else uses is a mistake of the configuration, not of the disk.
    if (error instanceof FileError && error.kind === 'locked') {
      throw new QuorliteError('CONFIG_INVALID', error.message, { cause: error });
    }
    const message = error instanceof Error ? error.message : String(error);
    throw new QuorliteError('STORAGE_FAILED', `the data directory cannot be used: ${message}`, {
      cause: error,
      hint: `check dataDir (${resolved.dataDir}), its disk and its permissions, for example with quorlite doctor`,
    });
  }
}

async function openFolder(resolved: ResolvedConfig): Promise<FileFolder> {
  if (resolved.storage !== 'memory') return openNodeFolder(resolved.dataDir);
  const { createMemoryFolder } = await import('../../storage/memory-folder.ts');
  return createMemoryFolder({ crashable: false });
}
