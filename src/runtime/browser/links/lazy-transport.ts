/**
 * The transport of a node that has no address. No peer can dial such a node, so it needs a real transport only if its stored
 * membership or `addNode` names a peer. Until then it behaves like a transport without connections.
 */
import type { TimerHandle, Timers } from '../../../platform/contract.ts';
import type { Logger } from '../../../platform/logger.ts';
import type { Transport, TransportHandler, TransportStats } from '../../../transport/contract.ts';
import { must } from '../../../util/assert.ts';
import { type BackoffRange, backoff } from '../../../util/retry.ts';

const RETRY_MS: BackoffRange = [1000, 30_000];

const NO_TRAFFIC: TransportStats = {
  framesSent: 0,
  framesReceived: 0,
  bytesSent: 0,
  bytesReceived: 0,
  framesDropped: 0,
};

/**
 * If `open` fails, it is retried for as long as the node has peers. A browser that caches failed imports needs a reload
 * instead.
 */
export function lazyTransport(
  open: () => Promise<Transport>,
  timers: Timers,
  logger: Logger,
): Transport {
  let transport: Transport | null = null;
  let handler: TransportHandler | null = null;
  let wanted: Parameters<Transport['setPeers']>[0] = [];
  let state: 'idle' | 'requested' | 'closed' = 'idle';
  let failures = 0;
  let retryTimer: TimerHandle | null = null;

  function openIfNeeded(): void {
    if (state !== 'idle' || wanted.length === 0) return;
    state = 'requested';
    open().then(opened, failed);
  }

  function opened(real: Transport): void {
    if (state === 'closed') return;
    transport = real;
    real.start(must(handler, 'a transport is started before it is used'));
    real.setPeers(wanted);
  }

  function failed(error: Error): void {
    if (state === 'closed') return;
    failures++;
    if (failures === 1) {
      logger.error('cannot connect to other nodes: retrying; reload the page if this persists', {
        error: error.message,
      });
    }
    retryTimer = timers.after(backoff(RETRY_MS, failures), () => {
      retryTimer = null;
      state = 'idle';
      openIfNeeded();
    });
  }

  return {
    start(given) {
      handler = given;
    },
    setPeers(peers) {
      wanted = peers;
      transport?.setPeers(peers);
      openIfNeeded();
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
      if (retryTimer !== null) timers.cancel(retryTimer);
      transport?.close();
    },
  };
}
