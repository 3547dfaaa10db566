/**
 * Authenticates the API secret, cluster tokens, JWTs and tickets, and caches the results. Too many
 * failures yield `RATE_LIMITED`, but a valid token always passes: otherwise an attacker could lock
 * out clients that share its address.
 */

import type { ResolvedJwt } from '../../config/jwt-config.ts';
import type { ResolvedConfig } from '../../config/resolved-config.ts';
import type { ClusterStatus } from '../../node/contract.ts';
import { ADMIN } from '../../node/pools.ts';
import type { StoredToken } from '../../state-machine/modules/tokens.ts';
import { reword } from '../../state-machine/replay/rewording.ts';
import { equalBytes } from '../../util/equal-bytes.ts';
import { asQuorliteError, QuorliteError } from '../../util/error.ts';
import { isSyncOnly } from '../../wire/access/grant.ts';
import { isJwt, tokenId } from '../../wire/access/token-format.ts';
import {
  keysOfRandomToken,
  PROOF_BYTES,
  type Stretch,
  type TokenVerifier,
  UNSTRETCHED,
} from '../../wire/access/token-proof.ts';
import { TooManyFailures } from '../../wire/problem.ts';
import type { Caller, Gate, Holder, Lifetime } from './contract.ts';
import { ApiSecret, ApiSecrets, secretWithdrawn } from './credentials/api-secrets.ts';
import { equalsSecret } from './credentials/bearer.ts';
import { holderOfClaims } from './credentials/claims.ts';
import { CredentialCache } from './credentials/credential-cache.ts';
import { FOREVER, Lifetimes } from './credentials/lifetimes.ts';
import { TICKET_MS, Tickets } from './credentials/tickets.ts';
import { TokenTable } from './credentials/token-table.ts';
import { VerificationQueue } from './credentials/verification-queue.ts';
import type { GuardContext } from './guard/guard.ts';
import { guardedCaller } from './guard/guarded-service.ts';
import { checkRight } from './guard/rights.ts';
import { TokenContention } from './guard/token-contention.ts';
import { TokenShare } from './guard/token-share.ts';
import { ApiPools } from './pools.ts';
import { RefusalThrottle } from './rate-limit-delay.ts';
import { RateLimiter } from './rate-limiter.ts';
import { limitsOf } from './sync-limits.ts';

/** Burst and rate of failures that are reported and logged individually. */
const FAILURE_BURST = 50;
const FAILURES_PER_SECOND = 5;
const MAX_CREDENTIALS = 10_000;
/** TTL of a cached JWT verification. The provider may withdraw a key. */
const JWT_TTL_MS = 600_000;
/** A JWT is cached under the last characters of its signature. */
const JWT_KEY_LENGTH = 16;
/** How long a ticket waits for a node that is starting. */
const READY_MS = 5000;
const NOT_VALID = 'the token is invalid, revoked or expired';
/** Signs the tickets of a node that requires no token, which never checks them. */
const NO_SECRET = new ApiSecret('');

export interface GateOptions extends Omit<GuardContext, 'pools'> {
  /** Null, or an empty set, disables authentication. */
  readonly secret: ApiSecrets | string | null;
  /** Also part of the signing key of tickets. A reload changes them in place. */
  readonly peerSecrets?: Pick<ResolvedConfig, 'secretRaft' | 'secretRaftAlternate'>;
  readonly jwt?: ResolvedJwt | null;
  readonly stretch?: Stretch | undefined;
  /** Maximum number of entries in each cache. A JWT with its quotas takes about 10 KB. */
  readonly maxCredentials?: number | undefined;
  /** Called for failed authentications, at most at `FAILURES_PER_SECOND`. */
  failed?(): void;
}

interface CachedCaller {
  readonly caller: Caller;
  readonly lifetime: Lifetime;
  /** The plaintext token, once a client has presented it. It is never stored. */
  token?: string;
}

interface CachedJwt extends CachedCaller {
  /** In monotonic time. */
  readonly until: number;
}

interface CachedShare {
  readonly share: TokenShare;
  /** Of the credentials that have used the share, the one that expires last. */
  readonly longest: { readonly lifetime: Lifetime; readonly expiresAt: number };
  /** It stays at least until this monotonic time, so that brief JWTs do not reset its quotas. */
  readonly until: number;
}

