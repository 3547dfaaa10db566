/**
 * The transport of a node that has no address. Nobody can dial such a node, so it needs a real transport only if its stored
 * membership or `addNode` names a peer. Until then it behaves like a transport without connections.
 */
import type { Logger } from '../../../platform/logger.ts';
import type { Transport, TransportHandler, TransportStats } from '../../../transport/contract.ts';
import { must } from '../../../util/assert.ts';

const NO_TRAFFIC: TransportStats = {
  framesSent: 0,
  framesReceived: 0,
  bytesSent: 0,
  bytesReceived: 0,
  framesDropped: 0,
};

/** If `open` fails, the next change of the peers calls it again. */
export function lazyTransport(open: () => Promise<Transport>, logger: Logger): Transport {
  let transport: Transport | null = null;
  let handler: TransportHandler | null = null;
  let wanted: Parameters<Transport['setPeers']>[0] = [];
  let state: 'idle' | 'requested' | 'closed' = 'idle';

  function opened(real: Transport): void {
    if (state === 'closed') return;
    transport = real;
    real.start(must(handler, 'a transport is started before it is used'));
    real.setPeers(wanted);
  }

  function failed(error: Error): void {
    if (state === 'closed') return;
    state = 'idle';
    logger.error('cannot connect to other nodes: reload the page', { error: error.message });
  }

  return {
    start(given) {
      handler = given;
    },
    setPeers(peers) {
      wanted = peers;
      transport?.setPeers(peers);
      if (state !== 'idle' || peers.length === 0) return;
      state = 'requested';
      open().then(opened, failed);
    },
    accept: (link, remote) =>
      must(transport, 'a node that listens has a transport').accept(link, remote),
    send: (to, lane, parts, all) => transport?.send(to, lane, parts, all) ?? false,
    buffered: (to, lane) => transport?.buffered(to, lane) ?? 0,
    link: (to) => transport?.link(to) ?? null,
    preloader: (to) => transport?.preloader?.(to) ?? null,
    peers: () => transport?.peers() ?? [],
    refreshHello: () => transport?.refreshHello(),
    get stats() {
      return transport?.stats ?? NO_TRAFFIC;
    },
    close() {
      state = 'closed';
      transport?.close();
    },
  };
}
