import { expect, test } from 'vitest';
import { toCsv } from '../../../ui/kit/values.ts';

test("the console's CSV distinguishes NULL from an empty string", () => {
  expect(
    toCsv(
      ['a', 'b,c'],
      [
        [null, ''],
        ['=1', { $int: '9007199254740993' }],
      ],
    ),
  ).toBe('a,"b,c"\r\n,""\r\n\'=1,9007199254740993\r\n');
});
