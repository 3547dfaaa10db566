/**
 * The auto-heal safety check: a member may discard its damaged data only if the others have a
 * quorum without it. While it asks, the member uses a random replica id, and neither votes nor
 * joins.
 * The check passes if one leader, in one term, is connected to a majority of voters without this
 * member at both ends of two election timeouts. A leader that loses its majority steps down within
 * one timeout (rule P6). So a majority followed it throughout, in both halves of a joint
 * configuration, and the voters that elected it hold all committed entries.
 */
import { type Platform, randomId } from '../../platform/contract.ts';
import type { AvailableEngines } from '../../state-machine/contract.ts';
import type { Identity } from '../../storage/contract.ts';
import { type Hello, Lane, type Peer, type Transport } from '../../transport/contract.ts';
import { QuorliteError } from '../../util/error.ts';
import { FEATURE_LEVELS } from '../../wire/feature-level.ts';
import type { ClusterStatus } from '../contract.ts';
import { readFrame, requestFrame } from '../peers/frames.ts';
import { PROTOCOL } from '../peers/hello.ts';
import { PeerRequests } from '../peers/requests.ts';
import { formatId } from '../reports/format-id.ts';
import { helloEngines } from './engine-switch.ts';

/** Election timeouts for which one leader must keep its majority. */
const STABLE_ELECTIONS = 2;
/** Election timeouts to wait for such a leader. The other nodes may be starting, too. */
const TIMEOUT_ELECTIONS = 20;
/** Status requests per election timeout. */
const POLLS_PER_ELECTION = 4;

export interface QuorumCheckOptions extends AvailableEngines {
  readonly node: number;
  readonly url: string;
  /** URLs of the configured members, by node id. */
  readonly nodes: ReadonlyMap<number, string>;
  readonly electionMs: number;
  /** The identity of the damaged storage, or null if that is lost too. */
  readonly identity: Identity | null;
  readonly platform: Platform;
  /** Must not be started yet. It is closed when the check finishes. */
  readonly transport: Transport;
}

/**
 * Calls `done` with null if the others have a quorum without this member, and otherwise with the
 * reason.
 */
export function checkQuorumWithout(
  options: QuorumCheckOptions,
  done: (refusal: string | null) => void,
): void {
  new QuorumCheck(options, done).ask();
}

class QuorumCheck {
  readonly #options: QuorumCheckOptions;
  readonly #done: (refusal: string | null) => void;
  readonly #requests: PeerRequests;
  readonly #peers = new Map<number, Peer>();
  readonly #until: number;
  /** The leader that currently has a majority, and since when. */
  #steady: { readonly leader: number; readonly term: number; readonly since: number } | null = null;
  #refusal = '';
  #isDone = false;

  constructor(options: QuorumCheckOptions, done: (refusal: string | null) => void) {
    const { platform, transport, electionMs } = options;
    this.#options = options;
    this.#done = done;
    this.#until = platform.clock.monotonicMs() + TIMEOUT_ELECTIONS * electionMs;
    this.#requests = new PeerRequests(
      (to, id, request) => transport.send(to, Lane.control, [requestFrame(id, request)]),
      () => platform.clock.monotonicMs(),
      (to) => transport.link(to)?.rttMs ?? 0,
    );
  }

  ask(): void {
    const { transport, nodes } = this.#options;
    const hello = anonymousHello(this.#options, this.#options.identity);
    transport.start({
      hello: () => hello,
      admit: () => null,
      up: (peer) => void this.#peers.set(peer.hello.replica, peer),
      changed: (peer) => void this.#peers.set(peer.hello.replica, peer),
      down: ({ hello: { replica }, connection }) => {
        if (this.#peers.get(replica)?.connection !== connection) return;
        this.#peers.delete(replica);
        this.#requests.lost(replica);
      },
      frame: ({ hello: { replica } }, _lane, bytes) => this.#onFrame(replica, bytes),
      refused: (url, reason) => {
        this.#refusal = `${url}: ${reason}`;
      },
    });
    transport.setPeers([...nodes].map(([node, url]) => ({ node, url })));
    this.#poll();
  }

  #onFrame(from: number, bytes: Uint8Array): void {
    try {
      const frame = readFrame(bytes);
      if (frame.kind === 'reply')
        this.#requests.answered(from, frame.id, frame.error, frame.result);
    } catch (error) {
      if (!(error instanceof QuorliteError)) throw error;
    }
  }

  #poll(): void {
    const { platform, electionMs } = this.#options;
    if (this.#isDone) return;
    if (platform.clock.monotonicMs() >= this.#until) {
      this.#end(this.#failureReason());
      return;
    }
    this.#requests.expire();
    for (const [replica, { hello }] of this.#peers) {
      if (hello.pristine) continue;
      this.#requests.ask(replica, { op: 'status' }, electionMs, (error, status) => {
        if (error === null) this.#onStatus(status as ClusterStatus);
      });
    }
    platform.timers.after(electionMs / POLLS_PER_ELECTION, () => this.#poll());
  }

  /** Only a leader knows whether it has a majority. */
  #onStatus(status: ClusterStatus): void {
    if (this.#isDone || status.leader !== status.node) return;
    const { node, identity, platform, electionMs } = this.#options;
    const foreign = identity !== null && identity.cluster !== 0;
    if (foreign && status.clusterId !== formatId(identity.cluster)) {
      this.#end(`node ${status.node} belongs to another cluster, ${status.clusterId}`);
      return;
    }
    const own = status.members.find(({ id }) => id === node);
    if (own === undefined) {
      this.#end(`node ${node} is not a member of the cluster`);
      return;
    }
    const now = platform.clock.monotonicMs();
    if (!leadsWithout(status, node)) this.#steady = null;
    else if (this.#steady?.leader !== status.node || this.#steady.term !== status.term) {
      this.#steady = { leader: status.node, term: status.term, since: now };
    } else if (now - this.#steady.since >= STABLE_ELECTIONS * electionMs) this.#end(null);
  }

  #failureReason(): string {
    const nodes = [...this.#peers.values()]
      .map(({ hello }) => hello)
      .filter((one) => !one.pristine);
    const answering = nodes.map((one) => one.node).sort((a, b) => a - b);
    if (answering.length > 0) {
      const who = `node${answering.length > 1 ? 's' : ''} ${answering.join(', ')}`;
      return `the other nodes have no quorum without this one (${who} can be reached)`;
    }
    return this.#refusal === ''
      ? 'no other node can be reached'
      : `no other node can be reached: ${this.#refusal}`;
  }

  #end(refusal: string | null): void {
    this.#isDone = true;
    this.#options.transport.close();
    this.#done(refusal);
  }
}

/** The hello of an unknown learner, so that no peer bootstraps a cluster with it. */
export function anonymousHello(
  options: Omit<QuorumCheckOptions, 'identity' | 'electionMs'>,
  identity?: Identity | null,
): Hello {
  const { node, url, nodes, platform } = options;
  return {
    cluster: 0,
    replica: randomId(platform.entropy),
    node,
    url,
    boot: 1,
    recovering: false,
    sync: 'durable',
    index: 0,
    pristine: true,
    ...helloEngines(options, identity),
    protocol: PROTOCOL,
    nodes: [...nodes.keys()].sort((a, b) => a - b),
    role: 'learner',
    levels: FEATURE_LEVELS,
  };
}

function leadsWithout({ members }: ClusterStatus, node: number): boolean {
  const voters = members.filter(({ voter }) => voter);
  const others = voters.filter(({ id, reachable }) => id !== node && reachable);
  return others.length * 2 > voters.length;
}
