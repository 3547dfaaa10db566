/**
 * What a node offers to the parts that a runtime adds to it: backups and webhook delivery. `Node`
 * implements it; the interface avoids import cycles.
 */

import type { NodeService } from './contract.ts';
import type { Cleaner } from './erasure/cleaner.ts';
import type { NodeInside } from './inside.ts';
import type { HibernatingLearners } from './members/hibernation.ts';
import type { NodeIdentity } from './recovery/node-identity.ts';
import type { Checkpointer } from './snapshots/checkpointer.ts';
import type { SnapshotExchange } from './snapshots/exchange.ts';
import type { DiskGuard } from './space/disk-guard.ts';
import type { Reclaimer } from './space/reclaimer.ts';
import type { NodeSession } from './writes/node-session.ts';

export interface NodeComponents extends NodeInside {
  /** Null until the first peer connects. */
  readonly peering: SnapshotExchange | null;
  readonly service: NodeService;
  readonly session: NodeSession;
  readonly sleepers: HibernatingLearners;
  readonly checkpointer: Checkpointer;
  readonly reclaimer: Reclaimer;
  readonly cleaner: Cleaner;
  readonly storedIdentity: NodeIdentity;
  readonly disk: DiskGuard;
}
