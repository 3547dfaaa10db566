/**
 * SQL values and parameters: conversion from JavaScript, and their encoding as a tag byte followed
 * by the value.
 */

import { badRequest, type QuorliteError } from '../util/error.ts';
import {
  type ByteReader,
  type ByteWriter,
  malformed,
  refuseLoneSurrogates,
  repeated,
} from './bytes.ts';
import {
  bytesOf,
  errorAtParameter,
  invalidValueError,
  type NamedInput,
} from './parameter-input.ts';

/** A value in a result. An INTEGER is a `number` if it is a safe integer, and a `bigint` otherwise. A BLOB is a `Uint8Array`. */
export type SqlValue = null | number | bigint | string | Uint8Array;

/** A parameter that binds as REAL even if it has no fraction. A plain `5` binds as INTEGER. Create one with `real()`. */
export interface Real {
  /** The number. */
  readonly $real: number;
}

/**
 * A value that can be passed as a parameter. Booleans bind as 0 and 1. An `ArrayBuffer` or a view of one binds as a BLOB.
 * A `Date` binds as text in UTC, such as `2026-01-02 03:04:05.678`, or in ISO 8601 if the cluster setting `dateForm` is 0.
 */
export type SqlInput = SqlValue | boolean | Date | Real | ArrayBuffer | ArrayBufferView;

/** A parameter after conversion, ready to bind. */
export type BoundValue = SqlValue | Real;

/** A reference to a value returned by an earlier statement of the same transaction. Create one with `ref()`. */
export interface Ref {
  /** The location of the value. */
  readonly $ref: {
    /** Zero-based position of the earlier statement. */
    readonly statement: number;
    /** Name or zero-based position of the column. */
    readonly column: string | number;
    /** Zero-based row of the result. Default: 0. */
    readonly row?: number | undefined;
  };
}

/** Parameters of a statement: an array for positional ones, or an object for named ones. The prefix `:`, `@` or `$` is optional. */
export type Params<V = SqlInput> = readonly V[] | { readonly [name: string]: V } | NamedInput;

// Tags of encoded values. Append only.

export const TAG_NULL = 0;
/** An integer from 0 to 2^53 − 1, as varint. */
export const TAG_POSITIVE = 1;
/** An integer from −(2^53 − 1) to −1, as varint of its absolute value. */
export const TAG_NEGATIVE = 2;
/** An integer of 64 bits, in eight bytes. */
export const TAG_INT64 = 3;
/** A double in eight bytes. */
export const TAG_REAL = 4;
/** Length and UTF-8. */
export const TAG_TEXT = 5;
/** Length and bytes. */
export const TAG_BLOB = 6;
/** A value from an earlier statement: its position, row, and column by name or number. */
export const TAG_REF = 7;

export const INT64_MIN: bigint = -(2n ** 63n);
export const INT64_MAX: bigint = 2n ** 63n - 1n;

/** Appends one value. Throws `BAD_REQUEST` for NaN, undefined, integers beyond 64 bits and objects of other kinds. */
export function writeValue(out: ByteWriter, value: SqlInput | Ref): void {
  switch (typeof value) {
    case 'number':
      writeNumber(out, value);
      return;
    case 'string':
      out.u8(TAG_TEXT);
      out.text(value, 'text');
      return;
    case 'boolean':
      out.u8(TAG_POSITIVE);
      out.u8(value ? 1 : 0);
      return;
    case 'bigint':
      writeBigint(out, value);
      return;
    default:
      writeObject(out, value);
  }
}

function writeNumber(out: ByteWriter, value: number): void {
  if (Number.isSafeInteger(value) && !Object.is(value, -0)) {
    out.u8(value < 0 ? TAG_NEGATIVE : TAG_POSITIVE);
    out.uint(value < 0 ? -value : value);
    return;
  }
  writeReal(out, value);
}

function writeReal(out: ByteWriter, value: number): void {
  if (Number.isNaN(value)) throw notANumber();
  out.u8(TAG_REAL);
  out.f64(value);
}

function notANumber(): QuorliteError {
  return badRequest('NaN is not a valid SQL value; pass null');
}

