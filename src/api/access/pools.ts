/** The pools that all endpoints of a node share. `docs/reference/rate-limits.md` lists them with the node's own. */
import type { NodeLimits } from '../../config/limits.ts';
import { ADMIN, Claim, type Payer, type PoolSpec, SharedPool } from '../../node/pools.ts';
import type { Link } from '../../platform/links.ts';
import type { QuorliteError } from '../../util/error.ts';
import { coversDatabase, type Grant } from '../../wire/access/grant.ts';
import { MAIN } from '../../wire/databases.ts';
import { SessionShares } from './session-shares.ts';
import { SYNC_REQUESTS } from './sync-limits.ts';

/** Unread responses of a socket up to this size are not charged. The connection limit bounds them. */
export const SMALL_BACKLOG_BYTES: number = 16 * 1024;

/** The most memory that one parsed request may take. It admits a whole body of small rows. */
export function maxParsedBytes({ maxBodyBytes }: Pick<NodeLimits, 'maxBodyBytes'>): number {
  return Math.max(8 * maxBodyBytes, 1024 * 1024);
}

/**
 * Who pays for a socket or an HTTP request whose URL selects the database `named`. The name is not resolved yet, so
 * a caller that cannot open it pays under the names of its own databases.
 */
export function payerOf(
  caller: { readonly holder: { readonly grant: Grant }; readonly poolOwner: string } | null,
  named: string = MAIN,
): Payer {
  if (caller === null) return { owner: ADMIN, database: MAIN };
  const { grant } = caller.holder;
  const database = coversDatabase(grant, named) ? named : (grant.databases?.join() ?? MAIN);
  return { owner: caller.poolOwner, database };
}

/** Bodies and messages that are still arriving. They are charged as they grow, and a refused one is dropped immediately. */
export function uploadPool({ maxBodyBytes, maxPendingBytes }: NodeLimits): SharedPool {
  return new UploadPool(fitting(maxPendingBytes, 1.25 * maxBodyBytes));
}

/**
 * Later uploads could fill the pool before a slow one finishes, again and again. So the oldest may always grow to a share,
 * which exceeds the largest upload. What does not fit is held outside the pool, where it displaces no other upload.
 */
class UploadPool extends SharedPool {
  readonly #share: number;
  /** What each upload holds, oldest first. */
  readonly #charged = new Map<Payer, number>();
  /** The part of the oldest upload that is outside the pool. */
  #excess = 0;

  constructor(sizes: { size: number; share: number }) {
    super({ what: 'bytes of uploads', limit: 'maxPendingBytes', ...sizes });
    this.#share = sizes.share;
  }

  override refusal(payer: Payer, amount: number): QuorliteError | null {
    const isExempt = this.#isOldest(payer) && this.#charged.get(payer)! + amount <= this.#share;
    return isExempt ? null : super.refusal(payer, amount);
  }

  override charge(payer: Payer, amount: number): void {
    const outside = this.#isOldest(payer) ? this.#changeOfExcess(payer, amount) : 0;
    this.#excess += outside;
    super.charge(payer, amount - outside);
    const held = (this.#charged.get(payer) ?? 0) + amount;
    if (held === 0) this.#charged.delete(payer);
    else this.#charged.set(payer, held);
  }

  #changeOfExcess(payer: Payer, amount: number): number {
    if (amount < 0) return Math.max(amount, -this.#excess);
    return super.refusal(payer, amount) === null ? 0 : amount;
  }

  #isOldest(payer: Payer): boolean {
    return this.#charged.keys().next().value === payer;
  }
}

export class ApiPools {
  readonly uploads: SharedPool;
  /** Estimated memory of requests, from their arrival to their response. */
  readonly requests: SharedPool;
  /** Results and send buffers that wait for their clients. */
  readonly responses: SharedPool;
  /** Streams and stored SQL. */
  readonly hranaState: SharedPool;
  readonly batons: SharedPool;
  readonly moduleReads: SharedPool;
  readonly steps: SharedPool;
  /** The node enforces the totals of these two. Only tokens are counted here, which leaves a reserve. */
  readonly connections: SharedPool;
  readonly rowStreams: SharedPool;
  /** HTTP requests of tokens that have only the `sync` right. */
  readonly syncRequests: SharedPool;
  readonly sessions: SessionShares = new SessionShares();
  /** Sockets with a charge in `responses`. */
  readonly backlogs: Set<SocketClaim> = new Set();

