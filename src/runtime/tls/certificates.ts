/**
 * Which certificate a process shows and whom it trusts just now: when its own are renewed, when changed files are taken, and
 * from when on it warns of their end. What cannot be used never replaces what works.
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
/** A certificate of the cluster's own authority is replaced when the clock has moved so far, either way. */
const RENEW_MS = DAY_MS;
const WARN_MS = 14 * DAY_MS;

/** What handshakes are made with; replaced as a whole. */
export interface Material {
  /** Chain and key as PEM; null where nothing is shown. */
  readonly own: { readonly cert: string; readonly key: string } | null;
  readonly leaf: X509Certificate | null;
  /** Trusted authorities as PEM. */
  readonly ca: readonly string[];
}

/** Who holds the certificates. */
export interface Holder {
  readonly logger?: Logger | undefined;
  /** Names and addresses under which it is reached, the advertised one first. */
  readonly hosts?: readonly string[] | undefined;
  /** Others check its certificate against the same `ca`. */
  readonly isMember?: boolean | undefined;
}

/** The certificates of one process. */
export class Certificates {
  current: Material = { own: null, leaf: null, ca: [] };
  readonly authority: Authority | null;
  readonly #config: ResolvedTls;
  readonly #holder: Holder;
  /** The texts that `current` was made of. */
  #source: string | null = null;
  #issued: { readonly at: number; readonly cert: string; readonly key: string } | null = null;
  #reloading: Promise<void> | null = null;
  #toldProblem = '';
  #toldEnd = '';

  private constructor(config: ResolvedTls, holder: Holder, authority: Authority | null) {
    this.#config = config;
    this.#holder = holder;
    this.authority = authority;
  }

  /** Rejects with `CONFIG_INVALID`. */
  static async open(config: ResolvedTls, holder: Holder): Promise<Certificates> {
    const { secret } = config;
    const authority =
      secret === null ? null : await (await import('./authority.ts')).deriveAuthority(secret);
    const certificates = new Certificates(config, holder, authority);
    await certificates.#load();
    return certificates;
  }

  /** When the certificate that is shown ends, milliseconds since 1970; null without one. */
  get expiresAt(): number | null {
    const { leaf } = this.current;
    return leaf && Date.parse(leaf.validTo);
  }

  /** Takes what has changed. Never rejects: a problem is logged, once. */
  reload(): Promise<void> {
    this.#reloading ??= this.#reload().finally(() => {
      this.#reloading = null;
    });
    return this.#reloading;
  }

  async #reload(): Promise<void> {
    const { logger } = this.#holder;
    try {
      if (await this.#load()) {
        logger?.info('certificates reloaded', { validTo: this.current.leaf?.validTo ?? '' });
      }
      this.#toldProblem = '';
    } catch (error) {
      const { message: reason, hint = '' } = error as QuorliteError;
      if (reason !== this.#toldProblem) {
        logger?.warn('certificate reload failed; keeping the previous certificates', {
          reason,
          hint,
        });
      }
      this.#toldProblem = reason;
    }
    this.#warnOfEnd();
  }

  /** Whether anything has changed. */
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
      const hosts = [...(this.#holder.hosts ?? []), ...this.#config.hosts];
      this.#issued = { at: now, ...authority.issue(hosts, now) };
    }
    return this.#issued;
  }

  #check(chain: X509Certificate[], key: string, authorities: X509Certificate[]): void {
    const config = this.#config;
    const [leaf, before, host] = [chain[0]!, this.current.leaf, this.#holder.hosts?.[0]];
    checkPair(config, leaf, key);
    if (this.#holder.isMember && authorities.length > 0) checkIssuer(config, chain, authorities);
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

  /** Once a day. */
  #warnOfEnd(): void {
    const { expiresAt } = this;
    if (expiresAt === null || expiresAt - Date.now() > WARN_MS) return;
    const daysLeft = Math.floor((expiresAt - Date.now()) / DAY_MS);
    if (this.#toldEnd === `${expiresAt} ${daysLeft}`) return;
    this.#toldEnd = `${expiresAt} ${daysLeft}`;
    const fields = {
      validTo: new Date(expiresAt).toISOString(),
      hint: 'replace the files of tls.cert and tls.key; no restart is needed',
    };
    if (daysLeft < 0) this.#holder.logger?.error('the certificate has expired', fields);
    else this.#holder.logger?.warn('the certificate expires soon', fields);
  }
}
