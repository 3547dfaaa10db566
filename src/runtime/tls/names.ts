/** Whom a certificate names, once the runtime has verified its chain, and what the fingerprint of an authority is. */
import { createHash, type KeyObject, type X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';

/** How the name of a cluster's own authority begins. */
export const AUTHORITY_NAME = 'Quorlite cluster';

/** A name in each certificate of such an authority. Nobody can own it (RFC 6761). */
export const MEMBER_NAME = 'member.quorlite.invalid';

/** SHA-256 of a public key as SubjectPublicKeyInfo. */
export function hashOfKey(publicKey: KeyObject): Buffer {
  return createHash('sha256')
    .update(publicKey.export({ type: 'spki', format: 'der' }))
    .digest();
}

/** What clients pin. */
export function fingerprintOf(publicKey: KeyObject): string {
  return `sha256:${hashOfKey(publicKey).toString('hex')}`;
}

/** Whether a cluster's own authority issued it: then it is one of the nodes, at whatever address it is reached. */
export function isOfMember(certificate: X509Certificate): boolean {
  const isOwn = certificate.issuer?.startsWith(`CN=${AUTHORITY_NAME} `) === true;
  return isOwn && hasName(certificate, MEMBER_NAME);
}

/** Whether it has this address or DNS name; its common name counts when it has no DNS names. */
export function hasName(certificate: X509Certificate, name: string): boolean {
  return (isIP(name) ? certificate.checkIP(name) : certificate.checkHost(name)) !== undefined;
}

/** Whether `tls.peers` or `tls.clients` lets it in. Who holds the secret of a trusted cluster authority needs no entry. */
export function isNamed(certificate: X509Certificate, names: readonly string[]): boolean {
  if (isOfMember(certificate)) return true;
  return names.some((name) => name === '*' || hasName(certificate, name));
}

/** Its names, for messages. */
export function namesOf(certificate: X509Certificate): string {
  return JSON.stringify((certificate.subjectAltName ?? certificate.subject ?? '').slice(0, 200));
}
