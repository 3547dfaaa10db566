/** `toDate` and `decode` against SQLite's own date functions. */

import * as fc from 'fast-check';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ciOrCampaign } from '../../test/support/campaign.ts';
import { startNode } from '../runtime/node/start-node.ts';
import type { RunningNode } from '../runtime/servers/running-node.ts';
import { toDate } from './to-date.ts';

let node: RunningNode;
beforeAll(async () => {
  node = await startNode({ storage: 'memory', log: 'silent' });
});
afterAll(() => node.shutdown());

function digits(count: number, min: number, max: number): fc.Arbitrary<string> {
  return fc.integer({ min, max }).map((n) => String(n).padStart(count, '0'));
}

function joined(...parts: (fc.Arbitrary<string> | string)[]): fc.Arbitrary<string> {
  const all = parts.map((part) => (typeof part === 'string' ? fc.constant(part) : part));
  return fc.tuple(...all).map((texts) => texts.join(''));
}

function maybe(part: fc.Arbitrary<string>): fc.Arbitrary<string> {
  return fc.option(part, { nil: '', freq: 3 });
}

// Each field also takes values just outside its range.
const space = fc.constantFrom('', '', ' ', '  ', '\t', '\r\n');
const year = fc.oneof(digits(4, 0, 9998), joined('-', digits(4, 0, 4700)));
const date = joined(year, '-', digits(2, 0, 13), '-', digits(2, 0, 32));
const seconds = joined(':', digits(2, 0, 60), maybe(fc.stringMatching(/^\.(9995|0005)?\d{0,9}$/)));
const offset = joined(fc.constantFrom('+', '-'), digits(2, 0, 14), ':', digits(2, 0, 60));
const zone = fc.oneof(fc.constantFrom('', 'Z', 'z'), offset);
const time = joined(digits(2, 0, 25), ':', digits(2, 0, 60), maybe(seconds), space, zone, space);
const day = fc.double({ min: 1_721_059.5, max: 5_373_484, noNaN: true });
const value = fc.oneof(
  { arbitrary: joined(date, fc.constantFrom('', 'T', ' ', '  ', ' T\t'), maybe(time)), weight: 6 },
  time,
  day,
  joined(space, day.map(String), space),
);

function timeOf(stored: string | number): number | null {
  try {
    return toDate(stored).getTime();
  } catch (error) {
    expect(error).toMatchObject({ code: 'BAD_REQUEST' });
    return null;
  }
}

test('toDate parses the same values as SQLite, to the millisecond', async () => {
  const check = fc.property(value, async (stored) => {
    const read = "SELECT round(unixepoch(?, 'subsec') * 1000)";
    expect(timeOf(stored)).toBe(await node.client.queryValue(read, [stored]));
  });
  await fc.assert(check, { numRuns: ciOrCampaign(750, 3000), seed: 1 });
});

test('decode parses strings and Julian days, and rejects Unix timestamps', async () => {
  const db = node.client;
  await db.batch(`CREATE TABLE visits (at DATETIME); INSERT INTO visits VALUES
    ('2024-03-05 09:30:00.000 +01:00'), (julianday('2024-03-05 08:30')), (1709627400), (0)`);
  function at(rowid: number): Promise<unknown> {
    return db.queryValue('SELECT at FROM visits WHERE rowid = ?', [rowid], { decode: true });
  }
  for (const rowid of [1, 2]) expect(await at(rowid)).toEqual(new Date('2024-03-05T08:30Z'));
  for (const rowid of [3, 4])
    await expect(at(rowid)).rejects.toMatchObject({ code: 'BAD_REQUEST' });
});
