/** The parts that advance and correct the replicated clock while there are no writes. */

import type { Node } from '../node.ts';
import type { NodePart } from '../part.ts';
import { DateWatch } from './date-watch.ts';
import { expireWhenDue, stampForPeer } from './expiry.ts';

export function clockForPeers(node: Node): NodePart {
  return { peerUp: () => stampForPeer(node) };
}

export function expiry(node: Node): NodePart {
  return { tick: () => expireWhenDue(node) };
}

export function dateCorrection(node: Node): NodePart {
  const watch = new DateWatch(node);
  return {
    maintain() {
      if (!node.pristine) watch.step();
    },
  };
}