  constructor(limits: NodeLimits) {
    const { maxPendingBytes, maxClientBufferBytes, maxConnections, maxOpenStreams } = limits;
    const pool = (what: string, limit: PoolSpec['limit'] & {}, sizes: Omit<PoolSpec, 'what'>) =>
      new SharedPool({ what, limit, ...sizes });
    this.uploads = uploadPool(limits);
    this.requests = pool(
      'bytes of parsed requests',
      'maxPendingBytes',
      fitting(6 * maxPendingBytes, maxParsedBytes(limits)),
    );
    const unread = 8 * Math.max(maxClientBufferBytes, limits.maxReadBytes);
    this.responses = pool('bytes of unread responses', 'maxClientBufferBytes', {
      size: 1.5 * unread,
      share: unread,
      reclaim: () => {
        for (const socket of this.backlogs) socket.measureBacklog();
      },
    });
    this.hranaState = pool('bytes of libSQL streams and stored SQL', 'maxPendingBytes', {
      size: maxPendingBytes,
    });
    this.batons = pool('open libSQL streams', 'maxConnections', { size: maxConnections });
    this.moduleReads = pool('waiting reads and listeners', 'maxPendingReads', {
      size: 10 * limits.maxPendingReads,
    });
    this.steps = pool('bytes of transaction statements in flight', 'maxPendingBytes', {
      size: Math.ceil(maxPendingBytes / 2),
    });
    this.connections = pool('WebSockets', 'maxConnections', {
      size: Math.ceil((7 / 8) * maxConnections),
      // The token's own limit is checked separately, and may exceed half.
      share: Infinity,
      // The node's total has no reserve, because every connection takes a file descriptor.
      reserve: Math.floor((7 / 64) * maxConnections),
    });
    this.syncRequests = new SharedPool({
      what: 'concurrent requests',
      size: maxConnections,
      share: SYNC_REQUESTS,
    });
    this.rowStreams = pool('row streams and exports', 'maxOpenStreams', {
      size: Math.ceil((7 / 8) * maxOpenStreams),
      share: Math.ceil(maxOpenStreams / 2),
    });
  }
}

/** The sizes of a pool in which a token can hold at least one item of size `largest`. */
function fitting(size: number, largest: number): { size: number; share: number } {
  return {
    size: Math.ceil(Math.max(size, largest)),
    share: Math.ceil(Math.max(size / 2, largest)),
  };
}

/** The claim of a client's socket. A link does not report every byte that leaves, so its backlog is sampled. */
export class SocketClaim extends Claim {
  readonly pools: ApiPools;
  readonly #link: Pick<Link, 'bufferedBytes'>;

  constructor(payer: Payer, pools: ApiPools, link: Pick<Link, 'bufferedBytes'>) {
    super(payer);
    this.pools = pools;
    this.#link = link;
  }

  /** Call it after sending. Returns false if the socket must be closed, because its backlog does not fit. */
  holdBacklog(): boolean {
    return this.measureBacklog() === 0 || this.pools.responses.refusal(this, 0) === null;
  }

  /** Updates the charge for unread responses, and returns it. */
  measureBacklog(): number {
    const { responses, backlogs } = this.pools;
    const { bufferedBytes } = this.#link;
    this.force(responses, bufferedBytes > SMALL_BACKLOG_BYTES ? bufferedBytes : 0);
    const held = this.of(responses);
    if (held > 0) backlogs.add(this);
    else backlogs.delete(this);
    return held;
  }

  override close(): void {
    super.close();
    this.pools.backlogs.delete(this);
  }
}
