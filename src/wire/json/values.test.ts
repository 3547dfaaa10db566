import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { anyText } from '../../../test/support/any-text.ts';
import { parseJson } from '../../api/json/parse.ts';
import type { SqlValue } from '../value.ts';
import { readExactly } from './exact-numbers.ts';
import { jsonOf, paramsShape, readJsonValue, txnParamsShape } from './values.ts';

const sqlValue: fc.Arbitrary<SqlValue> = fc.oneof(
  fc.constant(null),
  fc.double({ noNaN: true }),
  fc.maxSafeInteger(),
  fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }),
  anyText,
  fc.uint8Array(),
);

/** Converts a bigint to a number if that is exact. */
function narrow(value: SqlValue): SqlValue {
  if (typeof value !== 'bigint') return value;
  return Number.isSafeInteger(Number(value)) ? Number(value) : value;
}

describe('values', () => {
  test('values round-trip without loss', async () => {
    await fc.assert(
      fc.property(sqlValue, (value) => {
        const read = readJsonValue(JSON.parse(jsonOf(value)), [], false);
        expect(read).toStrictEqual(narrow(value));
      }),
    );
  });

  test.each([
    [{ $real: '-0' }, -0],
    [{ $real: '-Infinity' }, -Infinity],
    [{ $real: '5' }, { $real: 5 }],
    [{ $real: 5 }, { $real: 5 }],
    [{ $real: '-5.0e1' }, { $real: -50 }],
    [{ $real: '0.1' }, 0.1],
    [{ $int: '-9223372036854775808' }, -(2n ** 63n)],
    [{ $int: '12' }, 12],
    [{ $blob: '' }, new Uint8Array(0)],
    [{ $blob: 'AQI' }, Uint8Array.of(1, 2)],
    [true, true],
  ])('%j is read', (given, value) => {
    expect(readJsonValue(given, [], false)).toStrictEqual(value);
  });

  test.each([
    [{ $int: '9223372036854775808' }, 'exceeds 64 bits'],
    [{ $int: '1e3' }, 'decimal string'],
    [{ $int: 5 }, 'decimal string'],
    [{ $real: 'NaN' }, 'SQL has no NaN'],
    [{ $real: '0x1' }, 'must have a number'],
    [{ $real: '' }, 'must have a number'],
    [{ $real: '1e999' }, 'exceeds the range'],
    [{ $real: true }, 'must have a number'],
    [{ $blob: 'A' }, 'Base64'],
    [{ $blob: 'AQJ=' }, 'Base64'],
    [{ $blob: 'AQI=\n' }, 'Base64'],
    [{ $blob: 'A_I=' }, 'Base64'],
    [{ $blob: [1] }, 'Base64'],
    [{ $bolb: '' }, 'did you mean $blob?'],
    [{}, 'exactly one of'],
    [{ $int: '1', $blob: '' }, 'exactly one of'],
    [{ $ref: { statement: 0, column: 0 } }, 'only POST /v1/txn'],
    [[], 'not an array'],
    [JSON.parse('1e999'), 'exceeds the range'],
  ])('%j is refused', (given, message) => {
    expect(() => readJsonValue(given, ['params', 0], false)).toThrow(message);
  });

  test.each([
    [[{ $ref: { statement: -1, column: 'a' } }], 'params[0].$ref.statement'],
    [[{ $ref: { statement: 0 } }], 'params[0].$ref.column is missing'],
    [[{ $ref: { statement: 0, column: 1.5 } }], 'params[0].$ref.column'],
    [[{ $ref: { statement: 0, column: 0, line: 1 } }], 'unknown field "line" in params[0].$ref'],
    [[{ $ref: null }], 'params[0].$ref must be an object'],
    [5, 'params must be an array or an object'],
    [JSON.parse('{"__proto__": 1}'), 'is not a valid parameter name'],
    [{ a: [1] }, 'params.a must be a number'],
  ])('params %j are refused', (given, message) => {
    expect(() => txnParamsShape.read(given, ['params'])).toThrow(message);
  });

  test('too many params are refused', () => {
    expect(() => paramsShape.read(new Array(32_767).fill(0), ['params'])).toThrow('at most 32766');
  });
});

describe('Base64 in $blob', () => {
  test('encoding matches Buffer, and decoding accepts it with or without padding', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 100 }), (bytes) => {
        const text = Buffer.from(bytes).toString('base64');
        expect(jsonOf(bytes)).toBe(`{"$blob":"${text}"}`);
        for (const $blob of [text, text.replace(/=+$/, '')])
          expect(readJsonValue({ $blob }, [], false)).toStrictEqual(bytes);
      }),
    );
  });

  test.each(['A', 'AQ=', 'AR==', 'AQ==AQ==', 'AQ I=', 'AQI=\n', '-_-_', '====', 'AQ\u0149=', 1234])(
    '%j is refused',
    ($blob) => {
      expect(() => readJsonValue({ $blob }, [], false)).toThrow('must have a Base64 string');
    },
  );
});

describe('parsing', () => {
  function parse(text: string, depth: number): unknown {
    return parseJson(new TextEncoder().encode(text), depth);
  }

  test('depth is limited, and brackets in strings do not count', () => {
    expect(parse('[[["[[[[[[[["]]]', 3)).toEqual([[['[[[[[[[[']]]);
    expect(parse('["\\"[[[[","\\\\",[1]]', 2)).toEqual(['"[[[[', '\\', [1]]);
    expect(() => parse('[[[[1]]]]', 3)).toThrow('deeper than 3');
    expect(() => parse('{"a":{"a":{"a":[1]}}}', 3)).toThrow('deeper than 3');
    expect(() => parse('['.repeat(5_000_000), 32)).toThrow('deeper than 32');
  });

  test('depth agrees with the parsed value', async () => {
    await fc.assert(
      fc.property(fc.jsonValue({ maxDepth: 6 }), (value) => {
        const text = JSON.stringify(value);
        const depth = depthOf(value);
        expect(parse(text, Math.max(depth, 1))).toStrictEqual(readExactly(text));
        if (depth > 1) expect(() => parse(text, depth - 1)).toThrow('deeper');
      }),
    );
  });

  test.each(['{', '{"a":1,}', "{'a':1}", 'NaN', ''])('%j is not JSON', (text) => {
    expect(() => parse(text, 8)).toThrow('not JSON');
  });

  test('invalid UTF-8 is refused', () => {
    expect(() => parseJson(Uint8Array.of(34, 0xc3, 34), 8)).toThrow('not UTF-8');
  });
});

function depthOf(value: unknown): number {
  if (typeof value !== 'object' || value === null) return 0;
  return 1 + Math.max(0, ...Object.values(value).map(depthOf));
}
