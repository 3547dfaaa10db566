/** Reads request bodies, and enforces their media type, encoding and size limits. */

import type { NodeLimits } from '../../config/limits.ts';
import type { Claim, SharedPool } from '../../node/pools.ts';
import { badRequest, QuorliteError } from '../../util/error.ts';
import type { Steps } from '../../wire/long-result.ts';
import type { Caller } from '../access/contract.ts';
import { type ApiPools, maxParsedBytes } from '../access/pools.ts';
import { syncBodyBytes } from '../access/sync-limits.ts';
import type { ApiRequest, RequestHeaders } from '../http-types.ts';
import { type Clock, runInSlices, TimeSlice } from '../time-slice.ts';
import { parseLongJson } from './long-bodies.ts';
import { jsonText, parseJson } from './parse.ts';
import { parsedSize } from './parsed-size.ts';

/** Media types that an HTML form can send cross-site without a preflight. */
const FORM_TYPES: ReadonlySet<string> = new Set([
  'application/x-www-form-urlencoded',
  'multipart/form-data',
  'text/plain',
]);

/** Bodies of this size or more are parsed in time slices. */
export const LONG_BYTES: number = 128 * 1024;

/** Bodies up to this size are not charged once they have arrived. The limits on waiting requests bound them. */
const TINY_BYTES = 1024;
/** A body up to this size is charged only when it is complete. A connection may hold as much in headers. */
const SHORT_BYTES = 16 * 1024;

export type BodyLimits = Pick<NodeLimits, 'maxBodyBytes' | 'maxNesting'>;

/** The request whose body is read. Its claim is charged until the response. */
export interface BodySource {
  readonly request: ApiRequest;
  readonly caller: Caller;
  readonly claim: Claim;
}

/** The kind of JSON document that an endpoint takes. */
export type Root = 'an object' | 'an array';

/**
 * Every method throws `ENTRY_TOO_LARGE` (bytes or values of one body), `RATE_LIMITED` (all bodies of
 * the token) or `OVERLOADED` (all bodies).
 */
export interface BodyReader {
  /** The parsed body; undefined when it is empty. Throws `BAD_REQUEST` (media type, UTF-8, JSON, depth). */
  json(source: BodySource, root: Root): Promise<unknown>;
  /**
   * Synchronous `json` for a short body that has already arrived. Returns undefined for any other.
   */
  jsonNow(source: BodySource): unknown;
  /** Returns a JSON body of up to `maxBytes` as a validated string, and any other body as bytes. */
  textOrBytes(source: BodySource, maxBytes: number): Promise<string | Uint8Array>;
  bytes(source: BodySource, maxBytes: number): Promise<Uint8Array>;
  /** Parses JSON, in place of whatever the claim held for its bytes. A promise only if it is long. */
  parse(claim: Claim, bytes: Uint8Array, root: Root): unknown;
}

export function refuseForms(contentType: string | null): void {
  if (contentType === null || contentType === 'application/json') return;
  const type = mediaType(contentType);
  if (!FORM_TYPES.has(type)) return;
  throw badRequest(
    `the content type ${type} is not supported`,
    'send JSON with the header content-type: application/json',
  );
}

function mediaType(contentType: string): string {
  const end = contentType.indexOf(';');
  return (end < 0 ? contentType : contentType.slice(0, end)).trim().toLowerCase().slice(0, 64);
}

/** Whether a body should be processed in time slices. True if its length is unknown. */
export function isLongBody(headers: RequestHeaders): boolean {
  return !(declaredLength(headers.get('content-length')) < LONG_BYTES);
}

export function createBodyReader(
  limits: BodyLimits,
  { uploads, requests }: ApiPools,
  clock: Clock,
): BodyReader {
  const { maxBodyBytes, maxNesting } = limits;

  async function read(source: BodySource, ofRoute: number): Promise<Uint8Array> {
    const { request, claim, caller } = source;
    const maxBytes = caller?.isSyncOnly
      ? Math.min(ofRoute, syncBodyBytes(caller.holder.grant))
      : ofRoute;
    const declared = declaredLength(request.headers.get('content-length'));
    if (declared > maxBytes) throw tooLarge(maxBytes, caller);
    if (declared === 0) return new Uint8Array(0);
    const bytes =
      declared <= SHORT_BYTES
        ? new Uint8Array(await request.arrayBuffer().catch(interrupted))
        : await readChunks(source, uploads, declared, maxBytes);
    if (bytes.length > maxBytes) throw tooLarge(maxBytes, caller);
    if (bytes.length > TINY_BYTES) claim.set(requests, bytes.length);
    return bytes;
  }

  function* charge(claim: Claim, bytes: Uint8Array): Steps<void> {
    const size = yield* parsedSize(bytes, maxParsedBytes(limits), maxNesting);
    claim.set(requests, Math.max(size, bytes.length));
  }

  function parseShort(claim: Claim, bytes: Uint8Array): unknown {
    if (bytes.length > TINY_BYTES) Array.from(charge(claim, bytes));
    return parseJson(bytes, maxNesting);
  }

  async function parseLong(claim: Claim, bytes: Uint8Array, root: Root): Promise<unknown> {
    refuseOtherRoot(bytes, root);
    await runInSlices(charge(claim, bytes), new TimeSlice(clock));
    return parseLongJson(bytes, maxNesting, clock);
  }

  function parse(claim: Claim, bytes: Uint8Array, root: Root): unknown {
    return bytes.length < LONG_BYTES ? parseShort(claim, bytes) : parseLong(claim, bytes, root);
  }

  return {
    async json(source, root) {
      const bytes = await read(source, maxBodyBytes);
      if (bytes.length === 0) return undefined;
      requireJson(source.request.headers);
      return parse(source.claim, bytes, root);
    },
    jsonNow({ request: { arrived, headers }, claim }) {
      if (!arrived?.length || arrived.length > Math.min(LONG_BYTES - 1, maxBodyBytes))
        return undefined;
      requireJson(headers);
      return parseShort(claim, arrived);
    },
    async textOrBytes(source, maxBytes) {
      const { headers } = source.request;
      const bytes = await read(source, maxBodyBytes);
      refuseEncoded(headers);
      const type = headers.get('content-type');
      if (type === null || mediaType(type) !== 'application/json') return bytes;
      requireJson(headers);
      if (bytes.length > maxBytes) return bytes;
      // Only the string is retained, but validating it builds the whole value.
      if (bytes.length < LONG_BYTES) return jsonText(bytes, maxNesting);
      await runInSlices(
        parsedSize(bytes, maxParsedBytes(limits), maxNesting),
        new TimeSlice(clock),
      );
      return jsonText(bytes, maxNesting);
    },
    bytes: read,
    parse,
  };
}

