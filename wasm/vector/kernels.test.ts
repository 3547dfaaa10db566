import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import createWabt from 'wabt';
import { blobOf, DATA_SETS, vectorSource } from '../../test/support/vectors.ts';
import { codeOf, setQuery } from './code.ts';
import { distance } from './distance.ts';
import { fromBlob } from './format.ts';
import { AT, compileKernels, createWorkspace, type Workspace } from './kernels.ts';
import { KERNELS_MODULE, SOURCE_HASH } from './kernels-module.ts';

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

test("the module has no stack or static data, which would overwrite SQLite's", async () => {
  const bytes = new Uint8Array(Buffer.from(KERNELS_MODULE, 'base64'));
  const text = (await createWabt()).readWasm(bytes, {}).toText({});
  expect(text).toContain('f32x4.mul');
  expect(text).not.toMatch(/\(data|global\.[gs]et/);
});

test.each([1, 3, 64, 100, 384, 1536, 2500])(
  'SIMD and scalar kernels give the same bits for %i dimensions',
  (dimensions) => {
    const simd = createWorkspace(compileKernels());
    expect(simd.kernels.scan).toBeDefined();
    expect(results(simd, dimensions)).toEqual(results(createWorkspace(null), dimensions));
  },
);

test.each([64, 128, 192, 384, 960, 1024, 1536])(
  'the rotation spreads every axis over all %i components',
  (count) => {
    const { kernels, f32 } = createWorkspace(compileKernels());
    const x = f32.subarray(AT.a / 4, AT.a / 4 + count);
    for (let axis = 0; axis < count; axis += 7) {
      x.fill(0)[axis] = 1;
      kernels.rotate(AT.a, count);
      expect(Math.hypot(...x)).toBeCloseTo(1, 5);
      // A random direction gives 0.8, and one that fills only half of the components 0.56.
      expect(x.reduce((sum, value) => sum + Math.abs(value), 0) / count ** 0.5).toBeGreaterThan(
        0.68,
      );
    }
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
  expect(createHash('sha256').update(text).digest('hex').slice(0, 16)).toMatchInlineSnapshot(
    `"810c77ac48a18752"`,
  );
});
