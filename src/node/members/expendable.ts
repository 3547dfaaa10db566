/**
 * Whether a node may set its damaged data aside, because the others are a majority without it, and how long they have
 * to show one. The member asks before it lets go of data that is damaged; it is no replica meanwhile: it has an id that
 * nobody counts, neither votes nor joins.
 *
 * Yes is: one leader, in one term, that at both ends of two election timeouts was connected to a majority of the voters
 * that leaves out this member. A leader that loses its majority steps down within one (rule P6), so a majority followed
 * it all the time, in both halves of a joint configuration; and it was elected by voters whose logs hold everything that
 * is committed.
 */
import { type Platform, randomId } from '../../platform/contract.ts';
import type { Identity } from '../../storage/contract.ts';
import { type Hello, Lane, type Peer, type Transport } from '../../transport/contract.ts';
import { QuorliteError } from '../../wire/error.ts';
import { FEATURE_LEVELS } from '../../wire/feature-level.ts';
import type { ClusterStatus } from '../contract.ts';
import { readFrame, requestFrame } from '../peers/frames.ts';
import { PROTOCOL } from '../peers/hello.ts';
import { PeerRequests } from '../peers/requests.ts';
import { idText } from '../reports/id-text.ts';

/** How long one leader must have its majority, in election timeouts. */
const STEADY = 2;
/** How long the others have to show one, in election timeouts: they may be starting, too. */
const PATIENCE = 20;
/** How often they are asked within an election timeout. */
const LOOKS = 4;

/** Who asks. */
export interface ExpendableOptions {
  readonly node: number;
  readonly url: string;
  /** Configured members: number → URL. */
  readonly nodes: ReadonlyMap<number, string>;
  readonly engine: string;
  readonly electionMs: number;
  /** Whose storage is damaged; null when even that is lost. */
  readonly identity: Identity | null;
  readonly platform: Platform;
  /** Not started; closed at the end. */
  readonly transport: Transport;
}

/** Asks the others; `done` hears null when they can do without this member's data, else why not. */
export function askExpendable(
  options: ExpendableOptions,
  done: (refusal: string | null) => void,
): void {
  new Question(options, done).ask();
}

class Question {
  readonly #options: ExpendableOptions;
  readonly #done: (refusal: string | null) => void;
  readonly #requests: PeerRequests;
  readonly #peers = new Map<number, Peer>();
  readonly #until: number;
  /** Who leads with a majority, and since when. */
  #steady: { readonly leader: number; readonly term: number; readonly since: number } | null = null;
  #refusal = '';
  #answered = false;

  constructor(options: ExpendableOptions, done: (refusal: string | null) => void) {
    const { platform, transport, electionMs } = options;
    this.#options = options;
    this.#done = done;
    this.#until = platform.clock.monotonicMs() + PATIENCE * electionMs;
    this.#requests = new PeerRequests(
      (to, id, request) => transport.send(to, Lane.control, [requestFrame(id, request)]),
      () => platform.clock.monotonicMs(),
    );
  }

  ask(): void {
    const { transport, nodes } = this.#options;
    const hello = strangerHello(this.#options);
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
      frame: ({ hello: { replica } }, _lane, bytes) => this.#answer(replica, bytes),
      refused: (url, reason) => {
        this.#refusal = `${url}: ${reason}`;
      },
    });
    transport.setPeers([...nodes].map(([node, url]) => ({ node, url })));
    this.#look();
  }

  #answer(from: number, bytes: Uint8Array): void {
    try {
      const frame = readFrame(bytes);
      if (frame.kind === 'reply')
        this.#requests.answered(from, frame.id, frame.error, frame.result);
    } catch (error) {
      if (!(error instanceof QuorliteError)) throw error;
    }
  }

  #look(): void {
    const { platform, electionMs } = this.#options;
    if (this.#answered) return;
    if (platform.clock.monotonicMs() >= this.#until) {
      this.#end(this.#whyNot());
      return;
    }
    this.#requests.expire();
    for (const [replica, { hello }] of this.#peers) {
      if (hello.pristine) continue;
      this.#requests.ask(replica, { op: 'status' }, electionMs, (error, status) => {
        if (error === null) this.#heard(status as ClusterStatus);
      });
    }
    platform.timers.after(electionMs / LOOKS, () => this.#look());
  }

  /** Only a leader knows whether it has a majority. */
  #heard(status: ClusterStatus): void {
    if (this.#answered || status.leader !== status.node) return;
    const { node, identity, platform, electionMs } = this.#options;
    const foreign = identity !== null && identity.cluster !== 0;
    if (foreign && status.clusterId !== idText(identity.cluster)) {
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
    } else if (now - this.#steady.since >= STEADY * electionMs) this.#end(null);
  }

  #whyNot(): string {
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
    this.#answered = true;
    this.#options.transport.close();
    this.#done(refusal);
  }
}

/** A stranger that follows at most: nobody founds a cluster with it. */
export function strangerHello(options: Omit<ExpendableOptions, 'identity' | 'electionMs'>): Hello {
  const { node, url, nodes, engine, platform } = options;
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
    engine,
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
