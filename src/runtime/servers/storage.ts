/**
 * Opens a node's storage on the server runtimes: log, checkpoints, identity and page scratch file.
 */
import { createCrc32c } from '../../../wasm/crc32c/crc32c.ts';
import { createLeafFilter } from '../../../wasm/reader-thread/plain-leaves.ts';
import { speedUpPageChecks } from '../../../wasm/sqlite/page-checks.ts';
import { keysIn } from '../../config/encryption.ts';
import type { ResolvedConfig } from '../../config/resolved-config.ts';
import type { Histogram } from '../../node/metrics/histogram.ts';
import type { NodeStorage } from '../../node/recovery/recover.ts';
import type { Platform } from '../../platform/contract.ts';
import { FileError, type FileFolder } from '../../platform/files.ts';
import { createSnapshotStore } from '../../storage/checkpoint/snapshot-store.ts';
import type { LogStore } from '../../storage/contract.ts';
import { refuseEncrypted } from '../../storage/encryption/detect.ts';
import { createFileLogStore } from '../../storage/file-log/file-log.ts';
import { isLogFile } from '../../storage/file-log/segment-pool.ts';
import { createIdentityStore } from '../../storage/identity.ts';
import { CHECKPOINT_START_BYTES, LOG_FIRST_SEGMENT_BYTES } from '../../storage/limits.ts';
import { createMemoryFolder } from '../../storage/memory-folder.ts';
import { openFileBacking, removeFileBacking } from '../../storage/page-backing/file.ts';
import { isSlowDisk } from '../../storage/syncs.ts';
import { speedUpCrc32c } from '../../util/crc32c.ts';
import { QuorliteError } from '../../util/error.ts';
import { useNativeUtf8 } from '../../wire/bytes.ts';
import { blockingCall } from './blocking-calls.ts';
import type { EventGuard } from './event-guard.ts';
import { quickText } from './fast-utf8.ts';
import { openNodeFolder } from './files.ts';
import { allAsides, damageNote, finishMoving } from './move-aside.ts';
import { isScratchFile } from './thread-scratch.ts';

export interface OpenStorage extends NodeStorage {
  /** Absent for memory storage. */
  readonly disk?: DiskFolder | undefined;
  close(): void;
}

/** Direct access to the data directory, for repairs and restores. */
export interface DiskFolder {
  readonly folder: FileFolder;
  /** Deletes the log and opens an empty one. */
  freshLog(): LogStore;
  /** Opens the directory's current content. No file of the previous storage may be open. */
  reopen(): OpenStorage;
}

/**
 * Locks and opens the data directory. `checksPages`: the caller verifies each page that it reads,
 * and the rest of the checkpoints later. Rejects with `CONFIG_INVALID` if the directory is in use,
 * `ENCRYPTION_KEY` or `STORAGE_FAILED`.
 */
export function openStorage(
  resolved: ResolvedConfig,
  platform: Platform,
  checksPages = false,
  syncs?: Histogram,
  guard?: EventGuard,
): Promise<OpenStorage> {
  return lockAndOpen({ resolved, platform, checksPages, syncs, guard, changesKey: true });
}

/** Like `openStorage`, but leaves a change of the encryption key to the node's next start. */
export function openStorageForTool(
  resolved: ResolvedConfig,
  platform: Platform,
): Promise<OpenStorage> {
  return lockAndOpen({ resolved, platform, checksPages: false, changesKey: false });
}

async function lockAndOpen(options: Omit<StorageOptions, 'raw' | 'decrypt'>): Promise<OpenStorage> {
  speedUpBytes();
  speedUpPageChecks(createLeafFilter());
  const { resolved, changesKey } = options;
  const hasKeys = resolved.storage === 'file' && keysIn(resolved).length > 0;
  const code = hasKeys ? await import('./encryption.ts') : null;
  function decrypt(raw: FileFolder): FileFolder {
    if (code !== null)
      return code.withKeys(raw, changesKey ? resolved : code.storedKeys(raw.label, resolved));
    refuseEncrypted(raw);
    return raw;
  }
  const raw = lockedFolder(resolved, options.guard);
  try {
    return storageIn({ ...options, raw, decrypt });
  } catch (error) {
    raw.unlock();
    throw error;
  }
}

/** Installs the faster CRC-32C and UTF-8 routines of the server runtimes. */
export function speedUpBytes(): void {
  speedUpCrc32c(createCrc32c());
  useNativeUtf8(quickText);
}

interface StorageOptions {
  /** The locked directory, below the encryption. */
  readonly raw: FileFolder;
  decrypt(raw: FileFolder): FileFolder;
  readonly changesKey: boolean;
  readonly resolved: ResolvedConfig;
  readonly platform: Platform;
  readonly checksPages: boolean;
  readonly syncs?: Histogram | undefined;
  readonly guard?: EventGuard | undefined;
}

function storageIn(options: StorageOptions): OpenStorage {
  const { raw, resolved, checksPages } = options;
  const inMemory = resolved.storage === 'memory';
  if (!inMemory) finishMoving(raw);
  const folder = options.decrypt(raw);
  // A killed process leaves its scratch files behind.
  for (const name of folder.list()) if (isScratchFile(name)) removeFileBacking(folder, name);
  const log = logIn(folder, options);
  return {
    folder,
    identity: createIdentityStore(folder),
    log,
    snapshots: createSnapshotStore({
      folder,
      isSlow: () => isSlowDisk(log),
      checkBytes: checksPages ? CHECKPOINT_START_BYTES : undefined,
    }),
    sync: resolved.sync,
    ...(inMemory ? {} : onDisk(folder, options)),
    close: () => folder.unlock(),
  };
}

function logIn(folder: FileFolder, { resolved, platform, syncs }: StorageOptions): LogStore {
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

/** The parts that only file storage has. A scratch file in memory would save nothing. */
function onDisk(
  folder: FileFolder,
  options: StorageOptions,
): Pick<OpenStorage, 'dataDir' | 'asides' | 'damage' | 'openPages' | 'disk'> {
  const { resolved } = options;
  return {
    dataDir: resolved.dataDir,
    asides: () => blockingCall(() => allAsides(folder)),
    damage: damageReporter(folder),
    openPages: () => openFileBacking(folder),
    disk: {
      folder,
      reopen: () => storageIn(options),
      freshLog() {
        for (const name of folder.list()) if (isLogFile(name)) folder.remove(name);
        folder.syncFolder();
        return logIn(folder, options);
      },
    },
  };
}

/** Data is moved aside only before the storage is opened, so the note can only disappear, when its directory is removed. */
function damageReporter(folder: FileFolder): () => string {
  let note: string | undefined;
  return () => {
    try {
      if (note !== '') note = blockingCall(() => damageNote(folder));
    } catch {
      // A report must not fail with the disk. It keeps the last note.
    }
    return note ?? '';
  };
}

function lockedFolder(resolved: ResolvedConfig, guard: EventGuard | undefined): FileFolder {
  try {
    const folder =
      resolved.storage === 'memory'
        ? createMemoryFolder({ crashable: false })
        : openNodeFolder(resolved.dataDir, { guard });
    folder.lock();
    return folder;
  } catch (error) {
    if (error instanceof FileError && error.cause instanceof QuorliteError) throw error.cause;
    // A locked directory is a configuration error, not a storage failure.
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
