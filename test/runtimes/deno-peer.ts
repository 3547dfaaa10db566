/** A peer on Deno, for the test of long frames: prints its URL, then the length and the sum of each frame that comes. */

import { createOriginPolicy } from '../../src/api/access/origins.ts';
import { DEFAULT_LIMITS } from '../../src/config/limits.ts';
import { silentLogger } from '../../src/platform/logger.ts';
import { listenDeno } from '../../src/runtime/deno/server.ts';
import { MESSAGE_BYTES } from '../../src/runtime/deno/upgrade.ts';
import { createWebSocketDialer } from '../../src/runtime/node/links.ts';
import { createNodePlatform } from '../../src/runtime/servers/platform.ts';
import { transportLimits } from '../../src/transport/limits.ts';
import { createLinkTransport } from '../../src/transport/link-transport.ts';
import { MESSAGE_LIMITS } from '../support/connection-limits.ts';
import { peerHello } from './peer-hello.ts';

const transport = createLinkTransport({
  dialer: createWebSocketDialer(),
  platform: createNodePlatform(),
  secret: null,
  logger: silentLogger,
  limits: transportLimits(DEFAULT_LIMITS, MESSAGE_BYTES),
});
transport.start({
  hello: () => peerHello(2),
  admit: () => null,
  up() {},
  down: (_peer, reason) => console.log(`down ${reason}`),
  frame(_peer, _lane, payload) {
    let sum = 0;
    for (const byte of payload) sum = (sum + byte) % 65_536;
    console.log(`frame ${payload.length} ${sum}`);
  },
  refused() {},
});
const server = await listenDeno({
  host: '127.0.0.1',
  port: 0,
  ...MESSAGE_LIMITS,
  secrets: { raft: false, api: false },
  origins: createOriginPolicy({ origins: [], url: '', authenticated: false }),
  onRaft: (link, remote) => transport.accept(link, remote),
});
console.log(`ready ${server.url}`);
