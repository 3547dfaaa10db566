/** The options of `openNode`. */

import type { BackupPart } from './backup-contract.ts';
import type { PartOptions } from './part-options.ts';
import type { NodeParts } from './parts.ts';

/** Starts the backups of a node, before it has applied any entry. */
export type OpenBackups = (node: NodeParts) => BackupPart;

export interface NodeOptions extends PartOptions {
  readonly openBackups?: OpenBackups | undefined;
  /** Called periodically while the node leads. Absent if the runtime does not send webhooks. */
  readonly sendWebhooks?: ((node: NodeParts) => void) | undefined;
}
