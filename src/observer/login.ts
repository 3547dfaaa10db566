/**
 * Decides whether an observer may show its stored data, which an earlier run may have downloaded for another user.
 *
 * A *login* is a URL together with a user: the subject of a JWT, the option `user`, or else the token itself. The
 * storage records the last login that the cluster has accepted for its data. That login can read without a connection,
 * and any other one waits until the cluster accepts it.
 *
 * The user is unknown while a token function fails and `user` is not set, so the data stays hidden.
 */

import { sha256 } from '@noble/hashes/sha2.js';
import { bytesToHex } from '@noble/hashes/utils.js';
import { type Credentials, credentialsFor } from '../client/remote/credentials.ts';
import { subjectOf, TokenSource } from '../client/remote/token-source.ts';
import type { ErrorCode, QuorliteError } from '../util/error.ts';
import { userId } from '../wire/access/user-id.ts';
import type { ObserverLogin, ObserverOptions } from './contract.ts';
import type { ObserverStore } from './observer-store.ts';

const DIGEST_BYTES = 12;
/** The storage remembers the API secrets of this many clusters. */
const MAX_SECRETS = 16;
/** The cluster was reached, and the token does not lead to the stored data. */
const REFUSALS: readonly ErrorCode[] = ['FORBIDDEN', 'NOT_FOUND', 'CLUSTER_MISMATCH'];

export const USER_HINT = 'to start without a token, pass the option user to startNode';

/** A hash that is salted with the id of the storage, because the text may be secret. */
export function loginDigest(replica: number, text: string): string {
  return bytesToHex(
    sha256(new TextEncoder().encode(`${replica} ${text}`)).subarray(0, DIGEST_BYTES),
  );
}

/** With the option `user`, a token function may return no JWT of another subject. */
export function loginCredentials(options: ObserverOptions): Credentials | TokenSource | null {
  const { token, runtime, user } = options;
  if (typeof token !== 'function' || user === undefined) return credentialsFor(token, runtime);
  const source = new TokenSource(token, runtime, (issued) => subjectOf(issued) ?? user);
  source.user = user;
  return source;
}

export class Login implements ObserverLogin {
  readonly #options: ObserverOptions;
  readonly #store: ObserverStore;
  readonly #source: TokenSource | null;
  readonly #cancel: (() => void) | undefined;
  #isAccepted = false;
  /** The token that was last compared with the stored login. */
  #compared: string | null | undefined;

  /** `changed` is called when the token function has first returned or failed. */
  constructor(
    options: ObserverOptions,
    store: ObserverStore,
    credentials: Credentials | TokenSource | null,
    changed: () => void,
  ) {
    this.#options = options;
    this.#store = store;
    this.#source = credentials instanceof TokenSource ? credentials : null;
    if (this.mayRead) return;
    this.#cancel = this.#source?.get(() => changed());
  }

  get mayRead(): boolean {
    if (this.#options.ignoresLogin) return true;
    const token = this.#token;
    if (token !== this.#compared) this.#isAccepted ||= this.#isStored();
    this.#compared = token;
    return this.#isAccepted && !this.#source?.hasOtherUser;
  }

  get user(): string | null {
    return this.#store.login?.user ?? null;
  }

  get isUnknown(): boolean {
    return !this.#options.ignoresLogin && this.#token === null && this.#options.user === undefined;
  }

  get hint(): string {
    if (this.#source?.hasOtherUser) return 'start a new node for the user who has signed in';
    if (this.isUnknown) return USER_HINT;
    return 'connect once with this URL and token; if the tokens are not JWTs and change, pass the option user to startNode';
  }

  hadOtherSecret(cluster: string): boolean {
    const { secrets = [] } = this.#store.login ?? {};
    const [, digest] = secrets.find(([one]) => one === cluster) ?? [];
    return digest !== undefined && digest !== secrets.at(-1)![1];
  }

  /** Null while the token function has returned none. */
  get #token(): string | null {
    const { token } = this.#options;
    return typeof token === 'function' ? this.#source!.lastToken : (token ?? '');
  }

  #userOf(token: string | null): string | undefined {
    const subject = (token && subjectOf(token)) || this.#options.user;
    if (subject !== undefined) return `user ${subject}`;
    return token === null ? undefined : `token ${token}`;
  }

  #digest(text: string): string {
    return loginDigest(this.#store.identity.replica, text);
  }

  get #urls(): string[] {
    return this.#options.urls.map((url) => this.#digest(url));
  }

  /** One common URL suffices, so that the list can follow the cluster's members. */
  get #hasStoredUrl(): boolean {
    return this.#urls.some((url) => this.#store.login?.urls.includes(url));
  }

  #isStored(): boolean {
    const own = this.#userOf(this.#token);
    return (
      own !== undefined && this.#digest(own) === this.#store.login?.holder && this.#hasStoredUrl
    );
  }

  /** A node of `cluster` feeds the data to `token`, which it knows as `user`. Throws `STORAGE_FAILED`. */
  accepted(token: string | undefined, user: string, cluster: string): void {
    if (this.#options.ignoresLogin) return;
    const holder = this.#digest(this.#userOf(token ?? this.#token)!);
    let secrets = this.#store.login?.secrets ?? [];
    if (user === '' && cluster !== '') {
      const others = secrets.filter(([one]) => one !== cluster).slice(1 - MAX_SECRETS);
      secrets = [...others, [cluster, holder]];
    }
    this.#store.setLogin({ urls: this.#urls, holder, user, secrets });
    this.#isAccepted = true;
  }

  /** An attempt to connect has failed, perhaps with a new token. */
  failed({ code }: QuorliteError): void {
    if (REFUSALS.includes(code)) this.#isAccepted = this.#isStored();
  }

  /**
   * No node can be reached. A storage without a recorded login gets this one if it is empty, or if its outbox names this
   * user. A stored token does not show its name, so it needs the option `user`. Throws `STORAGE_FAILED`.
   */
  adopt({ code }: QuorliteError, outboxUser: string | undefined): void {
    const token = this.#token;
    const own = this.#userOf(token);
    if (this.#isAccepted || this.#store.login || own === undefined || REFUSALS.includes(code))
      return;
    const isEmpty = this.#store.index === 0 && outboxUser === undefined;
    if (!isEmpty && !this.#isUser(outboxUser)) return;
    // After a rollback, release 0.7 can give the outbox to another user and leave this record in place.
    const user = outboxUser;
    this.#store.setLogin({ urls: this.#urls, holder: this.#digest(own), user, secrets: [] });
    this.#isAccepted = true;
  }

  /** `id` is a result of `userId`. */
  #isUser(id: string | undefined): boolean {
    const subject = this.#token && subjectOf(this.#token);
    if (subject) return id === userId('jwt', subject);
    const { user } = this.#options;
    return user !== undefined && (id === userId('jwt', user) || id === userId('token', user));
  }

  close(): void {
    this.#cancel?.();
  }
}
