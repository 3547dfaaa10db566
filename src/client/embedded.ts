/** A client that calls a node in the same thread. */

import type { NodeService } from '../node/contract.ts';
import type { Platform } from '../platform/contract.ts';
import { createClient } from './client.ts';
import type { Client, IntegerMode } from './contract.ts';
import { createEmbeddedDriver } from './embedded-driver.ts';

export interface EmbeddedClientOptions {
  readonly platform: Platform;
  /** Default: `auto`. */
  readonly integers?: IntegerMode | undefined;
  /** Default: 10,000. */
  readonly timeoutMs?: number | undefined;
  /** See `QueryRequest.mayRunNow`. Default: false. */
  readonly mayReadNow?: boolean | undefined;
}

/** `close` closes only this client, never the node. */
export function createEmbeddedClient(service: NodeService, options: EmbeddedClientOptions): Client {
  const { platform, integers = 'auto', timeoutMs, mayReadNow } = options;
  return createClient(createEmbeddedDriver(service, platform, mayReadNow), { integers, timeoutMs });
}
