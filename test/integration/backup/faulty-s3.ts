/**
 * An S3 server with fault injection. It rejects everything that any supported service rejects, and
 * verifies signatures with its own code.
 */
import { createHash, createHmac } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { CURRENT_TEST, type TestHooks } from '../../support/test-hooks.ts';

const REGION = 'test-1';
/** Small, so that listings are paginated. */
const PAGE_KEYS = 7;

/** A fault to inject into a request. */
export type Fault =
  | '500'
  | '429'
  | 'SlowDown'
  | 'RequestTimeout'
  | 'cut'
  | 'hang'
  | 'slow'
  | 'answer lost'
  | 'half'
  | 'not stored';

/** A received request. */
export interface Seen {
  readonly method: string;
  readonly key: string;
  readonly query: URLSearchParams;
  readonly headers: IncomingMessage['headers'];
}

export type Answer = [status: number, body: string | Buffer, headers?: { [name: string]: string }];

/** Serves one bucket, `backups`, and closes when the test finishes. */
export class FaultyS3 {
  readonly keys = { accessKeyId: 'test-id', secretAccessKey: 'test-secret-of-the-bucket' };
  readonly objects = new Map<string, Buffer>();
  readonly seen: Seen[] = [];
  url = '';
  fault: (request: Seen) => Fault | Answer | undefined = () => undefined;
  /** Responses wait for this. */
  held: Promise<void> | undefined;
  conditions: 'honoured' | 'ignored' | 'refused' = 'honoured';
  /** Whether listings show a key. */
  lists: (key: string) => boolean = () => true;
  /** Valid temporary credentials: secret keys by session token. They share the access key id. */
  readonly sessions = new Map<string, string>();
  /** `ids only` returns version ids and keeps no versions. */
  versioning: 'off' | 'enabled' | 'ids only' = 'off';
  /** The `Rule` elements of the lifecycle configuration. */
  lifecycle = '';
  /** Whether the key may read the bucket's versioning and lifecycle configuration. */
  showsSettings = true;
  /** A retention policy, under which no object can be replaced or deleted. */
  isImmutable = false;
  /** The bucket policy denies uploads that do not name this KMS key. */
  kmsKeyId: string | undefined;
  clockOffMs = 0;
  mostUploads = 0;
  #uploads = 0;
  readonly #archived = new Set<string>();

