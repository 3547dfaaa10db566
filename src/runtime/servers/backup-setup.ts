/**
 * Sets up backups on a server. An invalid address, schedule or key prevents the start; an
 * unreachable store prevents only a bootstrap.
 */
import { parseIdentities } from '../../backup/format/encryption-keys.ts';
import { NodeBackups } from '../../backup/node-backups.ts';
import type { BackupSetup } from '../../backup/setup.ts';
import { parseSchedule } from '../../backup/shipping/schedule.ts';
import { parseS3Address } from '../../backup/stores/s3-address.ts';
import type { ResolvedBackup } from '../../config/backup-config.ts';
import type { OpenBackups } from '../../node/node-options.ts';
import { requirePermission } from '../../util/permissions.ts';
import { createServerCodec, loadAwsProviders, openServerStore } from './backup-store.ts';

/** Does not contact the store. Throws `CONFIG_INVALID`. */
export async function setUpBackups(
  config: ResolvedBackup,
): Promise<BackupSetup & { open: OpenBackups }> {
  const { to, cron, publicKey, privateKey } = config;
  const identities = privateKey === undefined ? [] : parseIdentities(privateKey);
  const setup: BackupSetup = {
    config,
    schedule: parseSchedule(cron),
    codec: createServerCodec({ recipients: publicKey, identities }),
    createCodec: createServerCodec,
    openStore: (options) => openServerStore(to, { ...config, ...options }),
  };
  await setup.codec;
  setup.openStore({});
  if (!to.startsWith('s3:')) requirePermission('write', to);
  if (to.startsWith('s3:') && parseS3Address(to, () => undefined).usesAwsProviders)
    await loadAwsProviders();
  // With memory storage, the spool's files would be a second copy in memory.
  const inMemory = { ...setup, config: { ...config, spoolDiskBytes: 0 } };
  const open: OpenBackups = (node) =>
    new NodeBackups(node, node.options.storage.dataDir === undefined ? inMemory : setup);
  return { ...setup, open };
}
