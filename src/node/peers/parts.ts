/** The parts that serve connections to peers. They do not load `peering.ts`. */

import type { Node } from '../node.ts';
import type { NodePart } from '../part.ts';

export function links(node: Node): NodePart {
  return {
    tick() {
      if (node.peering === null) return;
      node.timeouts.tick();
      const { raft, proposals } = node.replica;
      const preloading = proposals.isPreloading ? node.peering.preloads.missing : null;
      node.peering.transfers.tick(raft, preloading);
    },
    roleChanged: () => node.lag.reset(),
  };
}

export function peerRequests(node: Node): NodePart {
  return {
    tick: () => node.requests.expire(),
    peerDown: ({ hello }) => node.requests.lost(hello.replica),
    stop: (error) => node.requests.stop(error),
  };
}

/** The volatile group shares the connections, so it gets their events from here, like its frames. */
export function peerTraffic(node: Node): NodePart {
  return {
    tick() {
      node.peering?.sender.tick();
      node.peering?.relay.tick();
    },
    peerUp(peer) {
      node.peering?.sender.resume(peer.hello.replica);
      node.volatile?.group.met(peer);
    },
    peerDown(peer, reason, clean) {
      node.peering?.sender.lost(peer.hello.replica);
      node.peering?.traffic.lost(peer.hello.replica);
      node.peering?.trials.discard(peer.hello.replica);
      node.volatile?.group.lost(peer, reason, clean);
    },
    roleChanged({ role }) {
      node.peering?.preloads.discard();
      node.peering?.trials.discard();
      if (role !== 'leader') node.peering?.sender.stop();
    },
    stop() {
      node.peering?.sender.stop();
      node.peering?.traffic.leaderReads.lost();
    },
  };
}
