/**
 * S3 requests: signing, timeouts, retries and clock skew. An interrupted download resumes with a
 * range request.
 */
import { toBase64 } from '@exodus/bytes/base64.js';
import { md5 } from '@noble/hashes/legacy.js';
import { AwsV4Signer } from 'aws4fetch';
import type { S3Credentials, S3CredentialsProvider } from '../../config/backup-config.ts';
import { QuorliteError } from '../../util/error.ts';
import { requireNetPermission } from '../../util/permissions.ts';
import { backoff, retry } from '../../util/retry.ts';
import { SLOWEST_BYTES_PER_MS, UPLOAD_BYTES } from '../../util/slow-transfer.ts';
import { pause, whenAborted } from '../async-helpers.ts';
import { drain, join, sha256 } from '../bytes.ts';
import type { Bytes } from './contract.ts';
import type { S3Address } from './s3-address.ts';
import { type CredentialsCache, cacheOf } from './s3-credentials.ts';
import {
  adviceFor,
  describeResponse,
  isSetupError,
  isTransient,
  oneLine,
  percentEncode,
  rejectsConditions,
  rejectsCredentials,
  type S3Response,
} from './s3-errors.ts';

/** How long a request is retried without progress by default. */
const RETRY_MS = 60_000;
/** Idle timeout of an attempt. */
const IDLE_MS = 20_000;
/** `fetch` does not report the progress of an upload, so it gets extra time for its body at this rate. */
const USUAL_BYTES_PER_MS = 32;
/** Bounds of the exponential backoff, before jitter. */
const PAUSE_MS = [100, 5000] as const;
/** A rejection whose `Date` differs this much from the local clock is attributed to clock skew. */
const SKEW_MS = 240_000;
/** There is one signing key per day and secret. */
const MAX_SIGNING_KEYS = 8;

export interface S3Options {
  readonly address: S3Address;
  readonly credentials: S3Credentials | S3CredentialsProvider;
  /** A faster MD5 than the one in JavaScript. WebCrypto has none. */
  readonly md5?: ((bytes: Bytes) => Uint8Array) | undefined;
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
  /** Error statuses to return as a response instead of throwing, unless the error is transient. */
  readonly expects?: readonly number[];
  /** Also returns a response that says that the service has no conditional writes. */
  readonly isProbe?: boolean;
}

type SignedHeaders = { readonly [name: string]: string };

/** The data received so far, across attempts. */
interface Download {
  chunks: Uint8Array[];
  etag: string | null;
}

export class S3Requests {
  readonly #options: S3Options;
  readonly #credentials: CredentialsCache;
  readonly #signingKeys = new Map<string, ArrayBuffer>();
  /** The service's clock minus the local clock. */
  #skewMs = 0;
  /** The latest upload was slower than the usual rate, or nearly so. The next gets time for the slowest. */
  #isSlow = false;

