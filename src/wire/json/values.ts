/**
 * The lossless JSON encoding of SQL values. A value that JSON cannot represent is an object with
 * one tag:
 *
 * - An integer beyond ±(2^53 − 1) is `{"$int": "9223372036854775807"}`. In parameters it may also
 *   be a plain number.
 * - A blob is `{"$blob": "base64"}`.
 * - ±Infinity is `{"$real": "Infinity"}`.
 * - A whole parameter that must be REAL is `5.0`, `5e0` or `{"$real": "5"}`.
 * - A value from an earlier statement of a transaction is `{"$ref": {"statement": 0, "column":
 *   "id", "row": 0}}`.
 *
 * Numbers without a point or an exponent bind as INTEGER, except −0. Other numbers bind as REAL,
 * and booleans as 1 and 0.
 */

import { fromBase64, toBase64 } from '@exodus/bytes/base64.js';
import {
  INT64_MAX,
  INT64_MIN,
  narrow,
  type Params,
  type Real,
  type Ref,
  type SqlInput,
  type SqlValue,
} from '../value.ts';
import { WholeReal } from './exact-numbers.ts';
import {
  integer,
  isObject,
  kindOf,
  named,
  object,
  type Path,
  refuse,
  type Shape,
  text,
  unknownField,
} from './shape.ts';

/** SQLite's compile-time limit on the parameters of one statement. */
export const MAX_PARAMS = 32_766;

/** Lists up to this length yield after each parameter. */
const FEW_PARAMS = 100;