function isReal(value: unknown): value is Real {
  return typeof (value as Partial<Real> | null)?.$real === 'number';
}

function writeBigint(out: ByteWriter, value: bigint): void {
  if (value < INT64_MIN || value > INT64_MAX) throw badRequest('an integer exceeds 64 bits');
  out.u8(TAG_INT64);
  out.int64(value);
}

function writeObject(out: ByteWriter, value: SqlInput | Ref): void {
  const converted = out.convert?.(value);
  if (converted !== undefined) {
    writeValue(out, converted);
  } else if (value === null) {
    out.u8(TAG_NULL);
  } else if (value instanceof Date) {
    if (Number.isNaN(value.getTime())) throw badRequest('an invalid Date was passed');
    out.u8(TAG_TEXT);
    out.text(value.toISOString());
  } else if (isReal(value)) {
    writeReal(out, value.$real);
  } else if (typeof value === 'object' && '$ref' in value) {
    writeRef(out, value);
  } else {
    writeBytes(out, value);
  }
}

function writeBytes(out: ByteWriter, value: unknown): void {
  const bytes = bytesOf(value);
  if (bytes === null) throw invalidValueError(value);
  out.u8(TAG_BLOB);
  out.blob(bytes);
}

function writeRef(out: ByteWriter, { $ref }: Ref): void {
  const { statement, column, row = 0 } = $ref;
  if (!isCount(statement) || !isCount(row)) throw badRequest('a $ref needs non-negative integers');
  if (typeof column !== 'string' && !isCount(column)) throw badRequest('a $ref needs a column');
  out.u8(TAG_REF);
  out.uint(statement);
  out.uint(row);
  out.text(typeof column === 'string' ? column : '');
  out.uint(typeof column === 'string' ? 0 : column + 1);
}

function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}

/** Reads one value. Blobs are copied, and safe integers become numbers. A reference is rejected. */
export function readValue(input: ByteReader): SqlValue {
  const tag = input.u8();
  switch (tag) {
    case TAG_NULL:
      return null;
    case TAG_POSITIVE:
      return input.uint();
    case TAG_NEGATIVE:
      return -input.uint();
    case TAG_INT64:
      return narrow(input.int64());
    case TAG_REAL:
      return input.f64();
    case TAG_TEXT:
      return input.wholeText();
    case TAG_BLOB:
      return input.blob().slice();
    default:
      throw malformed(`value tag ${tag}`);
  }
}

/**
 * Reads a value or a reference. A REAL without a fraction becomes a `Real`, to distinguish it from
 * an INTEGER.
 */
export function readInput(input: ByteReader): BoundValue | Ref {
  if (input.bytes[input.at] !== TAG_REF || input.remaining === 0) return readBound(input);
  input.u8();
  const statement = input.uint();
  const row = input.uint();
  const name = input.text();
  const position = input.uint();
  return { $ref: { statement, row, column: position === 0 ? name : position - 1 } };
}

function readBound(input: ByteReader): BoundValue {
  const isReal = input.bytes[input.at] === TAG_REAL;
  const value = readValue(input);
  const isWhole = Number.isSafeInteger(value) && !Object.is(value, -0);
  return isReal && isWhole ? { $real: value as number } : value;
}

/** Returns a number if that is exact. */
export function narrow(value: bigint): number | bigint {
  const number = Number(value);
  return Number.isSafeInteger(number) ? number : value;
}

// Tags of a statement's parameters.

export const PARAMS_NONE = 0;
/** A count, then values. */
export const PARAMS_POSITIONAL = 1;
/** A count, then names with values. */
export const PARAMS_NAMED = 2;

/** Errors are annotated with the parameter's position or name. */
export function writeParams(out: ByteWriter, params: Params<SqlInput | Ref> | undefined): void {
  if (params === undefined) {
    out.u8(PARAMS_NONE);
  } else if (Array.isArray(params)) {
    out.u8(PARAMS_POSITIONAL);
    out.uint(params.length);
    let at = 0;
    try {
      for (; at < params.length; at++) writeValue(out, params[at]);
    } catch (error) {
      throw errorAtParameter(error, at + 1);
    }
  } else {
    writeNamed(out, namedParams(params));
  }
}