  constructor(options: S3Options) {
    const { credentials } = options;
    this.#options = options;
    this.#credentials = cacheOf(
      typeof credentials === 'function' ? credentials : () => credentials,
    );
  }

  /** Throws `STORAGE_FAILED`, or the signal's reason. */
  async send(request: S3Request): Promise<S3Response> {
    const { signal, patienceMs = RETRY_MS } = this.#options;
    const signed = await this.#signedHeaders(request);
    const download: Download = { chunks: [], etag: null };
    let deadline: number | undefined;
    let mostBytes = 0;
    let mayRenew = typeof this.#options.credentials === 'function';
    let failures = 0;
    const attempt = async (): Promise<S3Response> => {
      const [skewMs, startedAt] = [this.#skewMs, performance.now()];
      let failure: QuorliteError;
      try {
        const credentials = await this.#currentCredentials(request);
        const response = await this.#attempt(request, signed, credentials, download);
        if (isExpected(request, response)) return response;
        if (mayRenew && rejectsCredentials(response)) {
          mayRenew = false;
          this.#credentials.reject(credentials);
          failures++;
          return attempt();
        }
        failure = this.#errorFor(request, response, credentials, skewMs);
      } catch (error) {
        signal?.throwIfAborted();
        const { message, cause } = error as Error & { cause?: Error };
        const [bytes, ms] = [request.body?.length ?? 0, performance.now() - startedAt];
        const reason =
          bytes > UPLOAD_BYTES && ms > patienceMs
            ? `${cause?.message || message}; the link may be too slow: ${bytes} bytes did not arrive in ${Math.round(ms)} ms, and S3 cannot resume an upload`
            : cause?.message || message;
        failure = error instanceof QuorliteError ? error : this.failure(request, reason, true);
      }
      throw failure;
    };
    return retry(attempt, ({ error }) => {
      if (error === signal?.reason) throw error;
      failures++;
      if (bytesOf(download) > mostBytes) {
        mostBytes = bytesOf(download);
        deadline = undefined;
        failures = 1;
      }
      deadline ??= performance.now() + patienceMs;
      const hasTime = performance.now() + backoff(PAUSE_MS, failures) <= deadline;
      if (!(error as QuorliteError).retryable || !hasTime) throw error;
      return pause(backoff(PAUSE_MS, failures, Math.random()), signal);
    });
  }

  /**
   * Object Lock requires a checksum header on uploads. Of those that satisfy it, only `Content-MD5`
   * is accepted by all S3-compatible services.
   */
  async #signedHeaders({ body }: S3Request): Promise<SignedHeaders> {
    const hash = { 'x-amz-content-sha256': await sha256(body ?? new Uint8Array(0)) };
    if (body === undefined) return hash;
    const { address, md5: digest = md5 } = this.#options;
    return { ...hash, 'content-md5': toBase64(digest(body)), ...address.uploadHeaders };
  }

  async #currentCredentials(request: S3Request): Promise<S3Credentials> {
    let unsubscribe = (): void => {};
    try {
      return await new Promise((resolve, reject) => {
        unsubscribe = whenAborted(this.#options.signal, reject);
        Promise.resolve(this.#credentials.get()).then(resolve, reject);
      });
    } catch (error) {
      if (error instanceof QuorliteError && error.code === 'CONFIG_INVALID') throw error;
      const reason = oneLine(error instanceof Error ? error.message : String(error));
      throw this.failure(request, `the credentials provider failed: ${reason}`, true);
    } finally {
      unsubscribe();
    }
  }

  async #attempt(
    request: S3Request,
    signed: SignedHeaders,
    credentials: S3Credentials,
    download: Download,
  ): Promise<S3Response> {
    const { method, body = null } = request;
    const { url, headers } = await this.#sign(request, signed, credentials);
    requireNetPermission(`${url}`);
    const have = bytesOf(download);
    const resumes = have > 0 && download.etag !== null && method === 'GET' && !headers.has('range');
    if (resumes) headers.set('range', `bytes=${have}-`);
    const bytes = body?.length ?? 0;
    const startedAt = performance.now();
    const watchdog = this.#watchdog(
      bytes / (this.#isSlow ? SLOWEST_BYTES_PER_MS : USUAL_BYTES_PER_MS),
    );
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
      if (bytes > UPLOAD_BYTES)
        this.#isSlow = performance.now() - startedAt > bytes / USUAL_BYTES_PER_MS / 2;
    }
  }

  #watchdog(extraMs: number): { signal: AbortSignal; feed(): void; end(): void } {
    const { signal, silenceMs = IDLE_MS } = this.#options;
    const controller = new AbortController();
    const abort = (): void =>
      controller.abort(
        new Error('the request timed out: the service does not respond, or the link is too slow'),
      );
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

  /** Only `host` and `signed` are signed: services and proxies rewrite other headers. */
  async #sign(
    request: S3Request,
    signed: SignedHeaders,
    { accessKeyId, secretAccessKey, sessionToken }: S3Credentials,
  ): Promise<{ url: string; headers: Headers }> {
    const { address } = this.#options;
    const { method, key, query = {} } = request;
    const path =
      key === undefined ? '' : (address.prefix + key).split('/').map(percentEncode).join('/');
    const search = Object.entries(query).map(([name, value]) => `${name}=${percentEncode(value)}`);
    const url = `${address.url}/${path}${search.length > 0 ? '?' : ''}${search.join('&')}`;
    if (this.#signingKeys.size > MAX_SIGNING_KEYS) this.#signingKeys.clear();
    const { headers } = await new AwsV4Signer({
      accessKeyId,
      secretAccessKey,
      ...(sessionToken && { sessionToken }),
      method,
      url,
      headers: signed,
      service: 's3',
      region: address.region,
      cache: this.#signingKeys,
      datetime: new Date(Date.now() + this.#skewMs).toISOString().replace(/[:-]|\.\d+/g, ''),
    }).sign();
    headers.set('accept-encoding', 'identity');
    for (const [name, value] of Object.entries(request.headers ?? {})) headers.set(name, value);
    return { url, headers };
  }

  #errorFor(
    request: S3Request,
    response: S3Response,
    used: S3Credentials,
    signedSkewMs: number,
  ): QuorliteError {
    const { status, headers } = response;
    const skewMs = Date.parse(headers.get('date') ?? '') - Date.now();
    const isSkewed =
      Math.abs(skewMs - signedSkewMs) > SKEW_MS && (status === 400 || status === 403);
    if (isSkewed) this.#skewMs = skewMs;
    const retryable = isSkewed || isTransient(response);
    const reason = describeResponse(response, used);
    if (retryable) return this.failure(request, reason, true);
    const advice =
      adviceFor(response, this.#options.address.region) ||
      (request.isProbe && status === 400
        ? 'if the service rejects If-None-Match, add conditionalWrites=false to the backup URL'
        : '');
    return this.failure(request, reason + (advice && `: ${advice}`), false);
  }

  failure({ method, key }: S3Request, reason: string, retryable: boolean): QuorliteError {
    const what = key === undefined ? 'listing' : `${method} ${key}`;
    const message = `${this.#options.address.label}: ${what} failed: ${reason}`;
    return new QuorliteError('STORAGE_FAILED', message, { retryable });
  }
}

function bytesOf({ chunks }: Download): number {
  return chunks.reduce((sum, { length }) => sum + length, 0);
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

function isExpected({ expects = [], isProbe }: S3Request, response: S3Response): boolean {
  if (response.status >= 200 && response.status < 300) return true;
  if (isProbe && rejectsConditions(response)) return true;
  if (!expects.includes(response.status)) return false;
  return !isSetupError(response) && !isTransient(response);
}
