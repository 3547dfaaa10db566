/**
 * The cluster's built-in certificate authority (CA), whose key is derived from the cluster secret.
 * Every holder of the secret issues its own certificate, so a TLS handshake proves possession of
 * the secret for that connection. The salt, cost and names are a fixed format: changing them would
 * invalidate every pinned fingerprint.
 */
import {
  createECDH,
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  type KeyObject,
  randomBytes,
  scrypt,
  sign,
  X509Certificate,
} from 'node:crypto';
import { isIP } from 'node:net';
import { AsnConvert, OctetString } from '@peculiar/asn1-schema';
import * as x509 from '@peculiar/asn1-x509';
import { AUTHORITY_NAME, fingerprintOf, hashOfKey, MEMBER_NAME } from './names.ts';

/**
 * Validity before and after the time of issue. It tolerates a year of clock skew, and the total
 * stays within Apple's limit of 825 days.
 */
const VALID_MS = 400 * 86_400_000;
const ALWAYS = { notBefore: new Date('1970-01-02Z'), notAfter: new Date('9999-12-31Z') };
const SALT = 'quorlite cluster authority 1';
const COST = { N: 2 ** 14, r: 8, p: 1 };
const ECDSA_WITH_SHA256 = '1.2.840.10045.4.3.2';
const COMMON_NAME = '2.5.4.3';

export interface Authority {
  /**
   * PEM. The serial number and signature differ on each derivation. Trust depends only on the name
   * and key, which do not.
   */
  readonly certificate: string;
  readonly fingerprint: string;
  /** Generates a key and a certificate chain for these host names and addresses, as PEM. */
  issue(hosts: readonly string[], nowMs: number): { readonly cert: string; readonly key: string };
}

interface Party {
  readonly name: string;
  readonly key: KeyObject;
}

/** Derives the CA. The same secret always gives the same CA. */
export async function deriveAuthority(secret: string): Promise<Authority> {
  const key = await deriveKey(secret);
  const publicKey = createPublicKey(key);
  const name = `${AUTHORITY_NAME} ${hashOfKey(publicKey).toString('hex', 0, 8)}`;
  const issuer = { name, key };
  const certificate = certify(issuer, { name, key: publicKey }, ALWAYS, caExtensions());
  return {
    certificate,
    fingerprint: fingerprintOf(publicKey),
    issue(hosts, nowMs) {
      const pair = generateKeyPairSync('ec', { namedCurve: 'P-256' });
      const notBefore = new Date(Math.max(0, nowMs - VALID_MS));
      const valid = { notBefore, notAfter: new Date(nowMs + VALID_MS) };
      const subject = { name: MEMBER_NAME, key: pair.publicKey };
      return {
        cert: certify(issuer, subject, valid, memberExtensions(hosts)) + certificate,
        key: String(pair.privateKey.export({ type: 'pkcs8', format: 'pem' })),
      };
    },
  };
}

async function deriveKey(secret: string): Promise<KeyObject> {
  const scalar = await new Promise<Buffer>((resolve, reject) => {
    scrypt(secret, SALT, 32, COST, (error, bytes) => (error ? reject(error) : resolve(bytes)));
  });
  const curve = createECDH('prime256v1');
  curve.setPrivateKey(scalar);
  const point = curve.getPublicKey();
  const key = {
    kty: 'EC',
    crv: 'P-256',
    d: scalar.toString('base64url'),
    x: point.toString('base64url', 1, 33),
    y: point.toString('base64url', 33),
  };
  return createPrivateKey({ format: 'jwk', key });
}

function caExtensions(): x509.Extension[] {
  const constraints = new x509.BasicConstraints({ cA: true, pathLenConstraint: 0 });
  return [
    extension(x509.id_ce_basicConstraints, constraints, true),
    extension(x509.id_ce_keyUsage, new x509.KeyUsage(x509.KeyUsageFlags.keyCertSign), true),
  ];
}

function memberExtensions(hosts: readonly string[]): x509.Extension[] {
  const names = [...new Set([MEMBER_NAME, ...hosts])].map(
    (host) => new x509.GeneralName(isIP(host) ? { iPAddress: host } : { dNSName: host }),
  );
  const purposes = [x509.id_kp_serverAuth, x509.id_kp_clientAuth];
  return [
    extension(x509.id_ce_basicConstraints, new x509.BasicConstraints(), true),
    extension(x509.id_ce_keyUsage, new x509.KeyUsage(x509.KeyUsageFlags.digitalSignature), true),
    extension(x509.id_ce_extKeyUsage, new x509.ExtendedKeyUsage(purposes)),
    extension(x509.id_ce_subjectAltName, new x509.SubjectAlternativeName(names)),
  ];
}

/** Signs a certificate for `subject` with the private key of `issuer`. Returns PEM. */
function certify(
  issuer: Party,
  subject: Party,
  valid: typeof ALWAYS,
  extensions: readonly x509.Extension[],
): string {
  const signatureAlgorithm = new x509.AlgorithmIdentifier({ algorithm: ECDSA_WITH_SHA256 });
  const keyIdentifier = new x509.KeyIdentifier(idOf(createPublicKey(issuer.key)));
  const issuedBy = new x509.AuthorityKeyIdentifier({ keyIdentifier });
  const keyInfo = subject.key.export({ type: 'spki', format: 'der' });
  const tbsCertificate = new x509.TBSCertificate({
    version: x509.Version.v3,
    // The leading 1 makes the serial number positive.
    serialNumber: Uint8Array.of(1, ...randomBytes(15)).buffer,
    signature: signatureAlgorithm,
    issuer: nameOf(issuer),
    validity: new x509.Validity(valid),
    subject: nameOf(subject),
    subjectPublicKeyInfo: AsnConvert.parse(keyInfo, x509.SubjectPublicKeyInfo),
    extensions: new x509.Extensions([
      ...extensions,
      extension(x509.id_ce_subjectKeyIdentifier, new x509.SubjectKeyIdentifier(idOf(subject.key))),
      extension(x509.id_ce_authorityKeyIdentifier, issuedBy),
    ]),
  });
  const signed = sign('sha256', Buffer.from(AsnConvert.serialize(tbsCertificate)), issuer.key);
  const signatureValue = Uint8Array.from(signed).buffer;
  const whole = new x509.Certificate({ tbsCertificate, signatureAlgorithm, signatureValue });
  return new X509Certificate(Buffer.from(AsnConvert.serialize(whole))).toString();
}

function idOf(publicKey: KeyObject): ArrayBuffer {
  return Uint8Array.from(hashOfKey(publicKey).subarray(0, 20)).buffer;
}

function nameOf({ name }: Party): x509.Name {
  const value = new x509.AttributeValue({ utf8String: name });
  const attribute = new x509.AttributeTypeAndValue({ type: COMMON_NAME, value });
  return new x509.Name([new x509.RelativeDistinguishedName([attribute])]);
}

function extension(extnID: string, value: object, critical: boolean = false): x509.Extension {
  const extnValue = new OctetString(AsnConvert.serialize(value));
  return new x509.Extension({ extnID, critical, extnValue });
}
