import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { anyText } from '../../../test/support/any-text.ts';
import { parseJson } from '../../api/json/parse.ts';
import { readExactly, WholeReal } from './exact-numbers.ts';

/** Parses as request bodies are, including the fast path. */
function parse(text: string): unknown {
  return parseJson(new TextEncoder().encode(text), 32);
}

/** Converts to the value that `JSON.parse` would return. */
function rounded(value: unknown): unknown {
  if (typeof value === 'bigint') return Number(value);
  if (value instanceof WholeReal) return value.$real;
  if (Array.isArray(value)) return value.map(rounded);
  if (typeof value !== 'object' || value === null) return value;
  const entries = Object.entries(value).map(([name, field]) => [name, rounded(field)]);
  return Object.fromEntries(entries);
}

const digits = (most: number): fc.Arbitrary<string> =>
  fc.stringMatching(new RegExp(`^(0|[1-9][0-9]{0,${most - 1}})$`));

/** Numbers in every notation. Plain integers fit 64 bits. */
const numberText: fc.Arbitrary<string> = fc.oneof(
  digits(18),
  fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }).map(String),
  fc.double({ noNaN: true, noDefaultInfinity: true }).map((value) => JSON.stringify(value)),
  fc
    .tuple(
      fc.constantFrom('', '-'),
      digits(25),
      fc.constantFrom('.0', '.000', '.5', '.1230', 'e0', 'E+2', 'e-3', '.0e1', '.25E2'),
    )
    .map((parts) => parts.join('')),
);

const blank = fc.constantFrom('', '', '', ' ', '\n\t', ' \r\n ');
const name = fc.oneof(anyText, fc.constantFrom('__proto__', 'a', 'a', '2', '1', 'constructor'));
const escaped = anyText.map((text) =>
  text.replace(/./gs, (unit) =>
    /[a-f"\\]/.test(unit) ? `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}` : unit,
  ),
);
const stringText = fc.oneof(
  anyText.map((text) => JSON.stringify(text)),
  escaped.map((text) => JSON.stringify(text).replaceAll('\\\\u', '\\u')),
  fc.constantFrom('"\\\\"', '"\\\\\\""', '", 5.0 ["', '"\\/"'),
);

/** JSON with whitespace, escapes and duplicate names, which `JSON.stringify` never writes. */
const { json } = fc.letrec<{ json: string }>((tie) => ({
  json: fc.oneof(
    { maxDepth: 4, withCrossShrink: true },
    numberText,
    stringText,
    fc.constantFrom('true', 'false', 'null'),
    fc
      .tuple(blank, fc.array(fc.tuple(blank, tie('json'), blank).map((parts) => parts.join(''))))
      .map(([space, items]) => `[${items.join(',') || space}]`),
    fc
      .tuple(
        blank,
        fc.array(
          fc
            .tuple(blank, name, blank, blank, tie('json'), blank)
            .map(([a, key, b, c, value, d]) => `${a}${JSON.stringify(key)}${b}:${c}${value}${d}`),
        ),
      )
      .map(([space, fields]) => `{${fields.join(',') || space}}`),
  ),
}));

describe('exact JSON', () => {
  test('everything but numbers parses as with JSON.parse', async () => {
    await fc.assert(
      fc.property(json, (text) => {
        const exact = readExactly(text);
        // Compared as strings, so that field order counts.
        expect(JSON.stringify(rounded(exact))).toBe(JSON.stringify(JSON.parse(text)));
        expect(parse(text)).toEqual(exact);
      }),
      { numRuns: 500 },
    );
  });

  test.each<[string, unknown]>([
    ['1234567890123456789', 1234567890123456789n],
    ['-9223372036854775808', -(2n ** 63n)],
    ['9007199254740993', 9007199254740993n],
    ['9007199254740991', 9007199254740991],
    ['5', 5],
    ['-0', -0],
    ['5.0', new WholeReal(5)],
    ['-5.000', new WholeReal(-5)],
    ['5e0', new WholeReal(5)],
    ['50E-1', new WholeReal(5)],
    ['-0.0', -0],
    ['0.1', 0.1],
    ['1e300', 1e300],
    ['100000000000000000000', 1e20],
    ['18446744073709552000', 2 ** 64],
  ])('%s', (text, value) => {
    expect(parse(`[${text}]`)).toStrictEqual([value]);
    expect(parse(`{"a": ${text} }`)).toStrictEqual({ a: value });
    expect(parse(`{"a":"","b":\n${text}}`)).toStrictEqual({ a: '', b: value });
  });

  test('numbers are exact under duplicate, escaped and special names', () => {
    const text = String.raw`{"a":1,"a":{"\\":2.0,"\"" :3.0,"":":"},"__proto__":{"7":4.0,"isLosslessNumber":true,"b":"c"}}`;
    const body = parse(text) as object;
    expect(Object.getPrototypeOf(body)).toBe(Object.prototype);
    expect(Object.entries(body)).toStrictEqual([
      ['a', { '\\': new WholeReal(2), '"': new WholeReal(3), '': ':' }],
      ['__proto__', { 7: new WholeReal(4), isLosslessNumber: true, b: 'c' }],
    ]);
  });

  test('a number is exact at the greatest depth that a node can allow', () => {
    const text = `${'['.repeat(1000)}5.0${']'.repeat(1000)}`;
    const body = parseJson(new TextEncoder().encode(text), 1000) as unknown[];
    expect(body.flat(1000)).toStrictEqual([new WholeReal(5)]);
  });

  test.each(['9223372036854775808', '-123456789012345678901234567890', '1'.repeat(1_000_000)])(
    'an integer that would be rounded is refused (%#)',
    (text) => {
      expect(() => parse(`[${text}]`)).toThrow(/^the integer -?\d+…? exceeds 64 bits$/);
    },
  );

  test('long repetitive input is parsed correctly', () => {
    for (const part of ['\\"', '\\\\', '1,', '"",', ' ', '[],']) {
      const filling = part.repeat(50_000);
      const text = part.startsWith('\\') ? `[1.0,"${filling}"]` : `[1.0,${filling}1]`;
      const [real, ...rest] = parse(text) as unknown[];
      expect(real).toEqual(new WholeReal(1));
      expect(JSON.stringify(rest) === JSON.stringify(JSON.parse(text).slice(1))).toBe(true);
    }
  });
});
