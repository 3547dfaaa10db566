/**
 * The code that a node needs only for peers and observers. The runtime passes it to the node, which imports only its
 * types, so that a web page with a single node need not download it.
 */
import { openFeeds } from '../observers/feed.ts';
import { refusalOf } from './admission.ts';
import { openPeering } from './peering.ts';

export interface NodePeerCode {
  readonly refusalOf: typeof refusalOf;
  readonly openPeering: typeof openPeering;
  readonly openFeeds: typeof openFeeds;
}

export function peerCode(): NodePeerCode {
  return { refusalOf, openPeering, openFeeds };
}
