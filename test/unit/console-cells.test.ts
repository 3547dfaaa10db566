/**
 * Tests the console's row form: values round-trip, and any input is either a value or a validation
 * error.
 */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { encodeBase64 } from '../../src/wire/base64.ts';
import { parameterOf, storedCell, validationError } from '../../ui/console/logic/cells.ts';
import { withLiterals } from '../../ui/console/logic/statement.ts';
import { fullText, type JsonValue, type ValueKind } from '../../ui/kit/values.ts';

const RUNS = { seed: 8, numRuns: 1000 };

function throughForm(kind: ValueKind, value: JsonValue): JsonValue {
  const cell = storedCell(kind, value);
  expect(validationError(cell)).toBe('');
  return parameterOf(cell);
}

test('stored values come through the form unchanged', () => {
  const integers = fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n).map(String);
  fc.assert(
    fc.property(
      integers,
      fc.double({ noNaN: true }),
      fc.uint8Array().map(encodeBase64),
      fc.string({ unit: fc.constantFrom(...'a \0\r\n\ufeff\ufffdé😀') }),
      ($int, real, $blob, text) => {
        expect(throughForm('integer', { $int })).toEqual({ $int });
        expect(Number(fullText(throughForm('real', real)))).toBe(real);
        expect(throughForm('blob', { $blob })).toEqual({ $blob });
        expect(throughForm('text', { $blob: encodeBase64(new TextEncoder().encode(text)) })).toBe(
          text,
        );
      },
    ),
    RUNS,
  );
});

test('valid input becomes a literal of its type', () => {
  const literals = { integer: /^-?\d+$/, real: /^-?\d+[.e][\de+-]+$/, blob: /^x'([\da-f]{2})*'$/ };
  const typed = fc.string({ unit: fc.constantFrom(..."0019eF.+- x'\n"), maxLength: 5 });
  fc.assert(
    fc.property(fc.constantFrom('integer', 'real', 'blob'), typed, (kind, text) => {
      fc.pre(validationError({ kind, text }) === '');
      expect(withLiterals([{ value: parameterOf({ kind, text }) }])).toMatch(literals[kind]);
    }),
    RUNS,
  );
});