/** NaN when there is no `content-length` (a chunked body, or a request made in this process). */
function declaredLength(header: string | null): number {
  return header === null ? Number.NaN : Number(header);
}

/** Spares the parsing of a long body that its first bracket shows to be invalid. */
function refuseOtherRoot(bytes: Uint8Array, root: Root): void {
  const first = String.fromCharCode(...bytes.subarray(0, 64)).trimStart()[0];
  const given = first === '[' ? 'an array' : first === '{' ? 'an object' : root;
  if (given !== root) throw badRequest(`the body must be ${root}, not ${given}`);
}

/**
 * Collects a body in a buffer that grows, and is charged, as its bytes arrive. It stops when the token
 * ends.
 */
async function readChunks(
  { request, caller, claim }: BodySource,
  uploads: SharedPool,
  declared: number,
  maxBytes: number,
): Promise<Uint8Array> {
  // Reserves nothing, but spares the client an upload that does not fit now.
  if (declared > 0) uploads.checkFits(claim, declared);
  if (request.body === null) return new Uint8Array(0);
  const reader = request.body.getReader();
  const cancel = (): void => void reader.cancel().catch(() => {});
  let ended: QuorliteError | undefined;
  const unwatch = caller.onEnd((error) => {
    ended = error;
    cancel();
  });
  let bytes = new Uint8Array(0);
  let length = 0;
  try {
    for (;;) {
      const { done, value } = await reader.read().catch(interrupted);
      if (ended) throw ended;
      if (done) return bytes.subarray(0, length);
      const end = length + value.length;
      if (end > maxBytes) throw tooLarge(maxBytes, caller);
      if (end > bytes.length) {
        const capacity = Math.max(end, Math.min(2 * bytes.length, declared || maxBytes));
        claim.set(uploads, capacity);
        const longer = new Uint8Array(capacity);
        longer.set(bytes);
        bytes = longer;
      }
      bytes.set(value, length);
      length = end;
    }
  } catch (error) {
    if ((error as QuorliteError).retryable) discard(reader, maxBytes - length).catch(() => {});
    else cancel();
    throw error;
  } finally {
    unwatch();
    claim.set(uploads, 0);
  }
}

/** Cancelling would close the connection, and many clients read the refusal only after they have sent everything. */
async function discard(
  reader: ReadableStreamDefaultReader<Uint8Array>,
  maxBytes: number,
): Promise<void> {
  for (let left = maxBytes; left >= 0;) {
    const { done, value } = await reader.read();
    if (done) return;
    left -= value.length;
  }
  await reader.cancel();
}

function interrupted(cause: unknown): never {
  throw new QuorliteError('ABORTED', 'the request body is incomplete', { cause });
}

function tooLarge(limit: number, caller: BodySource['caller']): QuorliteError {
  const forOperators = caller?.isSyncOnly ? '' : ', or raise limits.maxBodyBytes';
  return new QuorliteError('ENTRY_TOO_LARGE', `the body exceeds ${limit} bytes`, {
    hint: `send it in several requests${forOperators}`,
  });
}

function refuseEncoded(headers: RequestHeaders): void {
  const encoding = headers.get('content-encoding');
  if (encoding !== null && encoding !== 'identity') {
    throw badRequest('content-encoding is not supported; send the body uncompressed');
  }
}

function requireJson(headers: RequestHeaders): void {
  refuseEncoded(headers);
  const type = headers.get('content-type');
  if (type === 'application/json') return;
  if (type === null || mediaType(type) !== 'application/json') {
    const given = type === null ? 'none' : mediaType(type);
    throw badRequest(`the content type must be application/json, not ${given}`);
  }
  const charset = /;\s*charset\s*=\s*"?([^\s";]*)/i.exec(type)?.[1];
  if (charset !== undefined && charset.toLowerCase() !== 'utf-8') {
    throw badRequest('the charset of a JSON body must be UTF-8');
  }
}