const TAGS = ['$int', '$blob', '$real'] as const;
/** From this magnitude, a double no longer identifies one integer. */
const UNSAFE = 2 ** 53;
const BEYOND_REAL = 'exceeds the range of a REAL; write {"$real": "Infinity"} for infinity';
/** A JSON number, or an infinity. */
const REAL = /^-?(?:(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?|Infinity)$/;

/** Converts a parsed JSON value. `refs` allows `$ref`. Throws `BAD_REQUEST`. */
export function readJsonValue(value: unknown, path: Path, refs: boolean): SqlInput | Ref {
  if (typeof value === 'number') {
    if (Number.isFinite(value)) return value;
    throw refuse(path, BEYOND_REAL);
  }
  if (typeof value === 'string' || typeof value === 'boolean' || value === null) return value;
  if (typeof value === 'bigint' || value instanceof WholeReal) return value;
  if (!isObject(value)) {
    throw refuse(
      path,
      `must be a number, a string, true, false, null or a tagged object, not ${kindOf(value)}`,
    );
  }
  return readTagged(value, path, refs);
}

function readTagged(value: { [tag: string]: unknown }, path: Path, refs: boolean): SqlInput | Ref {
  const names = Object.keys(value);
  const tag = names[0];
  const known: readonly string[] = refs ? [...TAGS, '$ref'] : TAGS;
  if (names.length !== 1 || tag === undefined) {
    throw refuse(path, `must have exactly one of ${known.join(', ')}`);
  }
  const content = value[tag];
  switch (tag) {
    case '$int':
      return readInt(content, path);
    case '$blob':
      try {
        return fromBase64(content as string);
      } catch {
        throw refuse(path, 'must have a Base64 string in $blob');
      }
    case '$real':
      return readReal(content, path);
    case '$ref':
      if (!refs) throw refuse(path, 'uses $ref, which only POST /v1/txn supports');
      return { $ref: refShape.read(content, [...path, '$ref']) };
    default:
      throw unknownField(path, tag, known);
  }
}

function readInt(content: unknown, path: Path): number | bigint {
  // The length bounds the work of BigInt.
  if (typeof content !== 'string' || !/^-?\d{1,19}$/.test(content)) {
    throw refuse(path, 'must have a 64-bit integer as a decimal string in $int');
  }
  const value = BigInt(content);
  if (value < INT64_MIN || value > INT64_MAX) throw refuse(path, 'exceeds 64 bits in $int');
  return narrow(value);
}

function readReal(content: unknown, path: Path): number | Real {
  const real = content instanceof WholeReal ? content.$real : numberIn(content);
  if (Number.isNaN(real)) {
    throw refuse(path, 'must have a number or "Infinity" as a string in $real (SQL has no NaN)');
  }
  if (!Number.isFinite(real) && !String(content).endsWith('Infinity'))
    throw refuse(path, BEYOND_REAL);
  return Number.isSafeInteger(real) && !Object.is(real, -0) ? { $real: real } : real;
}

function numberIn(content: unknown): number {
  if (typeof content === 'number') return content;
  return typeof content === 'string' && REAL.test(content) ? Number(content) : Number.NaN;
}

const columnShape: Shape<string | number> = {
  schema: { type: ['string', 'integer'], minimum: 0, description: 'Column name or position' },
  read(value, path) {
    if (typeof value === 'string' || (Number.isSafeInteger(value) && (value as number) >= 0)) {
      return value as string | number;
    }
    throw refuse(path, "must be a column's name or position");
  },
};

const refShape: Shape<Ref['$ref']> = object<Ref['$ref']>(
  {
    statement: integer('Zero-based position of the earlier statement'),
    column: columnShape,
    row: integer('Zero-based row in the result of that statement. Default: 0'),
  },
  ['statement', 'column'],
);

const SCALARS = ['number', 'string', 'boolean', 'null'] as const;

function tagSchema(tag: string, content: object): object {
  return {
    type: 'object',
    properties: { [tag]: content },
    required: [tag],
    additionalProperties: false,
  };
}

export const valueShape: Shape<SqlInput> = named('Value', {
  schema: {
    description: 'A SQL value. Values that JSON cannot represent use $int, $real or $blob',
    anyOf: [
      { type: SCALARS },
      tagSchema('$int', { type: 'string', pattern: '^-?[0-9]{1,19}$' }),
      tagSchema('$blob', { type: 'string', contentEncoding: 'base64' }),
      tagSchema('$real', { type: 'string', pattern: REAL.source }),
    ],
  },
  read: (value, path) => readJsonValue(value, path, false) as SqlInput,
});

export function int64Shape(help: string): Shape<number | bigint> {
  const int = tagSchema('$int', { type: 'string', pattern: '^-?[0-9]{1,19}$' });
  return {
    schema: { description: help, anyOf: [{ type: 'integer' }, int] },
    read(value, path) {
      const read = readJsonValue(value, path, false);
      if (typeof read === 'bigint' || Number.isSafeInteger(read)) return read as number | bigint;
      throw refuse(path, 'must be an integer');
    },
  };
}

/** A value or a `$ref`. */
export const inputShape: Shape<SqlInput | Ref> = named('ValueOrRef', {
  schema: { anyOf: [valueShape, tagSchema('$ref', { ...refShape.schema })] },
  read: (value, path) => readJsonValue(value, path, true),
});

function paramsOf<V>(name: string, element: Shape<V>): Shape<Params<V>> {
  return named(name, {
    schema: {
      description:
        'An array of positional parameters, or an object of named parameters (the prefix `:`, `@` or `$` is optional)',
      oneOf: [
        { type: 'array', items: element, maxItems: MAX_PARAMS },
        { type: 'object', additionalProperties: element, maxProperties: MAX_PARAMS },
      ],
    },
    read: (value, path) => readParams(value, path, element),
    *steps(value, path) {
      // Yield per value, because decoding megabytes of Base64 is slow.
      if (!Array.isArray(value) || value.length > FEW_PARAMS)
        return readParams(value, path, element);
      const depth = path.length;
      for (let i = 0; i < value.length; i++) {
        path[depth] = i;
        value[i] = element.read(value[i], path);
        yield;
      }
      if (value.length > 0) path.pop();
      return value as Params<V>;
    },
  });
}

function readParams<V>(value: unknown, path: Path, element: Shape<V>): Params<V> {
  const depth = path.length;
  if (Array.isArray(value)) {
    if (value.length > MAX_PARAMS) throw refuse(path, `must have at most ${MAX_PARAMS} elements`);
    for (let i = 0; i < value.length; i++) {
      path[depth] = i;
      value[i] = element.read(value[i], path);
    }
    if (value.length > 0) path.pop();
  } else if (isObject(value)) {
    const names = Object.keys(value);
    if (names.length > MAX_PARAMS) throw refuse(path, `must have at most ${MAX_PARAMS} fields`);
    for (const name of names) {
      path[depth] = name;
      // `__proto__` is an own field of parsed JSON; assigning would set the prototype instead.
      if (name === '__proto__') throw refuse(path, 'is not a valid parameter name');
      value[name] = element.read(value[name], path);
    }
    if (names.length > 0) path.pop();
  } else {
    throw refuse(path, `must be an array or an object, not ${kindOf(value)}`);
  }
  return value as Params<V>;
}

export const paramsShape: Shape<Params<SqlInput>> = paramsOf('Params', valueShape);

/** Parameters in a transaction, which may contain `$ref`. */
export const txnParamsShape: Shape<Params<SqlInput | Ref>> = paramsOf('TxnParams', inputShape);

export const sqlShape: Shape<string> = text('SQL text', 1);

export function jsonOf(value: SqlValue): string {
  switch (typeof value) {
    case 'number':
      if (Object.is(value, -0)) return '-0';
      if (Math.abs(value) < UNSAFE) return String(value);
      // The exponent marks the value as REAL.
      return Number.isFinite(value) ? value.toExponential() : `{"$real":"${value}"}`;
    case 'string':
      return JSON.stringify(value);
    case 'bigint': {
      const number = Number(value);
      return Number.isSafeInteger(number) ? String(number) : `{"$int":"${value}"}`;
    }
    default:
      return value === null ? 'null' : `{"$blob":"${toBase64(value)}"}`;
  }
}

/** Whether `JSON.stringify` writes the row without loss. */
export function isPlain(row: readonly SqlValue[]): boolean {
  for (let i = 0; i < row.length; i++) {
    const value = row[i];
    if (typeof value === 'string' || value === null) continue;
    if (typeof value !== 'number' || Object.is(value, -0)) return false;
    if (!(Math.abs(value) < UNSAFE)) return false;
  }
  return true;
}
