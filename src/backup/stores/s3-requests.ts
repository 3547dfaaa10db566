/**
 * S3 requests: signing, timeouts, retries, and hints for common errors (wrong key, wrong region,
 * clock skew). An interrupted download resumes with a range request.
 */
import { AwsV4Signer } from 'aws4fetch';
import { QuorliteError } from '../../wire/error.ts';
import { pause, whenAborted } from '../async-helpers.ts';
import { drain, join, sha256 } from '../bytes.ts';
import type { Bytes } from './contract.ts';
import type { S3Address } from './s3-address.ts';

/** How long a request is retried by default. */
const RETRY_MS = 60_000;
/** Idle timeout of an attempt. An upload gets extra time for its body at the slowest rate. */
const IDLE_MS = 20_000;
const SLOWEST_BYTES_PER_MS = 32;
/** Bounds of the exponential backoff, before jitter. */
const FIRST_PAUSE_MS = 100;
const LAST_PAUSE_MS = 5000;
/** A rejection whose `Date` differs this much from the local clock is attributed to clock skew. */
const SKEW_MS = 240_000;
const TRANSIENT_CODES =
  /^(SlowDown|RequestTimeout|RequestTimeTooSkewed|IncompleteBody|XAmzContentSHA256Mismatch|ConditionalRequestConflict|OperationAborted)$/;

export interface S3Credentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string;
}

export interface S3Options {
  readonly address: S3Address;
  readonly credentials: S3Credentials;
  readonly signal?: AbortSignal | undefined;
  readonly patienceMs?: number | undefined;
  readonly silenceMs?: number | undefined;
}

export interface S3Request {
  readonly method: 'GET' | 'PUT' | 'DELETE';
  /** Absent for a request to the bucket itself. */
  readonly key?: string;
  readonly query?: { readonly [name: string]: string };
  /** These headers are not signed. */
  readonly headers?: { readonly [name: string]: string };
  readonly body?: Bytes;
  /** Error statuses to return as a response instead of throwing. */
  readonly expects?: readonly number[];
}

export interface S3Response {
  readonly status: number;
  readonly headers: Headers;
  readonly body: Bytes;
}

/** The data received so far, across attempts. */
interface Download {
  chunks: Uint8Array[];
  etag: string | null;
}

export class S3Requests {
  readonly #options: S3Options;
  readonly #signingKeys = new Map<string, ArrayBuffer>();
  /** The service's clock minus the local clock. */
  #skewMs = 0;

  constructor(options: S3Options) {
    this.#options = options;
  }

  /** Throws `STORAGE_FAILED`, or the signal's reason. */
  async send(request: S3Request): Promise<S3Response> {
    const { signal, patienceMs = RETRY_MS } = this.#options;
    const hash = await sha256(request.body ?? new Uint8Array(0));
    const download: Download = { chunks: [], etag: null };
    let deadline: number | undefined;
    for (let pauseMs = FIRST_PAUSE_MS; ; pauseMs = Math.min(2 * pauseMs, LAST_PAUSE_MS)) {
      const skewMs = this.#skewMs;
      let failure: QuorliteError;
      try {
        const response = await this.#attempt(request, hash, download);
        if (isExpected(request, response)) return response;
        failure = this.#errorFor(request, response, skewMs);
      } catch (error) {
        signal?.throwIfAborted();
        const { message, cause } = error as Error & { cause?: Error };
        failure = this.failure(request, cause?.message || message, true);
      }
      deadline ??= performance.now() + patienceMs;
      if (!failure.retryable || performance.now() + pauseMs > deadline) throw failure;
      await pause(pauseMs * (0.5 + Math.random() / 2), signal);
    }
  }

