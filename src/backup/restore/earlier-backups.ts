/** The backups that keep a new cluster from starting empty in their store. */
import type { Node } from '../../node/node.ts';
import { asQuorliteError, QuorliteError } from '../../util/error.ts';
import { chainNames, readChain } from '../format/catalog.ts';
import { readClusterRecord, writeClusterRecord } from '../format/cluster-records.ts';
import { parseChainName } from '../format/object-keys.ts';
import type { BackupStore } from '../stores/contract.ts';

/** Resolves to null if a cluster may bootstrap. It never rejects. */
export async function bootstrapRefusal(
  store: BackupStore,
  { options }: Node,
): Promise<QuorliteError | null> {
  let cluster: string | undefined;
  try {
    cluster = await newestCluster(store);
  } catch (cause) {
    return new QuorliteError(
      'STORAGE_FAILED',
      `this node has no data, and does not start a new cluster until it can check its backup store for backups: ${asQuorliteError(cause).message}`,
      { hint: 'make the store readable, and retry', outcome: 'not-applied', cause },
    );
  }
  if (cluster === undefined) return null;
  const restore =
    options.storage.dataDir === undefined
      ? `call db.backups.restore({ cluster: '${cluster}' })`
      : 'run quorlite restore --from BACKUPS --data-dir DIR or set backup.restoreIfEmpty';
  return new QuorliteError(
    'CONFIG_INVALID',
    `this node has no data, but ${store.label} has backups of cluster ${cluster}, so it does not start empty`,
    {
      hint: `to get the data back, ${restore}; to start empty, set backup.to to a new path`,
      outcome: 'not-applied',
    },
  );
}

/** A damaged backup counts too, and one whose first upload was interrupted does not. */
async function newestCluster(store: BackupStore): Promise<string | undefined> {
  const chains = (await chainNames(store)).map((name) => ({ name, ...parseChainName(name)! }));
  for (const { name, cluster } of chains.sort((a, b) => b.begunAt - a.begunAt)) {
    if ((await readClusterRecord(store, 'deleted', cluster)) !== null) continue;
    const problems: string[] = [];
    if ((await readChain(store, name, problems)) !== null || problems.length > 0) return cluster;
  }
  return undefined;
}

/** Records that the data of all clusters in the store was deleted on purpose. Their backups can still be restored. */
export async function recordDeletion(store: BackupStore): Promise<void> {
  const names = await chainNames(store);
  for (const cluster of new Set(names.map((name) => parseChainName(name)!.cluster)))
    await writeClusterRecord(store, 'deleted', cluster, {});
}
