import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { exactJson, readContent, type ValueEncoding, writeContent } from './content.ts';

function roundTrip(value: unknown, encoding?: ValueEncoding): unknown {
  return readContent(writeContent(value, 'a value', encoding), encoding);
}

function refusal(words: string = ''): Error {
  return expect.objectContaining({ code: 'BAD_REQUEST', message: expect.stringContaining(words) });
}

class Point {
  x = 1;
}

const LOST_IN_JSON: readonly unknown[] = [
  new Map([[{ a: 1 }, new Set([2n])]]),
  new Set([1]),
  Number.NaN,
  -Infinity,
  2n ** 63n - 1n,
  Uint8Array.of(1, 2, 3).subarray(1),
  Uint8Array.of(1, 2).buffer,
  Float32Array.of(0.5, 1.5, 2.5).subarray(1),
  new Date(Number.NaN),
];

describe('the json encoding', () => {
  test.each([...LOST_IN_JSON, Buffer.from('ab')].map((value) => [value]))(
    'refuses %o at any depth, and names the option',
    (value) => {
      const error = refusal("encoding: 'structured'");
      for (const outer of [{ a: [value] }, { toJSON: () => ({ value }) }])
        expect(() => roundTrip(outer)).toThrow(error);
      if (!(value instanceof Uint8Array)) expect(() => roundTrip(value)).toThrow(error);
    },
  );

  test('converts what has a JSON form of its own', () => {
    const value = { at: new Date(0), url: new URL('http://a/'), p: new Point(), no: undefined };
    expect(roundTrip([value, undefined, null])).toStrictEqual([
      { at: '1970-01-01T00:00:00.000Z', url: 'http://a/', p: { x: 1 } },
      null,
      null,
    ]);
  });

  test('stores and reads plain data exactly as JSON does', async () => {
    const large = fc.double({ min: 1e15, max: 1e22, noNaN: true });
    await fc.assert(
      fc.property(fc.tuple(fc.jsonValue(), large), (value) => {
        const json = JSON.stringify(value);
        expect(writeContent(value, 'a value')).toBe(json);
        expect(readContent(json)).toEqual(JSON.parse(json));
      }),
    );
  });

  test('keeps the digits of integers that other writers stored', () => {
    const json = '{"id":9007199254740993,"all":[-9223372036854775807,1.5,"9007199254740993"]}';
    const value = readContent(json);
    expect(value).toEqual({
      id: 9007199254740993n,
      all: [-9223372036854775807n, 1.5, '9007199254740993'],
    });
    expect(exactJson(value)).toBe(json);
    expect(readContent('18446744073709551615')).toBe(2n ** 64n - 1n);
  });
});

describe('the structured encoding', () => {
  test.each([...LOST_IN_JSON, new Date(5), -0, 0n, undefined].map((value) => [value]))(
    'returns %o as it was sent',
    (value) => {
      expect(roundTrip({ a: [value], value }, 'structured')).toStrictEqual({ a: [value], value });
    },
  );

  test('returns any supported value, also one that looks like a tag', async () => {
    const key = fc.constantFrom('$date', '$object', '$map', '$undefined', '$int', '__proto__', 'a');
    const anything = fc.anything({
      key,
      maxKeys: 2,
      withBigInt: true,
      withDate: true,
      withMap: true,
      withSet: true,
      withTypedArray: true,
    });
    await fc.assert(
      fc.property(anything, (value) => {
        expect(roundTrip([value], 'structured')).toEqual([value]);
      }),
      { numRuns: 1000 },
    );
  });

  test('stores JSON in which plain fields keep their place', () => {
    const value = { name: 'ada', seen: new Date(0), id: 1n, photo: Uint8Array.of(1) };
    expect(JSON.parse(writeContent(value, 'a value', 'structured') as string)).toEqual({
      name: 'ada',
      seen: { $date: '1970-01-01T00:00:00.000Z' },
      id: { $int: '1' },
      photo: { $blob: 'AQ==' },
    });
  });

  test.each([
    '{"$date":"soon"}',
    '{"$int":"1.5"}',
    '{"$map":[1]}',
    '{"$blob":"!"}',
    '{"$Float64Array":"AQ=="}',
    '{"$object":null}',
    '{"$ref":"abcd"}',
  ])('reads the malformed tag %s as a plain object', (json) => {
    expect(readContent(json, 'structured')).toEqual(JSON.parse(json));
  });

  test('refuses a class instance', () => {
    expect(() => roundTrip([new Point()], 'structured')).toThrow(refusal('Point'));
  });
});

test('JSON omits methods, as release 0.2 does', () => {
  expect(roundTrip({ id: 1, save() {} })).toEqual({ id: 1 });
  expect(() => roundTrip(() => 1)).toThrow(refusal());
  expect(() => roundTrip({ save() {} }, 'structured')).toThrow(refusal());
});

test.each(['json', 'structured'] as const)('%s refuses what no encoding stores', (encoding) => {
  const circular: unknown[] = [];
  circular.push({ circular });
  for (const value of [[() => 1], Symbol('s'), /a/, new Error('e'), Promise.resolve(), circular])
    expect(() => roundTrip({ value }, encoding)).toThrow(refusal());
  expect(() => roundTrip(undefined, encoding)).toThrow(refusal());
});
