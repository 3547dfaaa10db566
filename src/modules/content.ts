/** What values of caches and events of topics are: bytes, or anything that JSON can hold. */
import { badRequest } from '../wire/error.ts';
import type { SqlValue } from '../wire/value.ts';

/** Bytes as they are, all else as JSON. Throws `BAD_REQUEST`; `rule` says then what there may be. */
export function writeContent(value: unknown, rule: string): string | Uint8Array {
  if (value instanceof Uint8Array) return value;
  let json: string | undefined;
  try {
    json = JSON.stringify(value);
  } catch (error) {
    throw badRequest(`the value cannot be serialized as JSON: ${(error as Error).message}`);
  }
  if (json !== undefined) return json;
  throw badRequest(`${rule}, not ${typeof value}`);
}

/** The opposite of `writeContent`. */
export function readContent<T>(value: SqlValue): T {
  return (typeof value === 'string' ? JSON.parse(value) : value) as T;
}