function writeNamed(out: ByteWriter, params: { readonly [name: string]: SqlInput | Ref }): void {
  const names = Object.keys(params);
  out.u8(PARAMS_NAMED);
  out.uint(names.length);
  for (const name of names) {
    out.text(name);
    try {
      writeValue(out, params[name]!);
    } catch (error) {
      throw errorAtParameter(error, name);
    }
  }
}

function namedParams<V>(params: Params<V>): { readonly [name: string]: V } {
  if (typeof params === 'object' && params !== null) return params as { [name: string]: V };
  throw badRequest('params must be an array or an object; pass a single parameter as [value]');
}

export function readParams(input: ByteReader): Params<BoundValue | Ref> | undefined {
  const tag = input.u8();
  if (tag === PARAMS_NONE) return undefined;
  const count = input.uint();
  if (count > input.remaining) throw malformed('parameter count');
  if (tag === PARAMS_POSITIONAL) return repeated(count, () => readInput(input));
  if (tag !== PARAMS_NAMED) throw malformed(`params tag ${tag}`);
  const named: { [name: string]: BoundValue | Ref } = Object.create(null);
  for (let i = 0; i < count; i++) named[input.text()] = readInput(input);
  return named;
}

/** Converts a caller's value for binding. Throws `BAD_REQUEST` like `writeValue`. */
export function toSqlValue(value: SqlInput): BoundValue {
  if (typeof value === 'string' || value === null) return value;
  if (typeof value === 'number') {
    if (Number.isNaN(value)) throw notANumber();
    return value;
  }
  if (typeof value === 'boolean') return value ? 1 : 0;
  if (typeof value === 'bigint') {
    if (value < INT64_MIN || value > INT64_MAX) throw badRequest('an integer exceeds 64 bits');
    return value;
  }
  if (value instanceof Date) {
    if (Number.isNaN(value.getTime())) throw badRequest('an invalid Date was passed');
    return value.toISOString();
  }
  if (isReal(value)) {
    if (Number.isNaN(value.$real)) throw notANumber();
    return value;
  }
  const bytes = bytesOf(value);
  if (bytes === null) throw invalidValueError(value);
  return bytes;
}

/** Converts parameters for binding. Returns the same array if no value needs conversion. */
export function toSqlParams(params: Params | undefined): Params<BoundValue> | undefined {
  if (params === undefined) return undefined;
  return Array.isArray(params) && isAllPlain(params) ? params : mapParams(params, toBoundValue);
}

function toBoundValue(value: SqlInput): BoundValue {
  if (typeof value === 'string') refuseLoneSurrogates(value, 'text');
  return toSqlValue(value);
}

/** Calls `map` for each parameter, and annotates errors with its position or name. */
export function mapParams<V, R>(
  params: Params<V>,
  map: (value: V) => R,
): R[] | { [name: string]: R } {
  if (Array.isArray(params)) {
    return Array.from(params as readonly V[], (value, i) => mapOne(value, i + 1, map));
  }
  const named: { [name: string]: R } = Object.create(null);
  for (const [name, value] of Object.entries(namedParams(params))) {
    named[name] = mapOne(value, name, map);
  }
  return named;
}

/** Whether the parameters contain a Date. They have not been validated yet. */
export function holdsDate(params: unknown): boolean {
  if (typeof params !== 'object' || params === null) return false;
  const values: readonly unknown[] = Array.isArray(params) ? params : Object.values(params);
  for (let i = 0; i < values.length; i++) {
    const value = values[i];
    if (typeof value === 'object' && value instanceof Date) return true;
  }
  return false;
}

function mapOne<V, R>(value: V, parameter: number | string, map: (value: V) => R): R {
  try {
    return map(value);
  } catch (error) {
    throw errorAtParameter(error, parameter);
  }
}

function isAllPlain(values: readonly SqlInput[]): values is SqlValue[] {
  for (let i = 0; i < values.length; i++) {
    const value = values[i];
    const isPlain = typeof value === 'string' ? value.isWellFormed() : Number.isFinite(value);
    if (!isPlain && value !== null) return false;
  }
  return true;
}
