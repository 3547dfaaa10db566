/** Reads request bodies, and enforces their media type, encoding and size limits. */
import type { NodeLimits } from '../../config/limits.ts';
import { QuorliteError } from '../../wire/error.ts';
import type { ApiRequest, RequestHeaders } from '../http-types.ts';
import type { Clock } from '../time-slice.ts';
import { parseLongJson } from './long-bodies.ts';
import { jsonText, parseJson } from './parse.ts';

/** Media types that an HTML form can send cross-site without a preflight. */
const FORM_TYPES: ReadonlySet<string> = new Set([
  'application/x-www-form-urlencoded',
  'multipart/form-data',
  'text/plain',
]);

/** Bodies of this size or more are parsed in time slices. */
export const LONG_BYTES: number = 128 * 1024;

export type BodyLimits = Pick<NodeLimits, 'maxBodyBytes' | 'maxNesting' | 'maxPendingBytes'>;

export interface BodyReader {
  /**
   * The parsed body; undefined when it is empty. Throws `BAD_REQUEST` (media type, UTF-8, JSON, depth),
   * `ENTRY_TOO_LARGE` (one body) and `OVERLOADED` (all bodies being read).
   */
  json(request: ApiRequest): Promise<unknown>;
  /**
   * Synchronous `json` for a short body that has already arrived. Returns undefined for any other.
   */
  jsonNow(request: ApiRequest): unknown;
  /** Returns a JSON body of up to `maxBytes` as a validated string, and any other body as bytes. */
  textOrBytes(request: ApiRequest, maxBytes: number): Promise<string | Uint8Array>;
  /** Throws the same size errors as `json`. */
  bytes(request: ApiRequest, maxBytes: number): Promise<Uint8Array>;
}

export function refuseForms(contentType: string | null): void {
  if (contentType === null || contentType === 'application/json') return;
  const type = mediaType(contentType);
  if (!FORM_TYPES.has(type)) return;
  throw new QuorliteError('BAD_REQUEST', `the content type ${type} is not supported`, {
    hint: 'send JSON with the header content-type: application/json',
  });
}

function mediaType(contentType: string): string {
  const end = contentType.indexOf(';');
  return (end < 0 ? contentType : contentType.slice(0, end)).trim().toLowerCase().slice(0, 64);
}

/** Whether a body should be processed in time slices. True if its length is unknown. */
export function isLongBody(headers: RequestHeaders): boolean {
  return !(declaredLength(headers.get('content-length')) < LONG_BYTES);
}

export function createBodyReader(limits: BodyLimits, clock: Clock): BodyReader {
  const maxTotal = Math.max(limits.maxPendingBytes, limits.maxBodyBytes);
  let held = 0;

  function hold(bytes: number): void {
    if (held + bytes > maxTotal) {
      throw new QuorliteError('OVERLOADED', `concurrent request bodies exceed ${maxTotal} bytes`, {
        hint: 'retry with fewer concurrent requests, or raise limits.maxPendingBytes on the node',
      });
    }
    held += bytes;
  }

  /** Reads a body, and accounts for its bytes until `use` has returned. */
  async function read<T>(
    request: ApiRequest,
    maxBytes: number,
    use: (bytes: Uint8Array) => T | Promise<T>,
  ): Promise<T> {
    const declared = declaredLength(request.headers.get('content-length'));
    if (declared > maxBytes) throw tooLarge(maxBytes);
    if (declared === 0) return use(new Uint8Array(0));
    let ownBytes = 0;
    function grow(bytes: number): void {
      hold(bytes);
      ownBytes += bytes;
      if (ownBytes > maxBytes) throw tooLarge(maxBytes);
    }
    try {
      const bytes =
        declared < LONG_BYTES
          ? await readDeclared(request, declared, grow)
          : await readChunks(request, declared, grow);
      return await use(bytes);
    } finally {
      held -= ownBytes;
    }
  }

  function parse({ headers }: ApiRequest, bytes: Uint8Array): unknown {
    if (bytes.length === 0) return undefined;
    requireJson(headers);
    return bytes.length < LONG_BYTES
      ? parseJson(bytes, limits.maxNesting)
      : parseLongJson(bytes, limits.maxNesting, clock);
  }

  return {
    json: (request) => read(request, limits.maxBodyBytes, (bytes) => parse(request, bytes)),
    jsonNow(request) {
      const { arrived } = request;
      const capacity = Math.min(LONG_BYTES - 1, limits.maxBodyBytes, maxTotal - held);
      return arrived !== undefined && arrived.length <= capacity
        ? parse(request, arrived)
        : undefined;
    },
    textOrBytes: (request, maxBytes) =>
      read(request, limits.maxBodyBytes, (bytes) => {
        refuseEncoded(request.headers);
        const type = request.headers.get('content-type');
        if (type === null || mediaType(type) !== 'application/json') return bytes;
        requireJson(request.headers);
        return bytes.length > maxBytes ? bytes : jsonText(bytes, limits.maxNesting);
      }),
    bytes: (request, maxBytes) => read(request, maxBytes, (bytes) => bytes),
  };
}

