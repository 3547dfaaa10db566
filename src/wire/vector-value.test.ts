import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { isVectorType, toVector, vectorPreview } from './vector-value.ts';

function bytesOf(hex: string): Uint8Array {
  // At an odd offset, as in a frame.
  return new Uint8Array(Buffer.from(`00${hex}`, 'hex')).subarray(1);
}

/** The bytes and the `vector_extract` that libSQL 0.5.29 gives. */
test.each([
  ['float32', '0000803F000020C0CDCCCC3D', [1, -2.5, 0.1]],
  ['float32 with its type code', '0000803F01', [1]],
  ['float64', '000000000000F03F00000000000004C09A9999999999B93F02', [1, -2.5, 0.1]],
  ['float16', '003C00C1662E05', [1, -2.5, 0.0999756]],
  ['bfloat16', '803F20C0CC3D06', [1, -2.5, 0.0996094]],
  ['float8', 'FF00BD68E1E0603C000020C0000104', [1, -2.5, 0.0941176]],
  ['one bit', '050D03', [1, -1, 1]],
  ['one bit, padded', 'ED00001703', [1, -1, 1, 1, -1, 1, 1, 1, -1]],
])('toVector reads %s', (_name, hex, elements) => {
  const vector = toVector(bytesOf(hex));
  expect(vector).toBeInstanceOf(Float32Array);
  expect([...vector]).toEqual(elements.map((element) => expect.closeTo(element, 6)));
});

test('toVector reads text', () => {
  expect(toVector('[1, -2.5e0]')).toEqual(Float32Array.of(1, -2.5));
});

test.each([bytesOf('0000'), bytesOf('000009'), bytesOf('04'), '[1,', '["1"]', '{}', 5])(
  'toVector rejects %s',
  (value) => {
    expect(() => toVector(value)).toThrow(expect.objectContaining({ code: 'BAD_REQUEST' }));
  },
);

test('a preview never throws, whatever the column holds', async () => {
  const tagged = fc.tuple(fc.uint8Array({ maxLength: 40 }), fc.nat(7));
  await fc.assert(
    fc.property(tagged, ([bytes, type]) => {
      vectorPreview('F32_BLOB(3)', Uint8Array.of(...bytes, type));
    }),
    { seed: 1, numRuns: 2000 },
  );
});

test('only types with a dimension are vector types', () => {
  const types = [
    'F32_BLOB(3)',
    'float1bit ( 8 )',
    'FB16_BLOB(2)',
    'FLOAT8',
    'FLOAT(8)',
    'BLOB',
    null,
  ];
  expect(types.filter(isVectorType)).toEqual(types.slice(0, 3));
});