  static async start(hooks: TestHooks = CURRENT_TEST): Promise<FaultyS3> {
    const s3 = new FaultyS3();
    const server = createServer((request, response) => {
      s3.#serve(request, response).catch(() => response.destroy());
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    s3.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    hooks.onTestFinished(() => server.close().closeAllConnections());
    return s3;
  }

  to(path: string): string {
    return `s3://backups/${path}?endpoint=${this.url}&region=${REGION}`;
  }

  /** Injects these faults into the next requests. */
  failNext(...faults: (Fault | Answer)[]): void {
    this.fault = () => faults.shift();
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const url = new URL(request.url!, this.url);
    const key = decodeURIComponent(url.pathname.replace('/backups/', ''));
    const seen = {
      method: request.method!,
      key,
      query: url.searchParams,
      headers: request.headers,
    };
    this.seen.push(seen);
    const fault = this.fault(seen);
    if (fault === 'hang') return;
    if (fault === 'cut') throw new Error(fault);
    const sent = await buffer(request);
    await this.held;
    if (seen.method === 'PUT') this.mostUploads = Math.max(this.mostUploads, ++this.#uploads);
    if (fault === 'slow') await sleep(50);
    if (seen.method === 'PUT') this.#uploads--;
    const [status, body, headers] =
      (typeof fault === 'string' ? FAILURES[fault] : fault) ??
      this.#refusal(seen, url, sent) ??
      this.#answer(seen, url, sent);
    if (fault === 'answer lost') throw new Error(fault);
    const date = new Date(Date.now() + this.clockOffMs).toUTCString();
    response.writeHead(status, { date, 'content-length': Buffer.byteLength(body), ...headers });
    if (fault !== 'half') response.end(body);
    else response.write(Buffer.from(body).subarray(0, body.length / 2), () => request.socket.end());
  }

  #refusal({ method, headers }: Seen, url: URL, body: Buffer): Answer | null {
    const isFancy = Object.keys(headers).some((name) =>
      /checksum|trailer|(transfer|content)-encoding/.test(name),
    );
    if (isFancy || method === 'POST') return error(501, 'NotImplemented');
    if (headers['if-none-match'] && this.conditions === 'refused')
      return error(501, 'NotImplemented');
    const [, id, scope = '', signed = '', signature] =
      /Credential=([^/]+)\/(\S+), SignedHeaders=(\S+), Signature=(\w+)/.exec(
        headers.authorization!,
      )!;
    if (id !== this.keys.accessKeyId) return error(403, 'InvalidAccessKeyId');
    const token = headers['x-amz-security-token'] as string | undefined;
    const secret = token === undefined ? this.keys.secretAccessKey : this.sessions.get(token);
    if (secret === undefined) return error(400, 'ExpiredToken', `<Token-0>${token}</Token-0>`);
    const mustSign = Object.keys(headers).filter((name) => /^x-amz-|^content-md5$/.test(name));
    if (mustSign.some((name) => !signed.split(';').includes(name)))
      return error(403, 'AccessDenied');
    if (!scope.includes(REGION))
      return error(400, 'AuthorizationHeaderMalformed', `<Region>${REGION}</Region>`);
    const time = `${headers['x-amz-date']}`;
    const signedAt = Date.parse(time.replace(/(....)(..)(..T..)(..)/, '$1-$2-$3:$4:'));
    if (Math.abs(signedAt - Date.now() - this.clockOffMs) > 900_000)
      return error(403, 'RequestTimeTooSkewed');
    const query = url.search.slice(1).split('&').sort().join('&').replaceAll('/', '%2F');
    const lines = signed.split(';').map((name) => `${name}:${headers[name]}`);
    const canonical = [method, url.pathname, query, ...lines, '', signed, digest('sha256', body)];
    const text = ['AWS4-HMAC-SHA256', time, scope, digest('sha256', canonical.join('\n'))].join(
      '\n',
    );
    let mac: Buffer = Buffer.from(`AWS4${secret}`);
    for (const part of [...scope.split('/'), text])
      mac = createHmac('sha256', mac).update(part).digest();
    if (mac.toString('hex') !== signature) return error(403, 'SignatureDoesNotMatch');
    return url.pathname.startsWith('/backups/') ? null : error(404, 'NoSuchBucket');
  }

  #answer({ method, key, headers }: Seen, url: URL, body: Buffer): Answer {
    const stored = this.objects.get(key);
    const isLocked = this.isImmutable && stored !== undefined && method !== 'GET';
    if (method === 'PUT') {
      const isConditional = headers['if-none-match'] && this.conditions === 'honoured';
      if (stored && isConditional) return error(412, 'PreconditionFailed');
    }
    if (isLocked) return error(403, 'RetentionPolicyNotMet');
    if (method === 'PUT') return this.#put(key, headers, body);
    if (method === 'DELETE') return [this.objects.delete(key) ? 204 : 404, ''];
    if (key === '') return this.#setting(url.searchParams) ?? [200, this.#list(url.searchParams)];
    if (stored === undefined) return error(404, 'NoSuchKey');
    if (this.#archived.has(key)) return error(403, 'InvalidObjectState');
    const [range, from = 0, to] = /(\d+)-(\d+)?/.exec(headers.range ?? '') ?? [];
    const part = stored.subarray(Number(from), Number(to ?? stored.length) + 1);
    return [range ? 206 : 200, part, { etag: digest('md5', stored) }];
  }

  #put(key: string, headers: Seen['headers'], body: Buffer): Answer {
    // As in a bucket with Object Lock.
    if (headers['content-md5'] === undefined) return error(400, 'InvalidRequest');
    if (headers['content-md5'] !== createHash('md5').update(body).digest('base64'))
      return error(400, 'BadDigest');
    const keyId = headers['x-amz-server-side-encryption-aws-kms-key-id'];
    if (keyId && !`${headers['x-amz-server-side-encryption']}`.startsWith('aws:kms'))
      return error(400, 'InvalidArgument');
    if (this.kmsKeyId && keyId !== this.kmsKeyId)
      return error(403, 'AccessDenied', '<Message>s3:PutObject meets an explicit deny</Message>');
    this.objects.set(key, body);
    if (/^(GLACIER|DEEP_ARCHIVE)$/.test(`${headers['x-amz-storage-class']}`))
      this.#archived.add(key);
    else this.#archived.delete(key);
    const version = this.versioning !== 'off' && { 'x-amz-version-id': `v${this.seen.length}` };
    return [200, '', { etag: digest('md5', body), ...version }];
  }

  #setting(query: URLSearchParams): Answer | null {
    if (!query.has('versioning') && !query.has('lifecycle')) return null;
    if (!this.showsSettings) return error(403, 'AccessDenied');
    if (query.has('versioning')) {
      const status = this.versioning === 'enabled' ? '<Status>Enabled</Status>' : '';
      return [200, `<VersioningConfiguration>${status}</VersioningConfiguration>`];
    }
    if (this.lifecycle === '') return error(404, 'NoSuchLifecycleConfiguration');
    return [200, `<LifecycleConfiguration>${this.lifecycle}</LifecycleConfiguration>`];
  }

  #list(query: URLSearchParams): string {
    const prefix = query.get('prefix')!;
    const token = query.get('continuation-token');
    const after = token
      ? Buffer.from(token, 'base64').toString()
      : (query.get('start-after') ?? '');
    const names = [...this.objects.keys()]
      .filter((key) => key.startsWith(prefix) && this.lists(key))
      .map((key) =>
        query.has('delimiter') ? prefix + key.slice(prefix.length).replace(/\/.*/, '/') : key,
      );
    const page = [...new Set(names)]
      .filter((name) => name > after)
      .sort()
      .slice(0, PAGE_KEYS);
    const items = page
      .map((name) => name.replaceAll('&', '&amp;').replaceAll('<', '&lt;'))
      .map((name) =>
        name.endsWith('/')
          ? `<CommonPrefixes><Prefix>${name}</Prefix></CommonPrefixes>`
          : `<Contents><Key>${name}</Key></Contents>`,
      );
    const next = Buffer.from(page[PAGE_KEYS - 1] ?? '').toString('base64');
    return `<ListBucketResult>${items.join('')}<NextContinuationToken>${next}</NextContinuationToken></ListBucketResult>`;
  }
}

const FAILURES: { readonly [F in Fault]?: Answer } = {
  '500': error(500, 'InternalError'),
  '429': [429, ''],
  RequestTimeout: error(400, 'RequestTimeout'),
  SlowDown: error(503, 'SlowDown'),
  'not stored': [200, '<html>Welcome</html>'],
};

export function error(status: number, code: string, more = ''): Answer {
  return [status, `<Error><Code>${code}</Code>${more}</Error>`];
}

function digest(algorithm: string, content: string | Buffer): string {
  return createHash(algorithm).update(content).digest('hex');
}