/** NaN when there is no `content-length` (a chunked body, or a request made in this process). */
function declaredLength(header: string | null): number {
  return header === null ? Number.NaN : Number(header);
}

/** Fast path for a short body. The server has enforced its `content-length`. */
async function readDeclared(
  request: ApiRequest,
  declared: number,
  grow: (bytes: number) => void,
): Promise<Uint8Array> {
  grow(declared);
  const bytes = new Uint8Array(await request.arrayBuffer().catch(interrupted));
  if (bytes.length > declared) grow(bytes.length - declared);
  return bytes;
}

/** Copies each chunk on arrival, so that no single tick copies a whole long body. */
async function readChunks(
  request: ApiRequest,
  declared: number,
  grow: (bytes: number) => void,
): Promise<Uint8Array> {
  if (request.body === null) return new Uint8Array(0);
  let bytes = new Uint8Array(declared || 0);
  grow(bytes.length);
  const reader = request.body.getReader();
  let length = 0;
  let counted = bytes.length;
  for (;;) {
    const { done, value } = await reader.read().catch(interrupted);
    if (done) return bytes.subarray(0, length);
    const end = length + value.length;
    try {
      if (end > counted) grow(end - counted);
    } catch (error) {
      await reader.cancel().catch(() => {});
      throw error;
    }
    counted = Math.max(counted, end);
    if (end > bytes.length) {
      const longer = new Uint8Array(Math.max(end, 2 * bytes.length));
      longer.set(bytes);
      bytes = longer;
    }
    bytes.set(value, length);
    length = end;
  }
}

function interrupted(cause: unknown): never {
  throw new QuorliteError('ABORTED', 'the request body is incomplete', { cause });
}

function tooLarge(limit: number): QuorliteError {
  return new QuorliteError('ENTRY_TOO_LARGE', `the body exceeds ${limit} bytes`, {
    hint: 'send it in several requests, or raise limits.maxBodyBytes',
  });
}

function refuseEncoded(headers: RequestHeaders): void {
  const encoding = headers.get('content-encoding');
  if (encoding !== null && encoding !== 'identity') {
    throw new QuorliteError(
      'BAD_REQUEST',
      'content-encoding is not supported; send the body uncompressed',
    );
  }
}

function requireJson(headers: RequestHeaders): void {
  refuseEncoded(headers);
  const type = headers.get('content-type');
  if (type === 'application/json') return;
  if (type === null || mediaType(type) !== 'application/json') {
    const given = type === null ? 'none' : mediaType(type);
    throw new QuorliteError(
      'BAD_REQUEST',
      `the content type must be application/json, not ${given}`,
    );
  }
  const charset = /;\s*charset\s*=\s*"?([^\s";]*)/i.exec(type)?.[1];
  if (charset !== undefined && charset.toLowerCase() !== 'utf-8') {
    throw new QuorliteError('BAD_REQUEST', 'the charset of a JSON body must be UTF-8');
  }
}
