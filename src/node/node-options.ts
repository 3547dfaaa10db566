/** What a node is opened with; some of its code may come later. */

import type * as company from './company.ts';
import type { SeldomOptions } from './operators.ts';
import type { PartOptions } from './part-options.ts';
import type { NodeParts } from './parts.ts';

/** What a node is opened with. */
export interface NodeOptions extends PartOptions, SeldomOptions {
  /** Throws `NOT_READY` before it is here: it must be before a peer connects, and when the storage is not new. */
  readonly company: () => typeof company;
  /** Called again and again while the node leads; absent where the runtime sends none. */
  readonly sendWebhooks?: ((node: NodeParts) => void) | undefined;
}
