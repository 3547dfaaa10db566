/**
 * The server of the binary client protocol. It accepts connections, announces the leader, and
 * drains clients at shutdown.
 */

import { flowRuntime } from '../../flow/contract.ts';
import { PartialMessages } from '../../flow/partial-messages.ts';
import type { NodeService } from '../../node/contract.ts';
import type { TimerHandle } from '../../platform/contract.ts';
import { equalBytes } from '../../util/equal-bytes.ts';
import { QuorliteError } from '../../util/error.ts';
import { Shares } from '../../util/shares.ts';
import { ByteWriter } from '../../wire/bytes.ts';
import { type LeaderHint, writeLeader } from '../../wire/stream/handshake.ts';
import { type ConnectionContext, StreamConnection } from './connection.ts';
import type { RequestContext, StreamServer } from './contract.ts';
import { MESSAGE_EXTRA_BYTES, SILENCE } from './limits.ts';
import { PinnedSnapshots } from './pinned-snapshots.ts';
import type { TokenProofs } from './token-proofs.ts';

export interface StreamServerOptions
  extends Pick<
    RequestContext,
    'service' | 'platform' | 'logger' | 'limits' | 'gate' | 'endpoint' | 'createFeedStream'
  > {
  /** Null if the node requires no token. */
  readonly proofs: TokenProofs | null;
}

/** Serves links. `server.ts` uses the other members to add calls over HTTP, which a web page cannot receive. */
export interface LinkServer extends Pick<StreamServer, 'accept' | 'close' | 'stats'> {
  readonly context: ConnectionContext;
  readonly connections: ReadonlySet<StreamConnection>;
  /** Registers a connection, and refuses it if there is a `refusal`. */
  add(connection: StreamConnection): void;
  /** The reason to refuse another connection. */
  refusal(): QuorliteError | null;
  /** Polls until the last connection closes. */
  startPolling(): void;
}

export function createLinkServer(options: StreamServerOptions): LinkServer {
  const { service, platform, limits } = options;
  const connections = new Set<StreamConnection>();
  const feeds = new Shares();
  let unauthenticated = 0;
  let accepted = 0;
  let leader: Uint8Array = new Uint8Array(0);
  let poll: TimerHandle | null = null;
  let silenceCheckedAt = 0;
  let stopping = false;
  let stopped: (() => void) | null = null;

  const context: ConnectionContext = {
    ...options,
    unguarded: service,
    entropy: platform.entropy,
    feeds,
    snapshots: new PinnedSnapshots(platform, limits),
    exports: new Map(),
    partials: new PartialMessages(flowRuntime(platform), limits.messageBytes + MESSAGE_EXTRA_BYTES),
    leaderHint: () => leaderHint(service),
    authenticated() {
      unauthenticated--;
      startPolling();
    },
    closed(connection) {
      if (!connections.delete(connection)) return;
      if (!connection.isAuthenticated) unauthenticated--;
      if (connections.size === 0) idle();
    },
  };

  function startPolling(): void {
    poll ??= platform.timers.after(limits.leaderPollMs, pollLeader);
  }

  /**
   * The leader rarely changes, so polling is cheaper than a notification for every state change.
   */
  function pollLeader(): void {
    poll = platform.timers.after(limits.leaderPollMs, pollLeader);
    announceLeader();
    for (const connection of connections) connection.poll();
    if (service.hasLongWrite?.()) for (const connection of connections) connection.sendWaiting();
    checkSilence();
  }

  function checkSilence(): void {
    const now = platform.clock.monotonicMs();
    if (now - silenceCheckedAt < SILENCE.checkMs) return;
    silenceCheckedAt = now;
    for (const connection of connections) connection.checkSilence();
  }

  function announceLeader(): void {
    const hint = leaderHint(service);
    const out = new ByteWriter(256);
    writeLeader(out, hint);
    const now = out.take();
    if (equalBytes(now, leader)) return;
    leader = now;
    for (const connection of connections) connection.sendLeader(hint);
  }

  function idle(): void {
    if (poll !== null) platform.timers.cancel(poll);
    poll = null;
    stopped?.();
    stopped = null;
  }

  function add(connection: StreamConnection): void {
    const error = refusal();
    connections.add(connection);
    accepted++;
    if (error !== null) connection.refuse(error);
  }

  function refusal(): QuorliteError | null {
    if (stopping) return new QuorliteError('SHUTTING_DOWN', 'the node is shutting down');
    if (
      connections.size < limits.connections &&
      unauthenticated <= limits.unauthenticatedConnections
    )
      return null;
    return new QuorliteError('OVERLOADED', 'too many clients are connected', {
      hint: 'share one client per process, or raise limits.maxConnections on the node',
    });
  }

  return {
    context,
    connections,
    add,
    refusal,
    startPolling,
    accept(link, remote, database) {
      const connection = new StreamConnection({ ...context, database }, link, remote);
      unauthenticated++;
      add(connection);
      return connection;
    },
    stats() {
      let running = 0;
      for (const connection of connections) running += connection.running;
      return { connections: connections.size, running, accepted, observers: feeds.used };
    },
    close(done) {
      const deadline = platform.timers.after(limits.drainMs, () => {
        for (const connection of [...connections]) connection.abandon();
      });
      stopping = true;
      stopped = () => {
        platform.timers.cancel(deadline);
        context.snapshots.close();
        for (const retained of context.exports.values()) retained.close();
        context.partials.clear();
        done();
      };
      if (connections.size === 0) idle();
      // Lets drained clients connect directly to the new leader.
      announceLeader();
      for (const connection of [...connections]) connection.drain();
    },
  };
}

function leaderHint(service: NodeService): LeaderHint {
  const status = service.status();
  // A node without data knows no members, so its clients could not go elsewhere.
  const { leader, members } =
    (status.members.length === 0 && service.inside?.viewOfLeader) || status;
  return {
    history: status.clusterId,
    node: status.node,
    leader: leader ?? 0,
    members: members.filter(({ url }) => url !== '').map(({ id, url }) => ({ id, url })),
    flow: true,
  };
}
