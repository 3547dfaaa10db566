/** The snapshot sender and installer of a node, which are created when its first peer connects. */
import type { NodeInside } from '../inside.ts';
import type { SnapshotInstaller } from './snapshot-installer.ts';
import type { SnapshotSender } from './snapshot-sender.ts';

export interface SnapshotExchange {
  readonly sender: SnapshotSender;
  readonly installer: SnapshotInstaller;
}

/** A running node that may have peers. */
export interface ConnectedNode extends NodeInside {
  /** Null until the first peer connects. */
  readonly peering: SnapshotExchange | null;
}
