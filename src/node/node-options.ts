/** The options of `openNode`. */

import type { BackupPart } from './backup-contract.ts';
import type { NodeComponents } from './components.ts';
import type { FeedNode, NodeFeeds } from './observers/feed.ts';
import type { PartOptions } from './part-options.ts';
import type { Peering, PeeringNode } from './peers/peering.ts';

/** Starts the backups of a node, before it has applied any entry. */
export type OpenBackups = (node: NodeComponents) => BackupPart;

export type OpenPeering = (node: PeeringNode) => Peering;

export interface NodeOptions extends PartOptions {
  /** From `peers/peering.ts`. Called once, when the transport reports its first peer. */
  readonly openPeering: OpenPeering;
  /** From `observers/feed.ts`. Called once, when the first feed is requested. */
  readonly openFeeds: (node: FeedNode) => NodeFeeds;
  readonly openBackups?: OpenBackups | undefined;
  /** Called periodically while the node leads. Absent if the runtime does not send webhooks. */
  readonly sendWebhooks?: ((node: NodeComponents) => void) | undefined;
}
