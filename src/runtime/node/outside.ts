/** What a node needs where others reach it: peers, clients, ports. One that is embedded alone never loads it. */
export { openNodeFaces } from '../servers/faces.ts';
export { createWebSocketDialer } from './links.ts';
export { listenNode } from './server.ts';
