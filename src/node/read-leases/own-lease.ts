/**
 * The holder's side of a read lease (rules Q1 to Q4). While the lease is valid, no leader commits an entry that this
 * replica lacks, so its own log yields a read index without a message. Only reads request and renew it.
 */
import type { Clock } from '../../platform/contract.ts';
import type { Raft, ReadGrant } from '../../raft/contract.ts';
import type { LogIndex } from '../../wire/entry.ts';

/** The share of a lease that its holder uses. The rest covers clocks whose rates are each off by up to 5%. */
const USED_SHARE = 0.9;
/** A read renews the lease when this share of it has passed since the last request. */
const RENEW_SHARE = 1 / 4;

/** A request for a lease. The lease counts from these clock readings, which precede the leader's. */
interface Request {
  /** Negative, so that it differs from the contexts of reads. */
  readonly context: number;
  readonly monotonicMs: number;
  readonly wallMs: number;
}

interface Lease {
  readonly from: Request;
  readonly usableMs: number;
  /** The leader's commit index at the grant. Earlier entries were committed without waiting for this replica. */
  readonly index: LogIndex;
}

export interface OwnLeaseOptions {
  readonly clock: Clock;
  /** Asks Raft for a read index with a lease. */
  request(context: number): void;
}

export class OwnLease {
  /** The cluster setting `readLeaseMs`, or 0 if this node holds no leases. */
  durationMs = 0;
  /** The number of reads that the lease has admitted. */
  reads = 0;
  /**
   * For another thread that reads under this lease. It is called when the lease is given up, and before the replica
   * sends or applies anything, so that the thread can be stopped first.
   */
  guard: (() => void) | null = null;
  readonly #options: OwnLeaseOptions;
  #lease: Lease | null = null;
  /** The request that awaits its response. */
  #request: Request | null = null;
  #requests = 0;
  #askedAt = -Infinity;
  #readAt = -Infinity;

  constructor(options: OwnLeaseOptions) {
    this.#options = options;
  }

  /** The index that a read arriving now must wait for, or null if it needs a quorum round. Renews the lease when due. */
  admit(raft: Raft): LogIndex | null {
    if (this.durationMs === 0) return null;
    const now = this.#options.clock.monotonicMs();
    const pauseMs = (this.#request === null ? RENEW_SHARE : 1) * this.durationMs;
    // A lease that would expire before the next read would only delay writes.
    const isReading = now - this.#readAt < this.durationMs;
    if (isReading && now - this.#askedAt >= pauseMs) this.#ask(raft, now);
    this.#readAt = now;
    const index = this.readIndex(raft, now);
    if (index !== null) this.reads++;
    return index;
  }

  /** Like `admit`, without any effect. */
  readIndex(raft: Raft, now: number = this.#options.clock.monotonicMs()): LogIndex | null {
    const lease = this.#lease;
    if (lease === null || this.#hasExpired(lease, now)) return null;
    const hasEarlierEntries = lease.index <= raft.commit || raft.termAt(lease.index) === raft.term;
    if (!hasEarlierEntries || raft.isChangingMembers) return null;
    // A follower cannot know which of its entries are committed already, nor a leader which announced ones (rule F6).
    return raft.role === 'leader' ? raft.commitBound : raft.lastIndex;
  }

  /** The monotonic clock stops while the machine is suspended, and the wall clock may be set back. */
  #hasExpired({ from, usableMs }: Lease, now: number): boolean {
    const passedMs = Math.max(now - from.monotonicMs, this.#options.clock.wallMs() - from.wallMs);
    return passedMs >= usableMs;
  }

  /** When the lease expires, on each clock. Null if there is none. */
  get expiry(): { readonly monotonicMs: number; readonly wallMs: number } | null {
    if (this.#lease === null) return null;
    const { from, usableMs } = this.#lease;
    return { monotonicMs: from.monotonicMs + usableMs, wallMs: from.wallMs + usableMs };
  }

  /** Whether a leader may be waiting for this replica's acknowledgements. */
  get isHeld(): boolean {
    return this.#lease !== null;
  }

  #ask(raft: Raft, now: number): void {
    const isMember = raft.membership.members.some(({ replica }) => replica === raft.id);
    if (raft.leader === 0 || !isMember) return;
    const wallMs = this.#options.clock.wallMs();
    this.#request = { context: --this.#requests, monotonicMs: now, wallMs };
    this.#askedAt = now;
    this.#options.request(this.#request.context);
  }

  granted({ context, index, leaseMs }: ReadGrant): void {
    const from = this.#request;
    if (from?.context !== context) return;
    this.#request = null;
    if (leaseMs > 0) this.#lease = { from, usableMs: USED_SHARE * leaseMs, index };
  }

  /** Forgets an expired lease. Reads do not depend on this. */
  tick(): void {
    if (this.#lease !== null && this.#hasExpired(this.#lease, this.#options.clock.monotonicMs()))
      this.#lease = null;
  }

  /** Gives up the lease and the request for one. */
  drop(): void {
    this.#lease = null;
    this.#request = null;
    this.#askedAt = -Infinity;
    this.guard?.();
  }
}
