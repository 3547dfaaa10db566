/** Parsing in pieces gives the same values and errors as parsing in one step. */

import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { ciOrCampaign } from '../../../test/support/campaign.ts';
import { parseLongJson } from './long-bodies.ts';
import { parseJson } from './parse.ts';

const clock = { monotonicMs: () => 0 };
const bytesOf = (text: string): Uint8Array => new TextEncoder().encode(text);
/** Longer than a piece. */
const LONG = 'x'.repeat(70_000);

async function outcome(parse: () => unknown): Promise<unknown> {
  try {
    return { value: await parse() };
  } catch (error) {
    return { error: (error as Error).message };
  }
}

async function expectSame(text: string, maxNesting: number = 32): Promise<void> {
  const bytes = bytesOf(text);
  const whole = await outcome(() => parseJson(bytes, maxNesting));
  const pieces = await outcome(() => parseLongJson(bytes, maxNesting, clock));
  if (typeof whole === 'object' && 'error' in whole!) expect(pieces).toHaveProperty('error');
  else expect(pieces).toEqual(whole);
  // Also compared as strings, so that field order counts.
  const text_ = (value: unknown) =>
    JSON.stringify(value, (_, one) => (typeof one === 'bigint' ? `${one}n` : one));
  if (!('error' in (whole as object))) expect(text_(pieces)).toBe(text_(whole));
}

/** Values with whitespace and long strings, so that pieces end anywhere. */
const { json } = fc.letrec<{ json: string }>((tie) => ({
  json: fc.oneof(
    { maxDepth: 4 },
    fc.constantFrom('1', '-0', '5.0', '12345678901234567', 'null', '"a,]}\\"["', '"ü€😀"'),
    fc.constant(`"${LONG}"`),
    fc.array(tie('json'), { maxLength: 5 }).map((items) => `[${items.join(' ,\n')}]`),
    fc
      .array(fc.tuple(fc.constantFrom('a', 'b', '__proto__', '7', ''), tie('json')), {
        maxLength: 5,
      })
      .map((fields) => `{ ${fields.map(([name, value]) => `"${name}" : ${value}`).join(',')} }`),
  ),
}));

describe('a body parsed in pieces', () => {
  it('has the same values', async () => {
    await fc.assert(
      fc.property(json, fc.constantFrom('', ' \r\n', '\ufeff'), (text, before) =>
        expectSame(before + text),
      ),
      { numRuns: ciOrCampaign(30, 100) },
    );
  });

  it('is refused whenever parseJson refuses it', async () => {
    const change = fc.tuple(
      fc.nat(),
      fc.nat(2),
      fc.constantFrom(',', ']', '}', '[', '{', ':', '"', '1', ''),
    );
    await fc.assert(
      fc.property(json, change, async (text, [at, removed, added]) => {
        const short = text.replaceAll(LONG, '~');
        const from = at % (short.length + 1);
        const changed = short.slice(0, from) + added + short.slice(from + removed);
        await expectSame(changed.replaceAll('~', LONG));
      }),
      { numRuns: ciOrCampaign(60, 200) },
    );
  });

  it.each(['.0', 'e1', 'E+1', '.5,7'])('is refused with %s after a cut value', async (rest) => {
    for (const value of [`"${LONG}"`, `["${LONG}"]`, `{"a":"${LONG}"}`]) {
      await expectSame(`${value}${rest}`);
      await expectSame(`[${value}${rest}]`);
      await expectSame(`[${value}${rest},"${LONG}"]`);
      await expectSame(`{"a":${value}${rest},"b":1}`);
    }
  });

  it('reports the position of an error', async () => {
    const rows = Array.from({ length: 30_000 }, (_, i) => `[${i}]`).join();
    const place = `{"ü":1,"rows":[${rows}`.length;
    for (const wrong of [`{"ü":1,"rows":[${rows}`, `{"ü":1,"rows":[${rows}"`]) {
      const error = await outcome(() => parseLongJson(bytesOf(wrong), 32, clock));
      const whole = (await outcome(() => parseJson(bytesOf(wrong), 32))) as { error: string };
      // Newer versions of V8 add a line and column. Those of a piece would be wrong, so they must be absent.
      expect(error).toEqual({ error: whole.error.replace(/ \(line \d+ column \d+\)/, '') });
      expect(JSON.stringify(error)).toContain(`position ${place}`);
    }
    const deep = `[${rows},${'['.repeat(8)}`;
    await expect(parseLongJson(bytesOf(deep), 8, clock)).rejects.toThrow('nests deeper than 8');
    const beyond = `[${rows},12345678901234567890]`;
    await expect(parseLongJson(bytesOf(beyond), 8, clock)).rejects.toThrow(/12345678901234567890/);
    const noText = bytesOf(`[${rows},"~"]`).map((byte) => (byte === 126 ? 0xff : byte));
    await expect(parseLongJson(noText, 8, clock)).rejects.toThrow('not UTF-8');
  });

  it('preserves long strings wherever they are cut', async () => {
    const parts = ['x', 'ü', '€', '😀', '\\n', '\\\\', '\\"', '\\u00e9', '\\ud83d\\ude00', '\\\\u'];
    const units = [parts.join(''), '\\\\', '\\u00e9'];
    for (let shift = 0; shift < 12; shift++) {
      const text = 'a'.repeat(shift) + units[shift % 3]!.repeat(600_000 / units[shift % 3]!.length);
      await expectSame(`{"a":"${text}","b":[1,"${LONG}"]}`);
    }
    await expectSame(`"${LONG}"`);
    await expectSame(`["${LONG}" "${LONG}"]`);
    await expectSame(`["${LONG}\n${LONG}"]`);
    await expectSame(`{"a":"${LONG}`);
  });

  it('is refused for an oversized name, number or run of whitespace', async () => {
    const parse = (text: string) => parseLongJson(bytesOf(text), 8, clock);
    await expect(parse(`{"${LONG}":1}`)).rejects.toThrow(
      'a field name in the body has more than 65536 bytes',
    );
    await expect(parse(`[1,${' '.repeat(2e6)}1]`)).rejects.toThrow('after byte 2');
    await expect(parse(`[1,${'1'.repeat(2e6)}]`)).rejects.toThrow('after byte 2');
  });

  it('yields to the event loop', async () => {
    const items = Array.from({ length: 100_000 }, (_, i) => [i, 'text']);
    let now = 0;
    let turns = 0;
    const timer = setInterval(() => turns++, 0);
    const clockThatRuns = { monotonicMs: () => (now += 10) };
    const parsed = await parseLongJson(bytesOf(JSON.stringify({ items })), 8, clockThatRuns);
    clearInterval(timer);
    expect(parsed).toEqual({ items });
    expect(turns).toBeGreaterThan(5);
  });
});
