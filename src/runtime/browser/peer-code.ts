/** The code that only a node with peers or read replicas needs. It is one module, so that it is one download. */
export { createFeedStream } from '../../api/stream/feed.ts';
export { peerCode } from '../../node/peers/peer-code.ts';
export { transportLimits } from '../../transport/limits.ts';
export { createLinkTransport } from '../../transport/link-transport.ts';
export { acceptGated, gatedDialer } from './storage/gated-links.ts';
