/** Which bodies rqlite's API takes, and which SQL value a parameter in them stands for. */
import { hexToBytes } from '@noble/hashes/utils.js';
import { isBlobLiteral } from '../../client/rqlite/blob-literal.ts';
import { badRequest, QuorliteError } from '../../wire/error.ts';
import type { Steps } from '../../wire/long-result.ts';
import type { SqlInput } from '../../wire/value.ts';
import type { Call } from '../context.ts';
import { isLongBody } from '../json/body.ts';
import { WholeReal } from '../json/exact-numbers.ts';
import { parseLongJson } from '../json/long-bodies.ts';
import { notUtf8, parseJson } from '../json/parse.ts';
import { MAX_PARAMS } from '../json/values.ts';
import { isObject } from '../shape.ts';

/** One element of a request, which gets one result. Its text may hold several statements. */
export interface Item {
  readonly sql: string;
  readonly values: readonly SqlInput[];
  readonly named: ReadonlyMap<string, SqlInput> | undefined;
}

/** Bytes of a BLOB that are read between two looks at the clock. */
const BLOB_STEP = 65_536;
const NO_VALUES: readonly SqlInput[] = [];
const decoder = new TextDecoder('utf-8', { fatal: true });

/** The elements of a request: one text, or JSON under any other media type. Throws `BAD_REQUEST`. */
export async function readList(call: Call): Promise<readonly unknown[]> {
  const { api, request } = call;
  if (request.headers.get('content-type')?.startsWith('text/plain')) {
    return [textOf(await api.bodies.bytes(request, api.limits.maxBodyBytes))];
  }
  const list = (await readJson(call)) ?? [];
  if (Array.isArray(list)) return list;
  throw badRequest('invalid request: the body is an array of statements');
}

/** A body of JSON, whatever it is called; undefined when it is empty. */
export async function readJson({ api, request }: Call): Promise<unknown> {
  const { maxBodyBytes, maxNesting } = api.limits;
  try {
    if (request.headers.get('content-type') === 'application/json') {
      return api.bodies.jsonNow(request) ?? (await api.bodies.json(request));
    }
    const bytes = await api.bodies.bytes(request, maxBodyBytes);
    if (bytes.length === 0) return undefined;
    if (!isLongBody(request.headers)) return parseJson(bytes, maxNesting);
    return await parseLongJson(bytes, maxNesting, api);
  } catch (error) {
    if (!(error instanceof QuorliteError) || error.code !== 'BAD_REQUEST') throw error;
    throw badRequest(`invalid JSON body: ${error.message}`);
  }
}

/** Throws `BAD_REQUEST` for what is no UTF-8. */
export function textOf(bytes: Uint8Array): string {
  try {
    return decoder.decode(bytes);
  } catch {
    throw notUtf8();
  }
}

/** The element at `position`. Throws `BAD_REQUEST`. */
export function* readItem(element: unknown, position: number): Steps<Item> {
  if (typeof element === 'string') return { sql: element, values: NO_VALUES, named: undefined };
  if (!Array.isArray(element) || typeof element[0] !== 'string') {
    throw badRequest(
      `invalid request: statement ${position} is neither "SQL" nor ["SQL", values…]`,
    );
  }
  const values: SqlInput[] = [];
  let named: Map<string, SqlInput> | undefined;
  for (let i = 1; i < element.length; i++) {
    const given: unknown = element[i];
    if (isScalar(given)) values.push(given);
    else if (!isObject(given)) values.push(yield* readBlob(given, position));
    else {
      named ??= new Map();
      for (const name in given) {
        const value = given[name];
        named.set(name, isScalar(value) ? value : yield* readBlob(value, position));
        yield;
      }
    }
    if (i > MAX_PARAMS)
      throw badRequest(`statement ${position} has more than ${MAX_PARAMS} values`);
  }
  return { sql: element[0], values, named };
}

function isScalar(value: unknown): value is SqlInput {
  if (typeof value === 'string') return value[1] !== "'" || !isBlobLiteral(value);
  if (typeof value === 'number') return Number.isFinite(value);
  return typeof value !== 'object' || value === null || value instanceof WholeReal;
}

function* readBlob(value: unknown, position: number): Steps<Uint8Array> {
  const isText = typeof value === 'string';
  if (!isText && !Array.isArray(value)) throw unsupported(position);
  const digits = isText ? value.slice(2, -1) : '';
  const bytes = new Uint8Array(isText ? digits.length / 2 : value.length);
  for (let at = 0; at < bytes.length; at += BLOB_STEP) {
    const end = at + BLOB_STEP;
    const piece = isText ? hexToBytes(digits.slice(2 * at, 2 * end)) : value.slice(at, end);
    if (Array.isArray(piece) && !piece.every(isByte)) throw unsupported(position);
    bytes.set(piece, at);
    yield;
  }
  return bytes;
}

function isByte(value: unknown): boolean {
  return typeof value === 'number' && (value & 255) === value;
}

function unsupported(position: number): QuorliteError {
  return badRequest(
    `unsupported type in statement ${position}: a value is a number, a text, true, false, null or an array of bytes`,
  );
}
