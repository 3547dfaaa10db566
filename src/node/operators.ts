/** The parts of a node that are created on first use: administration, the observer feed and volatile caches. */
import type { QuorliteError } from '../wire/error.ts';
import { Admin } from './admin.ts';
import type { AdminRequest, Callback, ClusterStatus } from './contract.ts';
import type { MembershipManager } from './members/membership-manager.ts';
import { NodeFeed } from './observers/feed.ts';
import type { FeedSource } from './observers/feed-contract.ts';
import type { ConnectedNode } from './snapshots/exchange.ts';
import { VolatileCaches } from './volatile/caches.ts';
import type { VolatilePart } from './volatile/contract.ts';
import type { VolatileHost } from './volatile/group.ts';

interface Operated extends ConnectedNode, VolatileHost {
  readonly options: ConnectedNode['options'];
  readonly membership: MembershipManager;
}

export class Operators {
  readonly #node: Operated;
  #admin: Admin | null = null;
  #feed: FeedSource | null = null;
  #stopped: QuorliteError | null = null;

  constructor(node: Operated) {
    this.#node = node;
  }

  #openAdmin(): Admin {
    if (this.#admin === null) {
      this.#admin = new Admin(this.#node);
      if (this.#stopped !== null) this.#admin.stop(this.#stopped);
    }
    return this.#admin;
  }

  /** See `Admin.run`. */
  run(request: AdminRequest, timeoutMs: number, done: Callback<ClusterStatus>): void {
    this.#openAdmin().run(request, this.#node.now() + timeoutMs, done);
  }

  /** See `Admin.lead`. */
  lead(request: AdminRequest, deadline: number, done: (error: QuorliteError | null) => void): void {
    this.#openAdmin().lead(request, deadline, done);
  }

  leaderKnown(leader: number): void {
    this.#admin?.leaderKnown(leader);
  }

  /** Fails all pending and future requests with `error`. */
  stop(error: QuorliteError): void {
    this.#stopped = error;
    this.#admin?.stop(error);
  }

  get feed(): FeedSource {
    return (this.#feed ??= new NodeFeed(this.#node));
  }

  get volatile(): VolatilePart {
    if (this.#stopped !== null) throw this.#stopped;
    return (this.#node.volatile ??= new VolatileCaches(this.#node));
  }
}
