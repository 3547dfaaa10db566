/**
 * A process's current certificate and trusted CAs, with renewal, reloading of changed files and
 * expiry warnings. Invalid files never replace working credentials.
 */
import { createPrivateKey, createPublicKey, X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { createSecureContext } from 'node:tls';
import { configError } from '../../config/config-error.ts';
import { isPem } from '../../config/tls.ts';
import type { ResolvedTls } from '../../config/tls-config.ts';
import type { Logger } from '../../platform/logger.ts';
import type { QuorliteError } from '../../util/error.ts';
import { whyUnreadable } from '../servers/text-file.ts';
import type { Authority } from './authority.ts';
import { fingerprintOf, hasName } from './names.ts';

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

interface Issued {
  readonly at: number;
  readonly by: Authority;
  readonly cert: string;
  readonly key: string;
}

export class Certificates {
  current: TlsCredentials = { own: null, leaf: null, ca: [] };
  /** Called after a reload has replaced `current`. */
  changed: (() => void) | undefined;
  /** The built-in CAs by their secrets. The first one issues this process's certificate. */
  #authorities = new Map<string, Authority>();
  readonly #config: ResolvedTls;
  readonly #owner: CertificateOwner;
  /** The PEM strings that `current` was built from, to detect changes. */
  #source: string | null = null;
  #issued: Issued | null = null;
  #reloading: Promise<void> | null = null;
  #loggedProblem = '';
  #loggedExpiry = '';

  private constructor(config: ResolvedTls, owner: CertificateOwner) {
    this.#config = config;
    this.#owner = owner;
  }

  /** Rejects with `CONFIG_INVALID`. */
  static async open(config: ResolvedTls, owner: CertificateOwner): Promise<Certificates> {
    const certificates = new Certificates(config, owner);
    await certificates.#load();
    return certificates;
  }

  /** The built-in CA that issues this process's certificate; null without `auto`. */
  get authority(): Authority | null {
    return this.#authorities.values().next().value ?? null;
  }

  /** Expiry of the current certificate in Unix milliseconds; null without a certificate. */
  get expiresAt(): number | null {
    const { leaf } = this.current;
    return leaf && Date.parse(leaf.validTo);
  }

  /** Reloads changed files and secrets. Never rejects: each problem is logged once. */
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
        this.changed?.();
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
    await this.#deriveAuthorities();
    const builtIn = Array.from(this.#authorities.values(), ({ certificate }) => certificate);
    const { cert, key } = this.authority
      ? this.#renewed(this.authority)
      : { cert: await readPem(config, 'cert'), key: await readPem(config, 'key') };
    const source = [cert, key, ca, ...builtIn].join('\0');
    if (source === this.#source) return false;
    const authorities = config.ca === null ? [] : parseCertificates(config, 'ca', ca);
    const chain = config.auto || config.cert ? parseCertificates(config, 'cert', cert) : [];
    if (config.cert !== null) this.#check(chain, key, authorities);
    this.current = {
      own: chain.length === 0 ? null : { cert: chain.join(''), key },
      leaf: chain[0] ?? null,
      ca: [...authorities.map(String), ...builtIn],
    };
    this.#source = source;
    return true;
  }

  /** A reload of the configuration changes the secrets in place, possibly during a derivation. */
  async #deriveAuthorities(): Promise<void> {
    const known = new Map(this.#authorities);
    for (;;) {
      const { secret, secretAlternate } = this.#config;
      const secrets = [secret, secretAlternate].filter((one) => one !== null);
      const missing = secrets.find((one) => !known.has(one));
      if (missing === undefined) {
        this.#authorities = new Map(secrets.map((one) => [one, known.get(one)!]));
        return;
      }
      known.set(missing, await (await import('./authority.ts')).deriveAuthority(missing));
    }
  }

  #renewed(authority: Authority): Issued {
    const now = Date.now();
    if (this.#issued?.by !== authority || Math.abs(now - this.#issued.at) >= RENEW_MS) {
      const hosts = [...(this.#owner.hosts ?? []), ...this.#config.hosts];
      this.#issued = { at: now, by: authority, ...authority.issue(hosts, now) };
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

type PemOption = 'cert' | 'key' | 'ca';

/** The PEM content of a `tls` option; '' if it is not set. Rejects with `CONFIG_INVALID`. */
async function readPem(config: ResolvedTls, option: PemOption): Promise<string> {
  const given = config[option];
  if (given === null || isPem(given)) return given ?? '';
  try {
    return await readFile(given, 'utf8');
  } catch (error) {
    // A value that is neither PEM nor a path may be the key in another format, so it is not quoted.
    const reason =
      option === 'key' ? (error as NodeJS.ErrnoException).code : whyUnreadable(error, given);
    throw configError('tls', `.${option} cannot be read: ${reason}`, {
      hint: 'specify a PEM file that this user can read',
    });
  }
}

/** Parses one or more certificates. Throws `CONFIG_INVALID`. */
function parseCertificates(
  config: ResolvedTls,
  option: PemOption,
  text: string,
): X509Certificate[] {
  const begin = '-----BEGIN CERTIFICATE-----';
  const blocks = text.split(begin).slice(1);
  if (blocks.length === 0) throw unusable(config, option, 'contains no PEM certificate');
  try {
    return blocks.map((block) => new X509Certificate(begin + block));
  } catch {
    throw unusable(config, option, 'contains a truncated or corrupt certificate');
  }
}

/** Throws `CONFIG_INVALID` unless `key` matches `leaf` and `leaf` is currently valid. */
function checkPair(config: ResolvedTls, leaf: X509Certificate, key: string): void {
  if (fingerprintOfPrivate(config, key) !== fingerprintOf(leaf.publicKey)) {
    throw unusable(config, 'key', 'does not match tls.cert', 'replace both files');
  }
  const [from, to, now] = [new Date(leaf.validFrom), new Date(leaf.validTo), new Date(Date.now())];
  const clock = `the system clock (currently ${now.toISOString().slice(0, 10)})`;
  if (now > to) {
    const problem = `expired at ${to.toISOString()}`;
    throw unusable(config, 'cert', problem, `renew it, or correct ${clock}`);
  }
  if (now < from) {
    throw unusable(config, 'cert', `is not valid before ${from.toISOString()}`, `check ${clock}`);
  }
}

/**
 * Throws `CONFIG_INVALID` unless one of `authorities` signed a certificate of `chain`. This catches
 * configuration mistakes; it is not access control.
 */
function checkIssuer(
  config: ResolvedTls,
  chain: readonly X509Certificate[],
  authorities: readonly X509Certificate[],
): void {
  const isSigned = (link: X509Certificate): boolean =>
    authorities.some(({ subject, publicKey }) => subject === link.issuer && link.verify(publicKey));
  if (chain.some(isSigned)) return;
  throw unusable(
    config,
    'cert',
    'was not issued by a CA in tls.ca, so other nodes would reject it',
    'add its CA to tls.ca on every node first, and append any intermediate certificates to tls.cert',
  );
}

/** The configuration error for a `tls` option, naming its file. */
function unusable(
  config: ResolvedTls,
  option: PemOption,
  problem: string,
  hint?: string,
): QuorliteError {
  const given = config[option];
  const file = given === null || isPem(given) ? '' : ` (${given})`;
  return configError('tls', `.${option}${file} ${problem}`, { hint });
}

function fingerprintOfPrivate(config: ResolvedTls, key: string): string {
  try {
    // Without a passphrase, OpenSSL may prompt for one on the terminal.
    return fingerprintOf(createPublicKey(createPrivateKey({ key, passphrase: '' })));
  } catch {
    throw unusable(config, 'key', 'must contain a complete PEM private key without a passphrase');
  }
}
