/**
 * Helpers for user-supplied parameters: recognises binary values, and builds errors for invalid
 * ones.
 */
import { amendError, type ErrorDetails, QuorliteError } from '../util/error.ts';

/** A plain object or interface with one property per named parameter. Excludes arrays, dates, maps, promises and functions. */
export type NamedInput = object & {
  readonly [Symbol.iterator]?: never;
  readonly [Symbol.toPrimitive]?: never;
  readonly [Symbol.toStringTag]?: never;
  readonly [Symbol.hasInstance]?: never;
};

const BUFFER = /^\[object (Shared)?ArrayBuffer\]$/;

/**
 * Views an ArrayBuffer or any view of one, from any realm, as bytes. Returns null for other values.
 */
export function bytesOf(value: unknown): Uint8Array | null {
  if (value instanceof Uint8Array) return value;
  if (ArrayBuffer.isView(value)) {
    return new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
  }
  const isBuffer = BUFFER.test(Object.prototype.toString.call(value));
  return isBuffer ? new Uint8Array(value as ArrayBuffer) : null;
}

/** The `BAD_REQUEST` for a value that has no SQL equivalent. */
export function invalidValueError(value: unknown): QuorliteError {
  const message = `${kindOf(value)} is not a valid SQL value: pass null, a number, a bigint, a string, a boolean, a Date or bytes`;
  return new QuorliteError('BAD_REQUEST', message, { hint: hintFor(value) });
}

function kindOf(value: unknown): string {
  if (value === undefined) return 'undefined';
  if (Array.isArray(value)) return 'an array';
  if (typeof value !== 'object' || value === null) return `a ${typeof value}`;
  const name: unknown = value.constructor?.name;
  return typeof name === 'string' && name !== 'Object' ? `an object of class ${name}` : 'an object';
}

function hintFor(value: unknown): string | undefined {
  if (value === undefined) return 'pass null, or value ?? null, for NULL';
  if (Array.isArray(value)) return 'a list needs one ? per element; use sql.join';
  if (value instanceof Promise) return 'await it';
  return typeof value === 'object' ? 'convert it to a string with JSON.stringify' : undefined;
}

/** Prefixes an error's message with the parameter's name or one-based position. */
export function errorAtParameter(error: unknown, parameter: number | string): unknown {
  return annotate(error, `parameter ${parameter}: `);
}

/** Adds the zero-based positions of the statement and of its parameter list to an error. */
export function errorAtStatement(error: unknown, statement: number, list?: number): unknown {
  return annotate(error, list === undefined ? '' : `many[${list}]: `, { statement });
}

function annotate(error: unknown, where: string, details?: ErrorDetails): unknown {
  if (!(error instanceof QuorliteError)) return error;
  return amendError(error, { ...details, message: where + error.message });
}
