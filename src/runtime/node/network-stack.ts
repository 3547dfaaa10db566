/** The network stack on Node, as one lazily loaded chunk. A single embedded node never loads it. */
export { openNodeApiServers } from '../servers/api-servers.ts';
export { createWebSocketDialer } from './links.ts';
export { listenNode } from './server.ts';
