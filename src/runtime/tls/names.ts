/** Name checks on verified certificates, and CA fingerprints. */
import { createHash, type KeyObject, type X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';

/** The prefix of the built-in CA's name. */
export const AUTHORITY_NAME = 'Quorlite cluster';

/** A name in every certificate of the built-in CA. It cannot be registered (RFC 6761). */
export const MEMBER_NAME = 'member.quorlite.invalid';

/** SHA-256 of a public key as SubjectPublicKeyInfo. */
export function hashOfKey(publicKey: KeyObject): Buffer {
  return createHash('sha256')
    .update(publicKey.export({ type: 'spki', format: 'der' }))
    .digest();
}

/** The fingerprint that clients pin. */
export function fingerprintOf(publicKey: KeyObject): string {
  return `sha256:${hashOfKey(publicKey).toString('hex')}`;
}

/**
 * Whether a built-in CA issued the certificate. It then identifies a cluster node at any address.
 */
export function isMemberCertificate(certificate: X509Certificate): boolean {
  const isOwn = certificate.issuer?.startsWith(`CN=${AUTHORITY_NAME} `) === true;
  return isOwn && hasName(certificate, MEMBER_NAME);
}

/**
 * Whether the certificate covers this address or DNS name. The common name counts if it has no DNS
 * names.
 */
export function hasName(certificate: X509Certificate, name: string): boolean {
  return (isIP(name) ? certificate.checkIP(name) : certificate.checkHost(name)) !== undefined;
}

/**
 * Whether `tls.peers` or `tls.clients` allows the certificate. One from a trusted built-in CA needs
 * no entry.
 */
export function isAllowed(certificate: X509Certificate, names: readonly string[]): boolean {
  if (isMemberCertificate(certificate)) return true;
  return names.some((name) => name === '*' || hasName(certificate, name));
}

/** The certificate's names, for error messages. */
export function namesOf(certificate: X509Certificate): string {
  return JSON.stringify((certificate.subjectAltName ?? certificate.subject ?? '').slice(0, 200));
}
