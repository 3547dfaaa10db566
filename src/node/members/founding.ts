/**
 * Whether a new node founds a cluster, waits for others, or joins one that is there (rule M14). A pristine node founds
 * only when every configured node has answered and is pristine too; the lowest number does it, with the durable promise
 * of all others. A node that meets a member of a cluster joins instead.
 */
import { randomId } from '../../platform/contract.ts';
import type { Identity } from '../../storage/contract.ts';
import type { Hello, Peer } from '../../transport/contract.ts';
import type { ReplicaId } from '../../wire/entry.ts';
import type { MemberInfo } from '../../wire/membership.ts';
import type { NodeInside } from '../inside.ts';

/** A promise must be given within this time, or it is asked for again. */
const PROMISE_MS = 2000;

/** What a founder or promiser keeps in `Identity.promise`. */
export interface Promised {
  readonly cluster: number;
  readonly founder: ReplicaId;
}

/** The steps of a pristine node towards a cluster. */
export class Founding {
  readonly #node: NodeInside;
  /** All configured numbers, ascending. */
  readonly #configured: readonly number[];
  /** Numbers that must take part, ascending; fewer than configured with `--found-with`. */
  readonly #required: readonly number[];
  readonly #askJoin: () => void;
  readonly #begin: (cluster: number, members: readonly MemberInfo[]) => void;
  #asking = false;
  /** Replicas that promised for the current attempt. */
  readonly #promised = new Set<ReplicaId>();

  /** `begin` writes the first entry and starts to campaign. */
  constructor(
    node: NodeInside,
    askJoin: () => void,
    begin: (cluster: number, members: readonly MemberInfo[]) => void,
  ) {
    const { nodes, foundWith } = node.options;
    this.#node = node;
    this.#configured = [...nodes.keys()].sort(ascending);
    this.#required = foundWith ? [...foundWith].sort(ascending) : this.#configured;
    this.#askJoin = askJoin;
    this.#begin = begin;
  }

  /** What the node waits for, for people. Who was refused by others is not told how to found without them. */
  waiting(refused: boolean): string {
    const { node, expectExisting, role } = this.#node.options;
    const required = this.#required;
    const member = this.#member();
    if (member) {
      return `waiting to join the cluster of node ${member.hello.node}`;
    }
    if (expectExisting || role !== 'voter')
      return 'waiting for a member of an existing cluster to respond';
    const connected = new Set(this.#node.peers.all().map((peer) => peer.hello.node));
    const missing = required.filter((id) => id !== node && !connected.has(id));
    if (missing.length > 0) {
      const what = `waiting for node ${missing.join(', ')} to bootstrap the cluster`;
      if (refused) return what;
      const present = required.filter((id) => !missing.includes(id)).join(',');
      return `${what}; to bootstrap with fewer nodes (risks split brain), use --bootstrap-with ${present} (option foundWith)`;
    }
    const differing = this.#differing();
    if (differing) {
      return `node ${differing.node} is configured with nodes ${differing.nodes.join(', ')}, this one with ${this.#configured.join(', ')}: use the same list on all nodes`;
    }
    return `waiting for node ${Math.min(...required)} to bootstrap the cluster`;
  }

  /** Somebody who belongs to a cluster already. */
  #member(): Peer | undefined {
    return this.#node.peers.all().find((peer) => !peer.hello.pristine);
  }

  #differing(): Hello | undefined {
    const mine = this.#configured.join();
    return this.#node.peers
      .all()
      .map((peer) => peer.hello)
      .find((hello) => hello.pristine && hello.role === 'voter' && hello.nodes.join() !== mine);
  }

  /** Does the next step; called on ticks and when peers come. */
  step(): void {
    const { node, expectExisting, role } = this.#node.options;
    if (this.#member()) {
      this.#askJoin();
      return;
    }
    if (expectExisting || role !== 'voter' || node !== Math.min(...this.#required)) return;
    const partners = this.#partners();
    if (partners) this.#ask(partners);
  }

  /** The other required nodes, when all are here, pristine and of one mind; else null. */
  #partners(): Peer[] | null {
    const required = this.#required;
    if (this.#differing() && required.length === this.#configured.length) return null;
    const partners: Peer[] = [];
    for (const id of required) {
      if (id === this.#node.options.node) continue;
      const peer = this.#node.peers.all().find((one) => one.hello.node === id);
      if (!peer?.hello.pristine || peer.hello.role !== 'voter') return null;
      partners.push(peer);
    }
    return partners;
  }

  /** Stores the cluster id first, then asks for promises; after a crash the same id is asked for again. */
  #ask(partners: readonly Peer[]): void {
    const identity = this.#node.identity;
    let promise = readPromise(identity);
    if (promise?.founder !== identity.replica) {
      promise = {
        cluster: randomId(this.#node.options.platform.entropy),
        founder: identity.replica,
      };
      this.#promised.clear();
      if (!this.#node.memory.save({ ...identity, promise: JSON.stringify(promise) })) return;
    }
    const missing = partners.filter((peer) => !this.#promised.has(peer.hello.replica));
    if (missing.length === 0) {
      this.#found(promise.cluster, partners);
      return;
    }
    if (this.#asking) return;
    this.#asking = true;
    let open = missing.length;
    for (const peer of missing) {
      const request = { op: 'promise', ...promise } as const;
      this.#node.requests.ask(peer.hello.replica, request, PROMISE_MS, (error) => {
        if (!error) this.#promised.add(peer.hello.replica);
        if (--open > 0) return;
        this.#asking = false;
        // Who has not promised is asked again with the next tick: a refusal may come before `ask` returns.
        if (missing.every(({ hello }) => this.#promised.has(hello.replica))) this.step();
      });
    }
  }

  #found(cluster: number, partners: readonly Peer[]): void {
    const { node, url } = this.#node.options;
    const self: MemberInfo = { replica: this.#node.identity.replica, node, url };
    const others = partners.map(({ hello }) => ({
      replica: hello.replica,
      node: hello.node,
      url: hello.url,
    }));
    this.#begin(cluster, [self, ...others]);
  }

  /** A founder asks this pristine node for its promise. A later one replaces it: whoever asks has seen all nodes pristine. */
  promise(promised: Promised): boolean {
    const identity = this.#node.identity;
    return this.#node.memory.save({ ...identity, promise: JSON.stringify(promised) });
  }
}

function ascending(a: number, b: number): number {
  return a - b;
}

/** The promise that an identity holds, or null. */
export function readPromise(identity: Identity): Promised | null {
  return identity.promise === '' ? null : (JSON.parse(identity.promise) as Promised);
}