  async #attempt(request: S3Request, hash: string, download: Download): Promise<S3Response> {
    const { method, body = null } = request;
    const { url, headers } = await this.#sign(request, hash);
    const have = download.chunks.reduce((sum, { length }) => sum + length, 0);
    const resumes = have > 0 && download.etag !== null && method === 'GET' && !headers.has('range');
    if (resumes) headers.set('range', `bytes=${have}-`);
    const watchdog = this.#watchdog((body?.length ?? 0) / SLOWEST_BYTES_PER_MS);
    try {
      const { signal } = watchdog;
      const response = await fetch(url, { method, headers, body, signal, redirect: 'manual' });
      const chunks = chunksBefore(response, download, resumes);
      if (response.body !== null) {
        await drain(response.body, (chunk) => {
          chunks.push(chunk);
          watchdog.feed();
        });
      }
      return { status: response.status, headers: response.headers, body: join(chunks) };
    } finally {
      watchdog.end();
    }
  }

  #watchdog(extraMs: number): { signal: AbortSignal; feed(): void; end(): void } {
    const { signal, silenceMs = IDLE_MS } = this.#options;
    const controller = new AbortController();
    const abort = (): void => controller.abort(new Error('the request timed out'));
    const unsubscribe = whenAborted(signal, abort);
    let timer = setTimeout(abort, silenceMs + extraMs);
    return {
      signal: controller.signal,
      feed() {
        clearTimeout(timer);
        timer = setTimeout(abort, silenceMs);
      },
      end() {
        clearTimeout(timer);
        unsubscribe();
      },
    };
  }

  /** Only `host` and `x-amz-…` are signed: services and proxies rewrite other headers. */
  async #sign(request: S3Request, hash: string): Promise<{ url: string; headers: Headers }> {
    const { address, credentials } = this.#options;
    const { method, key, query = {} } = request;
    const path = key === undefined ? '' : (address.prefix + key).split('/').map(encode).join('/');
    const search = Object.entries(query).map(([name, value]) => `${name}=${encode(value)}`);
    const url = `${address.url}/${path}${search.length > 0 ? '?' : ''}${search.join('&')}`;
    const storageClass = method === 'PUT' && address.storageClass;
    const { headers } = await new AwsV4Signer({
      ...credentials,
      method,
      url,
      headers: {
        'x-amz-content-sha256': hash,
        ...(storageClass && { 'x-amz-storage-class': storageClass }),
      },
      service: 's3',
      region: address.region,
      cache: this.#signingKeys,
      datetime: new Date(Date.now() + this.#skewMs).toISOString().replace(/[:-]|\.\d+/g, ''),
    }).sign();
    headers.set('accept-encoding', 'identity');
    for (const [name, value] of Object.entries(request.headers ?? {})) headers.set(name, value);
    return { url, headers };
  }

  #errorFor(request: S3Request, response: S3Response, signedSkewMs: number): QuorliteError {
    const { status, headers } = response;
    const code = wordIn(response, 'Code');
    const skewMs = Date.parse(headers.get('date') ?? '') - Date.now();
    const isSkewed =
      Math.abs(skewMs - signedSkewMs) > SKEW_MS && (status === 400 || status === 403);
    if (isSkewed) this.#skewMs = skewMs;
    const isBusy = (status >= 500 && status !== 501) || status === 429 || status === 408;
    const isTransient = isSkewed || isBusy || TRANSIENT_CODES.test(code);
    const advice = isTransient ? '' : adviceFor(response, this.#options.address.region);
    return this.failure(
      request,
      `${status} ${code}`.trim() + (advice && `: ${advice}`),
      isTransient,
    );
  }

  failure({ method, key }: S3Request, reason: string, retryable: boolean): QuorliteError {
    const what = key === undefined ? 'listing' : `${method} ${key}`;
    const message = `${this.#options.address.label}: ${what} failed: ${reason}`;
    return new QuorliteError('STORAGE_FAILED', message, { retryable });
  }
}

/** Returns the chunk list to which the body of `response` is appended. */
function chunksBefore(response: Response, download: Download, resumes: boolean): Uint8Array[] {
  const { status, ok, headers } = response;
  const etag = headers.get('etag');
  if (resumes && status === 206 && etag === download.etag) return download.chunks;
  if (!ok && status !== 416) return [];
  download.chunks = [];
  download.etag = etag;
  if (!resumes || status === 200) return download.chunks;
  response.body?.cancel().catch(() => {});
  throw new Error('the object changed while it was read');
}

function isExpected({ expects = [] }: S3Request, response: S3Response): boolean {
  if (response.status >= 200 && response.status < 300) return true;
  return expects.includes(response.status) && wordIn(response, 'Code') !== 'NoSuchBucket';
}

function adviceFor(response: S3Response, signed: string): string {
  const code = wordIn(response, 'Code');
  const region = response.headers.get('x-amz-bucket-region') ?? wordIn(response, 'Region');
  if (/^[\w-]+$/.test(region) && region !== signed) return `add region=${region} to the backup URL`;
  if (code === 'NoSuchBucket') return 'create the bucket';
  if (code === 'InvalidAccessKeyId') return 'the service does not know this access key id';
  if (code === 'SignatureDoesNotMatch') return `the secret key or the region ${signed} is wrong`;
  if (code === 'AccessDenied')
    return 'the access key needs permission to get, put, delete and list objects';
  return response.status < 400 ? 'redirects are not followed: check endpoint and region' : '';
}

/** Takes only one word from an error response: the rest may echo the signed request. */
function wordIn({ body }: S3Response, element: string): string {
  const text = new TextDecoder().decode(body.subarray(0, 4096));
  return new RegExp(`<${element}>([\\w.-]{1,64})</`).exec(text)?.[1] ?? '';
}

/** Percent-encodes as RFC 3986 specifies, which the signature requires. */
function encode(text: string): string {
  return encodeURIComponent(text).replace(
    /[!'()*]/g,
    (sign) => `%${sign.charCodeAt(0).toString(16).toUpperCase()}`,
  );
}
