/**
 * The view of a running node with all its components. `Node` implements it; the interface avoids
 * import cycles.
 */

import type { Admin } from './admin.ts';
import type { NodeService } from './contract.ts';
import type { CpuLimit } from './members/cpu-limit.ts';
import type { EngineSwitch } from './members/engine-switch.ts';
import type { FeatureLevels } from './members/feature-levels.ts';
import type { HibernatingLearners } from './members/hibernation.ts';
import type { Joining } from './members/joining.ts';
import type { LostMajority } from './members/lost-majority.ts';
import type { MembershipManager } from './members/membership-manager.ts';
import type { Checkpointer } from './snapshots/checkpointer.ts';
import type { ConnectedNode } from './snapshots/exchange.ts';
import type { Reclaimer } from './space/reclaimer.ts';
import type { VolatilePart } from './volatile/contract.ts';
import type { NodeSession } from './writes/node-session.ts';

export interface NodeParts extends ConnectedNode {
  /** Runs the reads that followers forward. */
  readonly service: NodeService;
  readonly session: NodeSession;
  readonly lostMajority: LostMajority;
  readonly sleepers: HibernatingLearners;
  readonly joining: Joining;
  readonly checkpointer: Checkpointer;
  readonly reclaimer: Reclaimer;
  readonly admin: Admin;
  readonly features: FeatureLevels;
  readonly engines: EngineSwitch;
  readonly cpuLimit: CpuLimit;
  readonly membership: MembershipManager;
  /** Returns the volatile caches, and starts them on first use. Throws if the node has stopped. */
  openVolatile(): VolatilePart;
}
