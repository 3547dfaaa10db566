/**
 * Cluster bootstrap (rule M14). A pristine node bootstraps only if every configured node has
 * responded and is pristine too. The node with the lowest id does it, after all others have stored
 * a promise. Each first checks its backup store (`backup-check.ts`). A node that meets a cluster member joins instead.
 */
import { randomId } from '../../platform/contract.ts';
import type { Identity } from '../../storage/contract.ts';
import type { Hello, Peer } from '../../transport/contract.ts';
import type { QuorliteError } from '../../util/error.ts';
import type { ReplicaId } from '../../wire/entry.ts';
import type { MemberInfo } from '../../wire/membership.ts';
import type { Node } from '../node.ts';
import { BackupCheck } from './backup-check.ts';

/** Timeout of a promise request, after which it is repeated. */
const PROMISE_MS = 2000;

/** Stored in `Identity.promise` by the bootstrapping node and its partners. */
export interface Promised {
  readonly cluster: number;
  readonly founder: ReplicaId;
}

export class Bootstrap {
  readonly backupCheck: BackupCheck;
  readonly #node: Node;
  /** All configured node ids, ascending. */
  readonly #configured: readonly number[];
  /** The node ids that must take part, ascending. `--bootstrap-with` makes this a subset. */
  readonly #required: readonly number[];
  readonly #askJoin: () => void;
  readonly #begin: (cluster: number, members: readonly MemberInfo[]) => void;
  #asking = false;
  /** Replicas that promised for the current attempt. */
  readonly #promised = new Set<ReplicaId>();

  /** `begin` writes the first entries and starts an election. */
  constructor(
    node: Node,
    askJoin: () => void,
    begin: (cluster: number, members: readonly MemberInfo[]) => void,
  ) {
    const { nodes, foundWith } = node.options;
    this.#node = node;
    this.backupCheck = new BackupCheck(node);
    this.#configured = [...nodes.keys()].sort(ascending);
    this.#required = foundWith ? [...foundWith].sort(ascending) : this.#configured;
    this.#askJoin = askJoin;
    this.#begin = begin;
  }

  /** Why the backup store forbids the bootstrap; null also if there is a cluster to join. */
  get refusal(): QuorliteError | null {
    const { refusal } = this.backupCheck;
    return refusal === null || this.#member() ? null : refusal;
  }

  /** Describes what the node waits for. It never suggests bootstrapping without a peer, which may be running. */
  waiting(): string {
    const { node, expectExisting, role } = this.#node.options;
    const required = this.#required;
    const member = this.#member();
    if (member) {
      return `waiting to join the cluster of node ${member.hello.node}`;
    }
    const { refusal } = this.backupCheck;
    if (refusal) return `${refusal.message}: ${refusal.hint}`;
    const connected = new Set(this.#node.peers.all().map((peer) => peer.hello.node));
    const missing = required.filter((id) => id !== node && !connected.has(id));
    if (expectExisting || role !== 'voter') {
      const what = 'waiting for a member of an existing cluster to respond';
      if (missing.length > 0 || connected.size === 0) return what;
      return `${what}; all configured nodes are running, and none has data: if their disks were lost, restore a backup (quorlite restore --help)`;
    }
    if (missing.length > 0) {
      return `waiting for node ${missing.join(', ')} to bootstrap the cluster: every node in nodes must be running and reachable`;
    }
    const differing = this.#differing();
    if (differing) {
      return `node ${differing.node} is configured with nodes ${differing.nodes.join(', ')}, this one with ${this.#configured.join(', ')}: use the same list on all nodes`;
    }
    const first = Math.min(...required);
    return first === node
      ? 'bootstrapping the cluster'
      : `waiting for node ${first} to bootstrap the cluster`;
  }

  /** A peer that already belongs to a cluster. */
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

  /** Called on ticks and when a peer connects. */
  step(): void {
    const { node, expectExisting, role } = this.#node.options;
    if (this.#member()) {
      this.#askJoin();
      return;
    }
    if (expectExisting || role !== 'voter' || node !== Math.min(...this.#required)) return;
    const partners = this.#partners();
    if (partners && this.backupCheck.passes()) this.#ask(partners);
  }

  /**
   * The other required nodes if all are connected, pristine and configured alike; otherwise null.
   */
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

  /**
   * Stores the cluster id before requesting promises, so that the same id is used after a crash.
   */
  #ask(partners: readonly Peer[]): void {
    const identity = this.#node.identity;
    let promise = readPromise(identity);
    if (promise?.founder !== identity.replica) {
      promise = {
        cluster: randomId(this.#node.options.platform.entropy),
        founder: identity.replica,
      };
      this.#promised.clear();
      if (!this.#node.storedIdentity.save({ ...identity, promise: JSON.stringify(promise) }))
        return;
    }
    const missing = partners.filter((peer) => !this.#promised.has(peer.hello.replica));
    if (missing.length === 0) {
      this.#bootstrap(promise.cluster, partners);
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
        // Missing promises are requested again on the next tick, because a refusal may arrive
        // before `ask` returns.
        if (missing.every(({ hello }) => this.#promised.has(hello.replica))) this.step();
      });
    }
  }

  #bootstrap(cluster: number, partners: readonly Peer[]): void {
    const { node, url } = this.#node.options;
    const self: MemberInfo = { replica: this.#node.identity.replica, node, url };
    const others = partners.map(({ hello }) => ({
      replica: hello.replica,
      node: hello.node,
      url: hello.url,
    }));
    this.#begin(cluster, [self, ...others]);
  }

  /**
   * Stores this pristine node's promise. A later request may replace it, because its sender has
   * seen all nodes pristine.
   */
  promise(promised: Promised): boolean {
    if (!this.backupCheck.passes()) return false;
    const identity = this.#node.identity;
    const promise = JSON.stringify(promised);
    // On a slow disk, only the response to a repeated request is in time.
    return identity.promise === promise || this.#node.storedIdentity.save({ ...identity, promise });
  }
}

function ascending(a: number, b: number): number {
  return a - b;
}

export function readPromise(identity: Identity): Promised | null {
  return identity.promise === '' ? null : (JSON.parse(identity.promise) as Promised);
}
