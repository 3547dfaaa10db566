/** The snapshot sender and installer of a node, which are created when its first peer connects. */
import type { SnapshotInstaller } from './snapshot-installer.ts';
import type { SnapshotSender } from './snapshot-sender.ts';

export interface SnapshotExchange {
  readonly sender: SnapshotSender;
  readonly installer: SnapshotInstaller;
}
