/**
 * Reads and validates PEM certificates and keys. Rejects those that are truncated, expired, or of
 * another key or CA.
 */
import { createPrivateKey, createPublicKey, X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { configError } from '../../config/config-error.ts';
import { isPem } from '../../config/tls.ts';
import type { ResolvedTls } from '../../config/tls-config.ts';
import type { QuorliteError } from '../../wire/error.ts';
import { whyUnreadable } from '../servers/text-file.ts';
import { fingerprintOf } from './names.ts';

type PemOption = 'cert' | 'key' | 'ca';

/** The PEM content of a `tls` option; '' if it is not set. Rejects with `CONFIG_INVALID`. */
export async function readPem(config: ResolvedTls, option: PemOption): Promise<string> {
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
export function parseCertificates(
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
export function checkPair(config: ResolvedTls, leaf: X509Certificate, key: string): void {
  if (fingerprintOfPrivate(config, key) !== fingerprintOf(leaf.publicKey)) {
    throw unusable(config, 'key', 'does not match tls.cert', 'replace both files');
  }
  const [from, to, now] = [new Date(leaf.validFrom), new Date(leaf.validTo), new Date()];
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
export function checkIssuer(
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
export function unusable(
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
