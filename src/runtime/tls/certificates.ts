/**
 * A process's current certificate and trusted CAs, with renewal, reloading of changed files and
 * expiry warnings. Invalid files never replace working credentials.
 */
import type { X509Certificate } from 'node:crypto';
import { createSecureContext } from 'node:tls';
import type { ResolvedTls } from '../../config/tls-config.ts';
import type { Logger } from '../../telemetry/logger.ts';
import type { QuorliteError } from '../../wire/error.ts';
import type { Authority } from './authority.ts';
import { hasName } from './names.ts';
import { checkIssuer, checkPair, parseCertificates, readPem, unusable } from './pem-files.ts';

const DAY_MS = 86_400_000;
/**
 * A certificate from the built-in CA is renewed when the clock has moved this far in either
 * direction.
 */
const RENEW_MS = DAY_MS;
const WARN_MS = 14 * DAY_MS;

/** The inputs of a TLS handshake. Immutable: a reload replaces the whole object. */
export interface TlsCredentials {
  /** Chain and key as PEM; null if the process presents no certificate. */
  readonly own: { readonly cert: string; readonly key: string } | null;
  readonly leaf: X509Certificate | null;
  /** Trusted authorities as PEM. */
  readonly ca: readonly string[];
}

export interface CertificateOwner {
  readonly logger?: Logger | undefined;
  /** The process's host names and addresses, the advertised one first. */
  readonly hosts?: readonly string[] | undefined;
  /** Peers verify its certificate against the same `ca`. */
  readonly isMember?: boolean | undefined;
}

export class Certificates {
  current: TlsCredentials = { own: null, leaf: null, ca: [] };
  readonly authority: Authority | null;
  readonly #config: ResolvedTls;
  readonly #owner: CertificateOwner;
  /** The PEM strings that `current` was built from, to detect changes. */
  #source: string | null = null;
  #issued: { readonly at: number; readonly cert: string; readonly key: string } | null = null;
  #reloading: Promise<void> | null = null;
  #loggedProblem = '';
  #loggedExpiry = '';

  private constructor(config: ResolvedTls, owner: CertificateOwner, authority: Authority | null) {
    this.#config = config;
    this.#owner = owner;
    this.authority = authority;
  }

  /** Rejects with `CONFIG_INVALID`. */
  static async open(config: ResolvedTls, owner: CertificateOwner): Promise<Certificates> {
    const { secret } = config;
    const authority =
      secret === null ? null : await (await import('./authority.ts')).deriveAuthority(secret);
    const certificates = new Certificates(config, owner, authority);
    await certificates.#load();
    return certificates;
  }

  /** Expiry of the current certificate in Unix milliseconds; null without a certificate. */
  get expiresAt(): number | null {
    const { leaf } = this.current;
    return leaf && Date.parse(leaf.validTo);
  }

  /** Reloads changed files. Never rejects: each problem is logged once. */
  reload(): Promise<void> {
    this.#reloading ??= this.#reload().finally(() => {
      this.#reloading = null;
    });
    return this.#reloading;
  }

  async #reload(): Promise<void> {
    const { logger } = this.#owner;
    try {
      if (await this.#load()) {
        logger?.info('certificates reloaded', { validTo: this.current.leaf?.validTo ?? '' });
      }
      this.#loggedProblem = '';
    } catch (error) {
      const { message: reason, hint = '' } = error as QuorliteError;
      if (reason !== this.#loggedProblem) {
        logger?.warn('certificate reload failed; keeping the previous certificates', {
          reason,
          hint,
        });
      }
      this.#loggedProblem = reason;
    }
    this.#warnOfExpiry();
  }

  /** Returns whether the credentials changed. */
  async #load(): Promise<boolean> {
    const config = this.#config;
    const ca = await readPem(config, 'ca');
    const { cert, key } = this.authority
      ? this.#renewed(this.authority)
      : { cert: await readPem(config, 'cert'), key: await readPem(config, 'key') };
    const source = [cert, key, ca].join('\0');
    if (source === this.#source) return false;
    const authorities = config.ca === null ? [] : parseCertificates(config, 'ca', ca);
    const chain = config.auto || config.cert ? parseCertificates(config, 'cert', cert) : [];
    if (config.cert !== null) this.#check(chain, key, authorities);
    this.current = {
      own: chain.length === 0 ? null : { cert: chain.join(''), key },
      leaf: chain[0] ?? null,
      ca: [...authorities.map(String), ...(this.authority ? [this.authority.certificate] : [])],
    };
    this.#source = source;
    return true;
  }

  #renewed(authority: Authority): { readonly cert: string; readonly key: string } {
    const now = Date.now();
    if (this.#issued === null || Math.abs(now - this.#issued.at) >= RENEW_MS) {
      const hosts = [...(this.#owner.hosts ?? []), ...this.#config.hosts];
      this.#issued = { at: now, ...authority.issue(hosts, now) };
    }
    return this.#issued;
  }

  #check(chain: X509Certificate[], key: string, authorities: X509Certificate[]): void {
    const config = this.#config;
    const [leaf, before, host] = [chain[0]!, this.current.leaf, this.#owner.hosts?.[0]];
    checkPair(config, leaf, key);
    if (this.#owner.isMember && authorities.length > 0) checkIssuer(config, chain, authorities);
    if (host && before && hasName(before, host) && !hasName(leaf, host)) {
      throw unusable(
        config,
        'cert',
        `no longer covers ${host}`,
        'check that it is the certificate of this node',
      );
    }
    try {
      createSecureContext({ cert: chain.join(''), key });
    } catch (error) {
      throw unusable(config, 'cert', `was rejected by this runtime: ${(error as Error).message}`);
    }
  }

  /** Logs at most once a day. */
  #warnOfExpiry(): void {
    const { expiresAt } = this;
    if (expiresAt === null || expiresAt - Date.now() > WARN_MS) return;
    const daysLeft = Math.floor((expiresAt - Date.now()) / DAY_MS);
    if (this.#loggedExpiry === `${expiresAt} ${daysLeft}`) return;
    this.#loggedExpiry = `${expiresAt} ${daysLeft}`;
    const fields = {
      validTo: new Date(expiresAt).toISOString(),
      hint: 'replace the files of tls.cert and tls.key; no restart is needed',
    };
    if (daysLeft < 0) this.#owner.logger?.error('the certificate has expired', fields);
    else this.#owner.logger?.warn('the certificate expires soon', fields);
  }
}
