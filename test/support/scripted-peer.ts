/**
 * A scripted peer that connects to real nodes with the real transport and sends whatever a test
 * wants.
 */

import { createLogger } from '../../src/platform/logger.ts';
import { createWebSocketDialer } from '../../src/runtime/node/links.ts';
import { createNodePlatform } from '../../src/runtime/servers/platform.ts';
import type { Hello, Transport } from '../../src/transport/contract.ts';
import { createLinkTransport } from '../../src/transport/link-transport.ts';
import { FEATURE_LEVELS } from '../../src/wire/feature-level.ts';
import { TRANSPORT_LIMITS } from './connection-limits.ts';

/** The result of a handshake: the first refusal, or the hello of the node that accepted it. */
export type Reception =
  { readonly refused: string; readonly by: null } | { readonly refused: null; readonly by: Hello };

/** A scripted peer connected to one node. */
export interface Stranger {
  readonly transport: Transport;
  readonly reception: Promise<Reception>;
}

/** The hello of a new node, which any node of a cluster without a secret accepts. */
export function newcomer(node: number, engine: string): Hello {
  return {
    cluster: 0,
    replica: 4_500_000_000_000_000 + node,
    node,
    url: '',
    boot: 1,
    recovering: false,
    sync: 'durable',
    index: 0,
    pristine: true,
    engine,
    protocol: [1, 1],
    nodes: [node],
    role: 'learner',
    levels: FEATURE_LEVELS,
  };
}

/** Dials node `target` at `url` and sends `hello`. The caller must close the transport. */
export function approach(
  url: string,
  target: number,
  hello: Hello,
  secret: string | null = null,
): Stranger {
  const transport = createLinkTransport({
    dialer: createWebSocketDialer(),
    platform: createNodePlatform({ keepAlive: false }),
    secret,
    logger: createLogger({ level: 'silent', format: 'json', wallMs: Date.now, write: () => {} }),
    limits: TRANSPORT_LIMITS,
  });
  const reception = new Promise<Reception>((resolve) => {
    transport.start({
      hello: () => hello,
      admit: () => null,
      up: (peer) => resolve({ refused: null, by: peer.hello }),
      down: () => {},
      frame: () => {},
      refused: (_url, reason) => resolve({ refused: reason, by: null }),
    });
    transport.setPeers([{ node: target, url }]);
  });
  return { transport, reception };
}
