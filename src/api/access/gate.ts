/**
 * Who is let in with the API secret, a token of the cluster, a JWT or a ticket; how many of them a node remembers; and after how many bad
 * ones callers get `RATE_LIMITED`. A right token always passes: locking out whoever shares an address with an attacker would be the worse harm.
 */

import type { ResolvedJwt } from '../../config/jwt-config.ts';
import type { StoredToken } from '../../modules/tokens/state.ts';
import { reword } from '../../state-machine/rewording.ts';
import { equalBytes } from '../../wire/equal-bytes.ts';
import { asQuorliteError, QuorliteError } from '../../wire/error.ts';
import { isJwt, tokenId } from '../../wire/token-form.ts';
import {
  keysOfRandomToken,
  PROOF_BYTES,
  type Stretch,
  type TokenVerifier,
  UNSTRETCHED,
} from '../../wire/token-proof.ts';
import { TooManyFailures } from '../problem.ts';
import type { Caller, Gate, Holder, Lifetime } from './contract.ts';
import { Checks } from './credentials/checks.ts';
import { holderOfClaims } from './credentials/claims.ts';
import { FOREVER, Lifetimes } from './credentials/lifetimes.ts';
import { isSecret } from './credentials/texts.ts';
import { TICKET_MS, Tickets } from './credentials/tickets.ts';
import { TokenTable } from './credentials/token-table.ts';
import { guardedCaller } from './guard/caller.ts';
import { Company } from './guard/company.ts';
import type { GuardHost } from './guard/guard.ts';
import { Share } from './guard/share.ts';
import { Holdback } from './holdback.ts';
import { Rate } from './rate.ts';

/** Failures that are told apart and logged at once, and how fast that allowance comes back. */
const FAILURE_BURST = 50;
const FAILURES_PER_SECOND = 5;
/** Tokens, and JWTs, that need no second check. */
const REMEMBERED = 10_000;
/** For how long the check of a JWT holds: the provider may withdraw a key. */
const JWT_MS = 600_000;
/** The end of a JWT, in its signature, finds it among those remembered. */
const JWT_KEY_LENGTH = 16;
const NOT_VALID = 'the token is invalid, revoked or expired';

/** What a gate is made of. */
export interface GateOptions extends GuardHost {
  /** Null: everybody is let in. */
  readonly secret: string | null;
  /** Goes into the key of tickets, too. */
  readonly secretRaft?: string | null;
  readonly jwt?: ResolvedJwt | null;
  readonly stretch?: Stretch | undefined;
  /** Told of failures, at most at the rate above. */
  failed?(): void;
}

/** A caller that was here before. */
interface Known {
  readonly caller: Caller;
  readonly lifetime: Lifetime;
  /** The token itself, once it was shown; in memory only. */
  token?: string;
}

/** See the file's comment. */
export class NodeGate implements Gate {
  readonly required: boolean;
  readonly owner: Caller;
  readonly auditsReads: boolean;
  readonly #options: GateOptions;
  /** Observers have none. */
  readonly #table: TokenTable | undefined;
  readonly #lifetimes: Lifetimes;
  /** By their ids, and by themselves. */
  readonly #tokens = new Map<string, Known>();
  readonly #shown = new Map<string, Known>();
  readonly #jwts = new Map<string, Known & { readonly until: number }>();
  readonly #verifying = new Map<string, Promise<Caller>>();
  readonly #checks: Checks;
  readonly #shares = new Map<string, Share>();
  readonly #company = new Company();
  readonly #holdback: Holdback;
  readonly #failures = new Rate(FAILURES_PER_SECOND, FAILURE_BURST);
  #tooMany: QuorliteError | undefined;
  #signer: Tickets | undefined;

  constructor(options: GateOptions) {
    const { service, platform, limits, secret, audit } = options;
    this.#options = options;
    this.required = secret !== null;
    this.auditsReads = audit?.level === 'all';
    this.#table = service.inside && new TokenTable(service, service.inside, platform);
    this.#lifetimes = new Lifetimes(platform, this.#table);
    this.#checks = new Checks(limits.maxConnections);
    this.#holdback = new Holdback(platform, limits.maxConnections / 2);
    const [kind, name] = this.required
      ? (['secret', 'api'] as const)
      : (['open', 'local'] as const);
    const holder: Holder = { kind, name, id: name, grant: { rights: ['admin'] }, expiresAt: null };
    this.owner = audit
      ? guardedCaller(options, holder, FOREVER, null)
      : {
          name,
          id: name,
          holder,
          service,
          needs() {},
          did() {},
          connect: () => () => {},
          onEnd: FOREVER.onEnd,
        };
  }

