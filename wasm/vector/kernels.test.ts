import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { blobOf, DATA_SETS, vectorSource } from '../../test/kit/vectors.ts';
import { codeOf, setQuery } from './code.ts';
import { distance } from './distance.ts';
import { fromBlob } from './format.ts';
import { AT, compileKernels, createWorkspace, type Workspace } from './kernels.ts';
import { SOURCE_HASH } from './kernels-module.ts';

/** Every kernel's results for vectors of one length. */
function results(space: Workspace, dimensions: number): unknown[] {
  return DATA_SETS.flatMap((set) => {
    const next = vectorSource(set, dimensions);
    const query = fromBlob(blobOf(next()));
    const rows = [next(), next(), next().map((x) => x * 1e-22), new Float32Array(dimensions)];
    return [query, ...rows.map((row) => fromBlob(blobOf(row)))].flatMap((row) =>
      (['cosine', 'l2'] as const).map((metric) => {
        setQuery(space, query, metric);
        const code = Buffer.from(codeOf(space, row)).toString('hex');
        return [code, space.kernels.bound(AT.query, AT.code), distance(space, metric, query, row)];
      }),
    );
  });
}

test('the embedded module was built from kernels.c', () => {
  const source = readFileSync(new URL('kernels.c', import.meta.url));
  expect(createHash('sha256').update(source).digest('hex')).toBe(SOURCE_HASH);
});

test.each([1, 3, 64, 100, 384, 1536, 2500])(
  'SIMD and scalar kernels give the same bits for %i dimensions',
  (dimensions) => {
    const simd = createWorkspace(compileKernels());
    expect(simd.kernels.scan).toBeDefined();
    expect(results(simd, dimensions)).toEqual(results(createWorkspace(null), dimensions));
  },
);

test('the largest vectors fit their areas of the memory', () => {
  const [simd, scalar] = [compileKernels(), null].map((module) => {
    const space = createWorkspace(module);
    const next = vectorSource('copies', 65_536);
    const [query, row] = [fromBlob(blobOf(next())), fromBlob(blobOf(next()))];
    setQuery(space, query, 'cosine');
    codeOf(space, row);
    const exact = distance(space, 'cosine', query, row);
    return { exact, bound: space.kernels.bound(AT.query, AT.code) };
  });
  expect(simd).toEqual(scalar);
  expect(simd!.exact - simd!.bound).toBeGreaterThan(0);
  expect(simd!.exact - simd!.bound).toBeLessThan(0.02);
});

test('codes, bounds and distances are frozen, because indexes and logs depend on them', () => {
  const space = createWorkspace(compileKernels());
  const text = JSON.stringify([3, 384, 1000].map((dimensions) => results(space, dimensions)));
  expect(createHash('sha256').update(text).digest('hex').slice(0, 16)).toMatchInlineSnapshot(`"60f3b88e791de09b"`);
});
