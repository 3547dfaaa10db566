/** Accepts clients of the client protocol, tells them who leads, and sends them away when the node stops. */

import type { NodeService } from '../../node/contract.ts';
import type { Platform, TimerHandle } from '../../platform/contract.ts';
import type { Logger } from '../../telemetry/logger.ts';
import type { Door } from '../../telemetry/monitor.ts';
import { ByteWriter } from '../../wire/bytes.ts';
import { equalBytes } from '../../wire/equal-bytes.ts';
import { QuorliteError } from '../../wire/error.ts';
import { writeLeader } from '../../wire/stream-greeting.ts';
import type { Gate } from '../access/contract.ts';
import { type ConnectionContext, StreamConnection } from './connection.ts';
import type { RareRequests, RunningRequest, StreamServer } from './contract.ts';
import { HttpLink } from './http-link.ts';
import type { StreamLimits } from './limits.ts';
import type { TokenProofs } from './token-proofs.ts';

/** What a stream server is made of. */
export interface StreamServerOptions {
  readonly service: NodeService;
  readonly platform: Platform;
  readonly logger: Logger;
  /** What clients prove their tokens to; null: this node asks for none. */
  readonly proofs: TokenProofs | null;
  readonly limits: StreamLimits;
  /** Absent: the API secret is the only token. */
  readonly gate?: Gate | undefined;
  /** Absent: nothing is counted or traced. */
  readonly door?: Door | undefined;
  /** Requests that few clients make, or what loads them. */
  readonly rare: RareRequests | (() => Promise<RareRequests>);
}

/**
 * Creates the server end of `GET /v1/stream`.
 *
 * @example
 * const server = createStreamServer({ service, platform, logger, proofs: proofsOfSecret(secret, platform.entropy), limits: streamLimits(DEFAULT_LIMITS), rare: rareRequests });
 * const events = server.accept(link, '127.0.0.1:53312');
 */
export function createStreamServer(options: StreamServerOptions): StreamServer {
  const { service, platform, logger, limits } = options;
  const connections = new Set<StreamConnection>();
  const feeds = new Set<RunningRequest>();
  let unauthenticated = 0;
  let accepted = 0;
  let leader: Uint8Array = new Uint8Array(0);
  let poll: TimerHandle | null = null;
  let stopping = false;
  let stopped: (() => void) | null = null;

  const context: ConnectionContext = {
    service,
    platform,
    entropy: platform.entropy,
    limits,
    logger,
    proofs: options.proofs,
    gate: options.gate,
    door: options.door,
    feeds,
    rare: options.rare,
    leaderBody: () => encodeLeader(service),
    authenticated() {
      unauthenticated--;
      poll ??= platform.timers.after(limits.leaderPollMs, lookWhoLeads);
    },
    closed(connection) {
      if (!connections.delete(connection)) return;
      if (!connection.isAuthenticated) unauthenticated--;
      if (connections.size === 0) idle();
    },
  };

  /** The node's view changes seldom; looking is cheaper than being told of every change. */
  function lookWhoLeads(): void {
    poll = platform.timers.after(limits.leaderPollMs, lookWhoLeads);
    tellWhoLeads();
  }

  function tellWhoLeads(): void {
    const now = encodeLeader(service);
    if (equalBytes(now, leader)) return;
    leader = now;
    for (const connection of connections) connection.sendLeader(now);
  }

  function idle(): void {
    if (poll !== null) platform.timers.cancel(poll);
    poll = null;
    stopped?.();
    stopped = null;
  }

  function add(connection: StreamConnection): void {
    connections.add(connection);
    accepted++;
    if (stopping) {
      connection.refuse(new QuorliteError('SHUTTING_DOWN', 'the node is shutting down'));
    } else if (
      connections.size > limits.connections ||
      unauthenticated > limits.unauthenticatedConnections
    ) {
      connection.refuse(
        new QuorliteError('OVERLOADED', 'too many clients are connected', {
          hint: 'share one client per process, or raise limits.maxConnections on the node',
        }),
      );
    }
  }

  return {
    accept(link, remote) {
      const connection = new StreamConnection(context, link, remote);
      unauthenticated++;
      add(connection);
      return connection;
    },
    exchange(message, remote, caller) {
      const link = new HttpLink();
      const connection = new StreamConnection(context, link, remote, caller);
      link.listen(connection);
      add(connection);
      connection.messageOnce(message);
      return link.body;
    },
    stats() {
      let running = 0;
      for (const connection of connections) running += connection.running;
      return { connections: connections.size, running, accepted, observers: feeds.size };
    },
    close(done) {
      const deadline = platform.timers.after(limits.drainMs, () => {
        for (const connection of [...connections]) connection.abandon();
      });
      stopping = true;
      stopped = () => {
        platform.timers.cancel(deadline);
        done();
      };
      if (connections.size === 0) idle();
      // Whoever is sent away goes straight to the new leader.
      tellWhoLeads();
      for (const connection of [...connections]) connection.drain();
    },
  };
}

function encodeLeader(service: NodeService): Uint8Array {
  const status = service.status();
  const out = new ByteWriter(256);
  writeLeader(out, {
    history: status.clusterId,
    node: status.node,
    leader: status.leader ?? 0,
    members: status.members.filter(({ url }) => url !== '').map(({ id, url }) => ({ id, url })),
  });
  return out.take();
}
