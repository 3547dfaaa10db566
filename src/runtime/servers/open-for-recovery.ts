/** Opens a stopped node's data directory for `cluster recover`, after the loss of a quorum. */
import { listChains } from '../../backup/format/catalog.ts';
import type { ResolvedBackup } from '../../config/backup-config.ts';
import type { ResolvedConfig } from '../../config/resolved-config.ts';
import {
  type ClusterRecovery,
  type ClusterRecoveryReport,
  openClusterRecovery,
} from '../../node/recovery/force-new-cluster.ts';
import { timing } from '../../node/replica/timing.ts';
import { silentLogger } from '../../platform/logger.ts';
import { salvageLog } from '../../storage/file-log/salvage.ts';
import { QuorliteError } from '../../util/error.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { openServerStore } from './backup-store.ts';
import { loadEngines } from './engine.ts';
import { rawFolder } from './files.ts';
import { linkAside } from './move-aside.ts';
import { createNodePlatform } from './platform.ts';
import { openStorageForTool } from './storage.ts';
import { existsSync } from './unhooked-fs.ts';

const STORE_RETRY_MS = 5000;

/**
 * Locks and reads the directory. Rejects with `CONFIG_INVALID` if it is in use or has no data to
 * recover.
 */
export async function openFolderForRecovery(
  resolved: ResolvedConfig,
  before: LogIndex | null,
): Promise<ClusterRecovery> {
  if (resolved.storage === 'memory') {
    throw new QuorliteError('CONFIG_INVALID', 'storage "memory" has no data to recover');
  }
  if (!existsSync(resolved.dataDir)) {
    throw new QuorliteError(
      'CONFIG_INVALID',
      `the data directory ${resolved.dataDir} does not exist`,
      {
        hint: 'set --data-dir to the data directory of a former member',
      },
    );
  }
  const platform = createNodePlatform();
  const engines = await loadEngines(resolved);
  const storage = await openStorageForTool(resolved, platform);
  const { disk } = storage;
  try {
    const recovery = await openClusterRecovery({
      node: resolved.id,
      url: resolved.advertise,
      before,
      hasContinuousBackup: resolved.backup?.continuous,
      platform,
      storage,
      damaged: disk && {
        salvageLog: () => salvageLog(disk.folder),
        keep: (reason) => linkAside(rawFolder(disk.folder), reason),
        freshLog: () => disk.freshLog(),
      },
      ...engines,
      limits: resolved.limits,
      timing: timing(resolved),
      logger: silentLogger,
    });
    return {
      ...recovery,
      close: async () => {
        await recovery.close();
        storage.close();
      },
    };
  } catch (error) {
    storage.close();
    throw error;
  }
}

/**
 * Rejects with `CONFIG_INVALID` if the cluster's backup ends after the directory's log. An unreadable store must not prolong
 * the outage, so it only returns a warning.
 */
export async function compareWithBackup(
  backup: ResolvedBackup,
  { clusterId, keptIndex }: ClusterRecoveryReport,
): Promise<string[]> {
  // Without an id, the store's chains may be another cluster's.
  if (clusterId === '') return [];
  let end: LogIndex;
  try {
    const store = openServerStore(backup.to, { ...backup, patienceMs: STORE_RETRY_MS });
    end = Math.max(0, ...(await listChains(store, clusterId)).map((chain) => chain.end.index));
  } catch (error) {
    if (!(error instanceof QuorliteError)) throw error;
    return [`the backup may have later writes, but its store cannot be read: ${error.message}`];
  }
  if (end <= keptIndex) return [];
  throw new QuorliteError(
    'CONFIG_INVALID',
    `nothing was changed: this data directory ends at index ${keptIndex}, but the cluster's backup has writes up to index ${end}`,
    {
      hint: `recover a node with a longer log, or run quorlite restore; to discard those writes, add --before ${keptIndex + 1}`,
      outcome: 'not-applied',
    },
  );
}
