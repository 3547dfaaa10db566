/** The values and parameter styles of libsql. */
import { isFloat32Array, isUint8Array } from 'node:util/types';
import type { BoundValue } from '../../../wire/value.ts';
import { bytesOfView, isInt64, realOf } from '../common/values.ts';
import type { Statement } from '../contract.ts';
import { expectType } from './errors.ts';

/** A single object has the values by name. Other arguments are positional. Missing names are NULL, and extra values are ignored. */
export function parameterValues(statement: Statement, args: readonly unknown[]): BoundValue[] {
  const given = args.length === 1 && typeof args[0] === 'object' ? args[0] : args.flat();
  const { parameterCount: length } = statement;
  if (Array.isArray(given)) return Array.from(given, toParameter).slice(0, length);
  const named = expectType(given, 'object');
  return Array.from({ length }, (_, at) => {
    const name = statement.parameterName(at + 1);
    if (name !== null) return toParameter(Reflect.get(named, name.slice(1)));
    throw new TypeError(`Parameter ${at + 1} has no name. Pass the values in an array`);
  });
}

/** Every number is a REAL. */
function toParameter(value: unknown): BoundValue {
  if (typeof value === 'number') return realOf(value);
  if (typeof value === 'string') return value;
  if (value === null || value === undefined) return null;
  if (isUint8Array(value) || isFloat32Array(value)) return bytesOfView(value);
  if (typeof value !== 'bigint')
    throw new Error('SQLite3 can only bind numbers, strings, bigints, buffers, and null');
  if (isInt64(value)) return value;
  throw new RangeError(`Loss of precision reading BigInt (${BigInt.asIntN(64, value)})`);
}
