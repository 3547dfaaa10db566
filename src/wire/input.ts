/** Which JavaScript objects count as bytes when they are passed as values, and what the refusal of others says. */
import { amendError, type ErrorDetails, QuorliteError } from './error.ts';

/** A plain object or interface with one property per named parameter. Excludes arrays, dates, maps, promises and functions. */
export type NamedInput = object & {
  readonly [Symbol.iterator]?: never;
  readonly [Symbol.toPrimitive]?: never;
  readonly [Symbol.toStringTag]?: never;
  readonly [Symbol.hasInstance]?: never;
};

const BUFFER = /^\[object (Shared)?ArrayBuffer\]$/;

/** The bytes of an ArrayBuffer or of any view of one, of whatever realm, without a copy; null for all else. */
export function bytesOf(value: unknown): Uint8Array | null {
  if (value instanceof Uint8Array) return value;
  if (ArrayBuffer.isView(value)) {
    return new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
  }
  const isBuffer = BUFFER.test(Object.prototype.toString.call(value));
  return isBuffer ? new Uint8Array(value as ArrayBuffer) : null;
}

/** The refusal of what SQL has no value for: `BAD_REQUEST`. */
export function noValue(value: unknown): QuorliteError {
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

/** `error`, told of the parameter at a position from 1, or with a name. */
export function ofParameter(error: unknown, parameter: number | string): unknown {
  return told(error, `parameter ${parameter}: `);
}

/** `error`, told of a statement of a transaction, and of one of its lists of parameters; both from 0. */
export function ofStatement(error: unknown, statement: number, list?: number): unknown {
  return told(error, list === undefined ? '' : `many[${list}]: `, { statement });
}

function told(error: unknown, where: string, details?: ErrorDetails): unknown {
  if (!(error instanceof QuorliteError)) return error;
  return amendError(error, { ...details, message: where + error.message });
}
