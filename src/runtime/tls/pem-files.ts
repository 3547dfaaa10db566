/** Reads certificates and keys, and says which of them are not used: cut off, expired, of another key or another authority. */
import { createPrivateKey, createPublicKey, X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { configError } from '../../config/problem.ts';
import { isPem } from '../../config/tls.ts';
import type { ResolvedTls } from '../../config/tls-config.ts';
import type { QuorliteError } from '../../wire/error.ts';
import { whyUnreadable } from '../servers/text-file.ts';
import { fingerprintOf } from './names.ts';

type Member = 'cert' | 'key' | 'ca';

/** The text of a member; '' when it is not set. Rejects with `CONFIG_INVALID`. */
export async function readPem(config: ResolvedTls, member: Member): Promise<string> {
  const given = config[member];
  if (given === null || isPem(given)) return given ?? '';
  try {
    return await readFile(given, 'utf8');
  } catch (error) {
    // What is neither PEM nor a path may be the key in another form.
    const reason =
      member === 'key' ? (error as NodeJS.ErrnoException).code : whyUnreadable(error, given);
    throw configError('tls', `.${member} cannot be read: ${reason}`, {
      hint: 'specify a PEM file that this user can read',
    });
  }
}

/** The certificates in `text`, at least one. Throws `CONFIG_INVALID`. */
export function parseCertificates(
  config: ResolvedTls,
  member: Member,
  text: string,
): X509Certificate[] {
  const begin = '-----BEGIN CERTIFICATE-----';
  const blocks = text.split(begin).slice(1);
  if (blocks.length === 0) throw unusable(config, member, 'contains no PEM certificate');
  try {
    return blocks.map((block) => new X509Certificate(begin + block));
  } catch {
    throw unusable(config, member, 'contains a truncated or corrupt certificate');
  }
}

/** Throws `CONFIG_INVALID` unless `key` is that of `leaf`, and that is valid now. */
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

/** Throws `CONFIG_INVALID` unless a link of `chain` is signed by one of `authorities`. It catches mistakes, and admits nobody. */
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

/** Why a member is not used, with its file. */
export function unusable(
  config: ResolvedTls,
  member: Member,
  problem: string,
  hint?: string,
): QuorliteError {
  const given = config[member];
  const file = given === null || isPem(given) ? '' : ` (${given})`;
  return configError('tls', `.${member}${file} ${problem}`, { hint });
}

function fingerprintOfPrivate(config: ResolvedTls, key: string): string {
  try {
    // Without a passphrase, OpenSSL may ask the terminal for one.
    return fingerprintOf(createPublicKey(createPrivateKey({ key, passphrase: '' })));
  } catch {
    throw unusable(config, 'key', 'must contain a complete PEM private key without a passphrase');
  }
}
