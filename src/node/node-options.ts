/** What a node is opened with. */

import type { BackupPart } from './backup-contract.ts';
import type { PartOptions } from './part-options.ts';
import type { NodeParts } from './parts.ts';

/** Begins the backups of a node that has applied nothing yet since its start. */
export type OpenBackups = (node: NodeParts) => BackupPart;

/** What a node is opened with. */
export interface NodeOptions extends PartOptions {
  readonly openBackups?: OpenBackups | undefined;
  /** Called again and again while the node leads; absent where the runtime sends none. */
  readonly sendWebhooks?: ((node: NodeParts) => void) | undefined;
}
