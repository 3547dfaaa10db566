/** What a node is opened with; some of its code may come later. */

import type { BackupPart } from './backup-contract.ts';
import type * as company from './company.ts';
import type { SeldomOptions } from './operators.ts';
import type { PartOptions } from './part-options.ts';
import type { NodeParts } from './parts.ts';

/** Begins the backups of a node that has applied nothing yet since its start. */
export type OpenBackups = (node: NodeParts) => BackupPart;

/** What a node is opened with. */
export interface NodeOptions extends PartOptions, SeldomOptions {
  /** Throws `NOT_READY` before it is here: it must be before a peer connects, and when the storage is not new. */
  readonly company: () => typeof company;
  readonly openBackups?: OpenBackups | undefined;
  /** Called again and again while the node leads; absent where the runtime sends none. */
  readonly sendWebhooks?: ((node: NodeParts) => void) | undefined;
}