  admit(token: string | null, connection?: object): Caller | Promise<Caller> {
    const { secret, jwt } = this.#options;
    if (secret === null) return this.owner;
    if (token === null)
      throw this.#failure('a token is required: send Authorization: Bearer TOKEN');
    if (token === '') throw this.#failure('the Authorization header must be: Bearer TOKEN');
    const known = this.#knownToken(token) ?? this.#knownJwt(token);
    if (known !== undefined && !known.lifetime.hasEnded()) return known.caller;
    if (isSecret(token, secret)) return this.owner;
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
      // A client that hears of a rate would come again with the same token.
      if (error !== this.#tooMany) throw error;
    }
    throw new QuorliteError('UNAUTHENTICATED', NOT_VALID);
  }

  ticketFor({ holder }: Caller): ReturnType<Gate['ticketFor']> {
    const expiresAt = Math.floor(this.#options.platform.clock.wallMs()) + TICKET_MS;
    const token = this.#tickets.issue(holder.kind === 'jwt' ? holder : holder.id, expiresAt);
    return { token, expiresAt };
  }

  async redeem(ticket: string): Promise<Caller> {
    if (!this.required) return this.owner;
    const holder = this.#tickets.read(ticket, this.#options.platform.clock.wallMs());
    if (holder === null) {
      throw this.#failure(
        'access_token must be a token from POST /v1/tokens/sse, at most one minute old',
      );
    }
    if (holder === this.owner.id) return this.owner;
    if (typeof holder === 'object') return this.#inForce(this.#meet(holder)).caller;
    return (await this.#stored(holder, () => true)).caller;
  }

  refusalTurn(): Promise<void> | undefined {
    return this.#holdback.turn();
  }

  get #tickets(): Tickets {
    const { secret, secretRaft, stretch } = this.#options;
    return (this.#signer ??= new Tickets(JSON.stringify([secret, secretRaft]), stretch));
  }

  #knownToken(token: string): Known | undefined {
    const known = token.startsWith('qlt_') ? this.#shown.get(token) : undefined;
    return known && this.#table?.isTrusted ? known : undefined;
  }

  async #admitToken(id: string, token: string): Promise<Caller> {
    const shown = this.#tokens.get(id)?.token;
    const known = await this.#stored(id, ({ storedKey }) =>
      shown ? isSecret(token, shown) : equalBytes(keysOfRandomToken(token).storedKey, storedKey),
    );
    known.token = token;
    return remember(this.#shown, token, known).caller;
  }

  async #stored(id: string, isProved: (verifier: TokenVerifier) => boolean): Promise<Known> {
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
    const { name, grant, expiresAt } = stored;
    const known = this.#tokens.get(id) ?? this.#meet({ kind: 'token', name, id, grant, expiresAt });
    return this.#inForce(remember(this.#tokens, id, known));
  }

  #knownJwt(jwt: string): Known | undefined {
    if (this.#jwts.size === 0) return undefined;
    const known = this.#jwts.get(jwt.slice(-JWT_KEY_LENGTH));
    return known?.token === jwt && this.#now() < known.until ? known : undefined;
  }

  #admitJwt(jwt: string, config: ResolvedJwt, connection: object = {}): Promise<Caller> {
    let verifying = this.#verifying.get(jwt);
    if (verifying !== undefined) return verifying;
    verifying = this.#checks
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
    const known = { ...this.#inForce(this.#meet(holder)), token: jwt, until: this.#now() + JWT_MS };
    return remember(this.#jwts, jwt.slice(-JWT_KEY_LENGTH), known).caller;
  }

  #meet(holder: Holder): Known {
    const share =
      this.#shares.get(holder.id) ??
      new Share(holder.grant.limits ?? {}, this.#options, this.#company);
    remember(this.#shares, holder.id, share);
    const lifetime = this.#lifetimes.of(holder);
    return { caller: guardedCaller(this.#options, holder, lifetime, share), lifetime };
  }

  #inForce(known: Known): Known {
    if (!known.lifetime.hasEnded()) return known;
    const now = new Date(this.#options.platform.clock.wallMs()).toISOString();
    throw this.#failure(`the token has expired: the time on this node is ${now}`);
  }

  /** Beyond the rate all get one error, which is made once, and no line in the log. */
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

/** The oldest makes room. */
function remember<T>(map: Map<string, T>, key: string, value: T): T {
  map.delete(key);
  if (map.size >= REMEMBERED) map.delete(map.keys().next().value!);
  map.set(key, value);
  return value;
}
