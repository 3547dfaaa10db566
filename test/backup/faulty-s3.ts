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
import { onTestFinished } from 'vitest';

const REGION = 'test-1';
/** Small, so that listings are paginated. */
const PAGE_KEYS = 7;

/** A fault to inject into a request. */
export type Fault =
  | '500'
  | '429'
  | 'SlowDown'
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
  readonly headers: IncomingMessage['headers'];
}

type Answer = [status: number, body: string | Buffer, headers?: { [name: string]: string }];

/** Serves one bucket, `backups`, and closes when the test finishes. */
export class FaultyS3 {
  readonly keys = { accessKeyId: 'test-id', secretAccessKey: 'test-secret-of-the-bucket' };
  readonly objects = new Map<string, Buffer>();
  readonly seen: Seen[] = [];
  url = '';
  fault: (request: Seen) => Fault | undefined = () => undefined;
  conditions: 'honoured' | 'ignored' | 'refused' = 'honoured';
  /** Whether listings show a key. */
  lists: (key: string) => boolean = () => true;
  clockOffMs = 0;
  mostUploads = 0;
  #uploads = 0;

  static async start(): Promise<FaultyS3> {
    const s3 = new FaultyS3();
    const server = createServer((request, response) => {
      s3.#serve(request, response).catch(() => response.destroy());
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    s3.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    onTestFinished(() => server.close().closeAllConnections());
    return s3;
  }

  to(path: string): string {
    return `s3://backups/${path}?endpoint=${this.url}&region=${REGION}`;
  }

  /** Injects these faults into the next requests. */
  failNext(...faults: Fault[]): void {
    this.fault = () => faults.shift();
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const url = new URL(request.url!, this.url);
    const key = decodeURIComponent(url.pathname.replace('/backups/', ''));
    const seen = { method: request.method!, key, headers: request.headers };
    this.seen.push(seen);
    const fault = this.fault(seen);
    if (fault === 'hang') return;
    if (fault === 'cut') throw new Error(fault);
    const sent = await buffer(request);
    if (seen.method === 'PUT') this.mostUploads = Math.max(this.mostUploads, ++this.#uploads);
    if (fault === 'slow') await sleep(50);
    if (seen.method === 'PUT') this.#uploads--;
    const [status, body, headers] =
      (fault && FAILURES[fault]) ?? this.#refusal(seen, url, sent) ?? this.#answer(seen, url, sent);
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
    let mac: Buffer = Buffer.from(`AWS4${this.keys.secretAccessKey}`);
    for (const part of [...scope.split('/'), text])
      mac = createHmac('sha256', mac).update(part).digest();
    if (mac.toString('hex') !== signature) return error(403, 'SignatureDoesNotMatch');
    return url.pathname.startsWith('/backups/') ? null : error(404, 'NoSuchBucket');
  }

  #answer({ method, key, headers }: Seen, url: URL, body: Buffer): Answer {
    const stored = this.objects.get(key);
    if (method === 'PUT') {
      const isConditional = headers['if-none-match'] && this.conditions === 'honoured';
      if (stored && isConditional) return error(412, 'PreconditionFailed');
      this.objects.set(key, body);
      return [200, '', { etag: digest('md5', body) }];
    }
    if (method === 'DELETE') return [this.objects.delete(key) ? 204 : 404, ''];
    if (key === '') return [200, this.#list(url.searchParams)];
    if (stored === undefined) return error(404, 'NoSuchKey');
    const [range, from = 0, to] = /(\d+)-(\d+)?/.exec(headers.range ?? '') ?? [];
    const part = stored.subarray(Number(from), Number(to ?? stored.length) + 1);
    return [range ? 206 : 200, part, { etag: digest('md5', stored) }];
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
  SlowDown: error(503, 'SlowDown'),
  'not stored': [200, '<html>Welcome</html>'],
};

function error(status: number, code: string, more = ''): Answer {
  return [status, `<Error><Code>${code}</Code>${more}</Error>`];
}

function digest(algorithm: string, content: string | Buffer): string {
  return createHash(algorithm).update(content).digest('hex');
}
