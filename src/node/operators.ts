/**
 * Loads what answers operators, observers and users of volatile caches when it is first needed, and refuses them until
 * then. The code for it may come later than the node.
 */
import { asQuorliteError, QuorliteError } from '../wire/error.ts';
import type { Admin } from './admin.ts';
import type {
  AdminRequest,
  Callback,
  ClusterStatus,
  LogPage,
  LogRequest,
  Metric,
} from './contract.ts';
import type { MembershipManager } from './members/membership-manager.ts';
import type { FeedSource } from './observers/feed-contract.ts';
import type { PartOptions } from './part-options.ts';
import type { LiveCode } from './reads/module-reads.ts';
import type { ConnectedNode } from './snapshots/exchange.ts';
import type { VolatilePart } from './volatile/contract.ts';
import type { VolatileHost } from './volatile/group.ts';
import type { PendingWrite } from './writes/pending-write.ts';
import type { WriteGate } from './writes/proposals-host.ts';

/** That code. */
export type Seldom = typeof import('./operators-late.ts');

/** What answers operators and observers, or how to load it. */
export interface SeldomOptions {
  readonly seldom: Seldom | (() => Promise<Seldom>);
  /** The same for live and cached queries. */
  readonly live: LiveCode | (() => Promise<LiveCode>);
}

interface Operated extends ConnectedNode, VolatileHost {
  readonly options: PartOptions & SeldomOptions;
  readonly membership: MembershipManager;
}

/** Asks for it where it is needed, and waits for it where that is possible. */
export class Operators {
  readonly #node: Operated;
  /** Null until it has come. */
  seldom: Seldom | null = null;
  #admin: Admin | null = null;
  #feed: FeedSource | null = null;
  #stopped: QuorliteError | null = null;

  constructor(node: Operated) {
    this.#node = node;
    const { seldom } = node.options;
    if (typeof seldom === 'object') this.seldom = seldom;
  }

  /** Loads the code where it is not here yet. */
  async load(): Promise<void> {
    const { seldom } = this.#node.options;
    if (typeof seldom === 'function') this.seldom ??= await seldom();
  }

  get #code(): Seldom {
    if (this.seldom !== null) return this.seldom;
    throw new QuorliteError('NOT_READY', 'the code for this request is still loading', {
      hint: 'try again in a moment',
    });
  }

  #administer(run: (admin: Admin) => void, refuse: (error: QuorliteError) => void): void {
    if (this.#admin !== null) run(this.#admin);
    else if (this.seldom === null) {
      const failed = (error: unknown): void => refuse(asQuorliteError(error, 'not-applied'));
      this.load().then(() => this.#administer(run, refuse), failed);
    } else {
      this.#admin = new this.seldom.Admin(this.#node);
      if (this.#stopped !== null) this.#admin.stop(this.#stopped);
      run(this.#admin);
    }
  }

  /** See `Admin.run`. */
  run(request: AdminRequest, timeoutMs: number, done: Callback<ClusterStatus>): void {
    const deadline = this.#node.now() + timeoutMs;
    this.#administer(
      (admin) => admin.run(request, deadline, done),
      (error) => done(error, null),
    );
  }

  /** See `Admin.lead`. */
  lead(request: AdminRequest, deadline: number, done: (error: QuorliteError | null) => void): void {
    this.#administer((admin) => admin.lead(request, deadline, done), done);
  }

  /** See `ProposalsHost.openGate`. */
  openGate(write: PendingWrite): WriteGate | null {
    if (this.seldom !== null) return new this.seldom.TransactionGate(this.#node);
    const { proposals } = this.#node.replica;
    this.load().then(
      () => proposals.route(write),
      (error) => proposals.abandon(write, (outcome) => asQuorliteError(error, outcome)),
    );
    return null;
  }

  /** A leader is known (again). */
  leaderKnown(leader: number): void {
    this.#admin?.leaderKnown(leader);
  }

  /** Answers everything: the node stops. */
  stop(error: QuorliteError): void {
    this.#stopped = error;
    this.#admin?.stop(error);
  }

  /** See `NodeService.log`. Throws `NOT_READY`, as all below, before the code is here. */
  log(request: LogRequest): LogPage {
    return this.#code.readLogPage(this.#node.replica, request);
  }

  /** What observers are fed from. */
  get feed(): FeedSource {
    return (this.#feed ??= new this.#code.NodeFeed(this.#node));
  }

  /** Started when first asked for. */
  get volatile(): VolatilePart {
    if (this.#stopped !== null) throw this.#stopped;
    return (this.#node.volatile ??= new this.#code.VolatileCaches(this.#node));
  }

  metrics(): readonly Metric[] {
    return this.#code.nodeMetrics(this.#node);
  }
}