export class NodeGate implements Gate {
  readonly required: boolean;
  readonly auditsReads: boolean;
  readonly pools: ApiPools;
  readonly #options: GateOptions & GuardContext;
  readonly #secrets: ApiSecrets;
  readonly #owners = new WeakMap<ApiSecret, Caller>();
  readonly #signers = new WeakMap<ApiSecret, Map<string, Tickets>>();
  /** Undefined on observers. */
  readonly #table: TokenTable | undefined;
  readonly #lifetimes: Lifetimes;
  /** Cluster tokens by id, and by plaintext. */
  readonly #tokens: CredentialCache<CachedCaller>;
  readonly #byPlaintext: CredentialCache<CachedCaller>;
  readonly #jwts: CredentialCache<CachedJwt>;
  readonly #verifying = new Map<string, Promise<Caller>>();
  readonly #verifications: VerificationQueue;
  readonly #shares: CredentialCache<CachedShare>;
  readonly #contention = new TokenContention();
  readonly #throttle: RefusalThrottle;
  readonly #failures = new RateLimiter(FAILURES_PER_SECOND, FAILURE_BURST);
  #tooMany: QuorliteError | undefined;
  /** The caller of a node that requires no token. */
  #anyone: Caller | undefined;

  constructor(options: GateOptions) {
    const { service, platform, limits, secret, audit } = options;
    this.pools = new ApiPools(limits);
    this.#options = { ...options, pools: this.pools };
    this.#secrets = secret instanceof ApiSecrets ? secret : new ApiSecrets({ secretApi: secret });
    this.required = this.#secrets.accepted.length > 0;
    this.auditsReads = audit?.level === 'all';
    this.#table = service.inside && new TokenTable(service, service.inside, platform);
    this.#lifetimes = new Lifetimes(platform, this.#table);
    this.#verifications = new VerificationQueue(limits.maxConnections);
    this.#throttle = new RefusalThrottle(platform, limits.maxConnections / 2);
    this.#tokens = this.#createCache(({ lifetime }) => lifetime.hasEnded());
    this.#byPlaintext = this.#createCache(({ lifetime }) => lifetime.hasEnded());
    this.#jwts = this.#createCache(
      ({ lifetime, until }) => this.#now() >= until || lifetime.hasEnded(),
    );
    this.#shares = this.#createCache(
      ({ longest, until }) => this.#now() >= until && longest.lifetime.hasEnded(),
    );
  }

  #createCache<T>(isObsolete: (entry: T) => boolean): CredentialCache<T> {
    const { platform, maxCredentials = MAX_CREDENTIALS } = this.#options;
    return new CredentialCache(maxCredentials, platform.clock, isObsolete);
  }

  get owner(): Caller {
    const [secret] = this.#secrets.accepted;
    return secret ? this.ownerOf(secret) : (this.#anyone ??= this.#createOwner('open', FOREVER));
  }

  ownerOf(secret: ApiSecret): Caller {
    let owner = this.#owners.get(secret);
    if (owner === undefined)
      this.#owners.set(secret, (owner = this.#createOwner('secret', secret)));
    return owner;
  }

  /** Both secrets have the same id, so that a client keeps its transactions when it switches. */
  #createOwner(kind: 'open' | 'secret', lifetime: Lifetime): Caller {
    const name = kind === 'secret' ? 'api' : 'local';
    const holder: Holder = { kind, name, id: name, grant: { rights: ['admin'] }, expiresAt: null };
    if (this.#options.audit) return guardedCaller(this.#options, holder, lifetime, null);
    return {
      name,
      id: name,
      holder,
      poolOwner: ADMIN,
      service: this.#options.service,
      needs(right) {
        if (lifetime.hasEnded()) throw secretWithdrawn();
        checkRight(holder.grant, right);
      },
      audit() {},
      connect: () => () => {},
      onEnd: lifetime.onEnd,
    };
  }

  admit(token: string | null, connection?: object): Caller | Promise<Caller> {
    const { jwt } = this.#options;
    // Without a secret, only the test users of `quorlite dev` have a provider.
    if (!this.required && !(jwt && isJwt(token ?? ''))) return this.owner;
    if (token === null)
      throw this.#failure('a token is required: send Authorization: Bearer TOKEN');
    if (token === '') throw this.#failure('the Authorization header must be: Bearer TOKEN');
    const cached = this.#cachedToken(token) ?? this.#cachedJwt(token);
    if (cached !== undefined && !cached.lifetime.hasEnded()) return cached.caller;
    for (const secret of this.#secrets.accepted) {
      if (equalsSecret(token, secret.text)) return this.ownerOf(secret);
    }
    const id = tokenId(token);
    if (id !== undefined) return this.#admitToken(id, token);
    if (jwt && isJwt(token)) return this.#admitJwt(token, jwt, connection);
    throw this.#failure(NOT_VALID);
  }

  async prove(identity: string, isProved: (verifier: TokenVerifier) => boolean): Promise<Caller> {
    try {
      if (!isJwt(identity)) return (await this.#stored(identity, isProved)).caller;
      const caller = await this.admit(identity);
      if (isProved(keysOfRandomToken(identity))) return caller;
    } catch (error) {
      // After `RATE_LIMITED` a client would retry with the same token.
      if (error !== this.#tooMany) throw error;
    }
    throw new QuorliteError('UNAUTHENTICATED', NOT_VALID);
  }

  async ticketFor(caller: Caller): ReturnType<Gate['ticketFor']> {
    const { holder } = caller;
    const named =
      holder.kind === 'token' || holder.kind === 'open'
        ? holder.id
        : { ...holder, realm: await this.#realmOf(holder) };
    const { accepted } = this.#secrets;
    // A ticket for a secret is signed with that secret, so that it is withdrawn with it.
    const signer = accepted.find((one) => this.#owners.get(one) === caller) ?? accepted[0];
    // A ticket is for event streams, which need the `read` right.
    if (holder.kind === 'secret' || caller.isSyncOnly) caller.needs('read');
    const expiresAt = Math.floor(this.#options.platform.clock.wallMs()) + TICKET_MS;
    return { token: this.#tickets(signer ?? NO_SECRET)[0]!.issue(named, expiresAt), expiresAt };
  }

  async redeem(ticket: string): Promise<Caller> {
    if (!this.required) return this.owner;
    const now = this.#options.platform.clock.wallMs();
    for (const secret of this.#secrets.accepted) {
      const readings = this.#tickets(secret).map((signer) => signer.read(ticket, now));
      const holder = readings.find((one) => one !== null);
      if (holder === undefined) continue;
      if (typeof holder === 'string') return (await this.#stored(holder, () => true)).caller;
      if (holder.realm !== (await this.#realmOf(holder))) break;
      if (holder.kind === 'secret') return this.ownerOf(secret);
      return this.#requireValid(this.#createCaller(holder)).caller;
    }
    throw this.#failure(
      'access_token must be a token from POST /v1/tokens/sse of this database, at most one minute old',
    );
  }

  /** Where a ticket is valid: in this cluster, and for a JWT only on nodes with the same provider. */
  async #realmOf({ kind }: Holder): Promise<string> {
    const { service, jwt } = this.#options;
    const cluster = service.status().clusterId || (await this.#readyStatus()).clusterId;
    return kind === 'jwt' ? JSON.stringify([cluster, jwt?.issuer, jwt?.audience]) : cluster;
  }

  /** Until a node is ready, it may not know its cluster. */
  #readyStatus(): Promise<ClusterStatus> {
    const { service } = this.#options;
    return new Promise((resolve, reject) => {
      service.ready(READY_MS, (error) => (error ? reject(error) : resolve(service.status())));
    });
  }

  refusalDelay(): Promise<void> | undefined {
    return this.#throttle.delay();
  }

  /** The signer for `secretRaft`, and during its rotation also the one for the alternate. */
  #tickets(secret: ApiSecret): Tickets[] {
    const { peerSecrets, stretch } = this.#options;
    const { secretRaft, secretRaftAlternate } = peerSecrets ?? {};
    const known = this.#signers.get(secret);
    const signers = new Map<string, Tickets>();
    for (const one of secretRaftAlternate ? [secretRaft, secretRaftAlternate] : [secretRaft]) {
      const key = JSON.stringify([secret.text, one]);
      signers.set(key, known?.get(key) ?? new Tickets(key, stretch));
    }
    this.#signers.set(secret, signers);
    return [...signers.values()];
  }

  #cachedToken(token: string): CachedCaller | undefined {
    const cached = token.startsWith('qlt_') ? this.#byPlaintext.get(token) : undefined;
    return cached && this.#table?.isTrusted ? cached : undefined;
  }

  async #admitToken(id: string, token: string): Promise<Caller> {
    const plaintext = this.#tokens.get(id)?.token;
    const cached = await this.#stored(id, ({ storedKey }) =>
      plaintext
        ? equalsSecret(token, plaintext)
        : equalBytes(keysOfRandomToken(token).storedKey, storedKey),
    );
    cached.token = token;
    return this.#byPlaintext.put(token, cached).caller;
  }

  async #stored(id: string, isProved: (verifier: TokenVerifier) => boolean): Promise<CachedCaller> {
    const table = this.#table;
    if (table === undefined) {
      throw this.#failure(
        'an observer does not accept tokens: use its own secretApi, or connect to a member',
      );
    }
    if (!table.isTrusted || table.get(id) === undefined) {
      const error = await new Promise((resolve) => table.catchUp(resolve));
      if (error !== null) throw error;
    }
    const stored = table.get(id);
    if (stored?.id !== id || !isProved(verifierOf(stored))) throw this.#failure(NOT_VALID);
    const { name, grant, databaseIds, expiresAt } = stored;
    const cached =
      this.#tokens.get(id) ??
      this.#createCaller({ kind: 'token', name, id, grant, databaseIds, expiresAt });
    return this.#requireValid(this.#tokens.put(id, cached));
  }

  #cachedJwt(jwt: string): CachedCaller | undefined {
    if (this.#jwts.size === 0) return undefined;
    const cached = this.#jwts.get(jwt.slice(-JWT_KEY_LENGTH));
    return cached?.token === jwt && this.#now() < cached.until ? cached : undefined;
  }

  #admitJwt(jwt: string, config: ResolvedJwt, connection: object = {}): Promise<Caller> {
    let verifying = this.#verifying.get(jwt);
    if (verifying !== undefined) return verifying;
    verifying = this.#verifications
      .run(connection, () => this.#verify(jwt, config))
      .finally(() => this.#verifying.delete(jwt));
    this.#verifying.set(jwt, verifying);
    return verifying;
  }

  async #verify(jwt: string, config: ResolvedJwt): Promise<Caller> {
    let holder: Holder;
    try {
      holder = holderOfClaims(await config.verify(jwt), config);
    } catch (thrown) {
      const error = reword(asQuorliteError(thrown, 'not-applied'));
      throw error.retryable ? error : this.#failure(`the JWT is not valid: ${error.message}`);
    }
    const cached = {
      ...this.#requireValid(this.#createCaller(holder)),
      token: jwt,
      until: this.#now() + JWT_TTL_MS,
    };
    return this.#jwts.put(jwt.slice(-JWT_KEY_LENGTH), cached).caller;
  }

  #createCaller(holder: Holder): CachedCaller {
    const isUser = isSyncOnly(holder.grant);
    const limits = limitsOf(holder.grant);
    // A user's JWTs for different databases have one share.
    const key = isUser ? JSON.stringify([holder.name, limits]) : holder.id;
    const known = this.#shares.get(key);
    const share = known?.share ?? new TokenShare(limits, this.#options, this.#contention, isUser);
    const lifetime = this.#lifetimes.of(holder);
    const own = { lifetime, expiresAt: holder.expiresAt ?? Infinity };
    const longest = known && known.longest.expiresAt > own.expiresAt ? known.longest : own;
    this.#shares.put(key, { share, longest, until: this.#now() + JWT_TTL_MS });
    return { caller: guardedCaller(this.#options, holder, lifetime, share), lifetime };
  }

  #requireValid(cached: CachedCaller): CachedCaller {
    if (!cached.lifetime.hasEnded()) return cached;
    const now = new Date(this.#options.platform.clock.wallMs()).toISOString();
    throw this.#failure(`the token has expired: the time on this node is ${now}`);
  }

  /** Above the failure rate, all failures share one error object and are not logged. */
  #failure(message: string): QuorliteError {
    if (!this.#failures.take(this.#now())) {
      return (this.#tooMany ??= new TooManyFailures(
        'RATE_LIMITED',
        'too many attempts with an invalid token',
      ));
    }
    this.#options.failed?.();
    return new QuorliteError('UNAUTHENTICATED', message);
  }

  #now(): number {
    return this.#options.platform.clock.monotonicMs();
  }
}

function verifierOf({ verifier }: StoredToken): TokenVerifier {
  return {
    ...UNSTRETCHED,
    storedKey: verifier.subarray(0, PROOF_BYTES),
    serverKey: verifier.subarray(PROOF_BYTES),
  };
}
