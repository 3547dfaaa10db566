/** Interprets S3 error responses: their code and message, whether to retry, and what to do. */
import type { S3Credentials } from '../../config/backup-config.ts';

/** Only the start of an error response is read. */
const BODY_BYTES = 16_384;
const MESSAGE_LENGTH = 400;

const TRANSIENT: readonly string[] = [
  'SlowDown',
  'RequestTimeout',
  'RequestTimeTooSkewed',
  'IncompleteBody',
  'BadDigest',
  'XAmzContentSHA256Mismatch',
  'ConditionalRequestConflict',
  'OperationAborted',
  'KMS.ThrottlingException',
  'ThrottlingException',
];
const STALE_CREDENTIALS: readonly string[] = [
  'ExpiredToken',
  'InvalidToken',
  'TokenRefreshRequired',
  'InvalidAccessKeyId',
];
/** Google's retention policies, R2's bucket locks, and Object Lock as S3 and MinIO word it. */
const LOCKED = [
  'RetentionPolicyNotMet',
  'ObjectLocked',
  'WORM protected',
  'protected by object lock',
];

const ADVICE: { readonly [code: string]: string } = {
  NoSuchBucket: 'create the bucket',
  InvalidAccessKeyId: 'the service does not know this access key id',
  ExpiredToken:
    'the session token has expired; to renew it automatically, add credentials=aws to the backup URL or set backup.credentials',
  AccessDenied: 'the access key needs permission to get, put, delete and list objects',
  InvalidObjectState:
    'the object is archived: restore it in the storage service, or back up to a new path, and remove any lifecycle rule that archives backups',
};

const ENTITIES: { readonly [name: string]: string } = {
  lt: '<',
  gt: '>',
  amp: '&',
  quot: '"',
  apos: "'",
};

export interface S3Response {
  readonly status: number;
  readonly headers: Headers;
  readonly body: Uint8Array<ArrayBuffer>;
}

/** The error code, or '' if the response has none. */
export function codeOf(response: S3Response): string {
  return wordIn(response, 'Code');
}

export function isTransient(response: S3Response): boolean {
  const { status } = response;
  const isBusy = (status >= 500 && status !== 501) || status === 429 || status === 408;
  return isBusy || TRANSIENT.includes(codeOf(response));
}

/** Whether the bucket or a KMS key is at fault. A 404 then does not mean that the object is missing. */
export function isSetupError(response: S3Response): boolean {
  const code = codeOf(response).toLowerCase();
  return code === 'nosuchbucket' || code.startsWith('kms.') || code.startsWith('kms:');
}

/** Whether new credentials may help. */
export function rejectsCredentials(response: S3Response): boolean {
  return STALE_CREDENTIALS.includes(codeOf(response));
}

/** Whether the response to a conditional write means that the service has no conditional writes. */
export function rejectsConditions(response: S3Response): boolean {
  if (response.status !== 400) return response.status === 501;
  const code = codeOf(response);
  if (code === 'NotImplemented' || code === 'NotSupported' || code.startsWith('Unsupported'))
    return true;
  // These codes have many causes, so the response must name the header.
  const isInvalid = code === 'InvalidArgument' || code === 'InvalidRequest';
  return isInvalid && /if-none-match/i.test(textOf(response));
}

/** Status, code and message. The rest of the response is omitted: it may echo the signed request. */
export function describeResponse(response: S3Response, used: S3Credentials): string {
  let message = unescapeXml(/<Message>([^<]*)<\//.exec(textOf(response))?.[1] ?? '');
  for (const secret of [used.sessionToken, used.secretAccessKey, used.accessKeyId]) {
    if (secret) message = message.replaceAll(secret, '…').replaceAll(percentEncode(secret), '…');
  }
  // Signatures.
  message = oneLine(message.replace(/[\da-f]{64}/g, '…'));
  return `${response.status} ${codeOf(response)}`.trim() + (message && ` (${message})`);
}

/** A remedy for an error that is not transient, or ''. `signed` is the region of the request. */
export function adviceFor(response: S3Response, signed: string): string {
  const [code, text] = [codeOf(response), textOf(response)];
  const region = response.headers.get('x-amz-bucket-region') ?? wordIn(response, 'Region');
  if (/^[\w-]+$/.test(region) && region !== signed) return `add region=${region} to the backup URL`;
  if (code === 'SignatureDoesNotMatch') return `the secret key or the region ${signed} is wrong`;
  if (LOCKED.some((part) => text.includes(part))) {
    return 'a retention policy forbids replacing and deleting objects, which backups need: use a versioned bucket with Object Lock instead';
  }
  if (code.startsWith('KMS.') || /\bkms:[A-Z]/.test(text)) {
    return 'the KMS key must exist and be enabled, and the access key needs kms:GenerateDataKey and kms:Decrypt for it';
  }
  if (code === 'AccessDenied' && /PutObject.*explicit deny/.test(text)) {
    return 'if the bucket policy requires server-side encryption, add sse= or sseKmsKeyId= to the backup URL';
  }
  if (Object.hasOwn(ADVICE, code)) return ADVICE[code]!;
  return response.status < 400 ? 'redirects are not followed: check endpoint and region' : '';
}

/** Makes another program's text fit for a log line or a terminal. */
export function oneLine(text: string): string {
  const line = text.replace(/[\s\p{C}]+/gu, ' ').trim();
  return line.length > MESSAGE_LENGTH ? `${line.slice(0, MESSAGE_LENGTH)}…` : line;
}

export function unescapeXml(text: string): string {
  return text.replace(
    /&(?:(lt|gt|amp|quot|apos)|#(\d{1,5}|x[\da-f]{1,4}));/gi,
    (all, name, code) =>
      name ? (ENTITIES[name] ?? all) : String.fromCodePoint(Number(`0${code}`)),
  );
}

/** Percent-encodes as RFC 3986 specifies, which the signature requires. */
export function percentEncode(text: string): string {
  return encodeURIComponent(text).replace(
    /[!'()*]/g,
    (sign) => `%${sign.charCodeAt(0).toString(16).toUpperCase()}`,
  );
}

function wordIn(response: S3Response, element: string): string {
  return new RegExp(`<${element}>([\\w.:-]{1,64})</`).exec(textOf(response))?.[1] ?? '';
}

function textOf({ body }: S3Response): string {
  return new TextDecoder().decode(body.subarray(0, BODY_BYTES));
}
