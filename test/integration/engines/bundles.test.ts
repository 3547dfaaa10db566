/** Checks that no entry point bundles both engines. */
import { build } from 'esbuild';
import { expect, test } from 'vitest';
import { ROOT } from '../../support/source.ts';

/** Paths of the files in a bundle of `entry`. */
async function inputsOf(entry: string): Promise<string[]> {
  const { metafile } = await build({
    entryPoints: [entry],
    absWorkingDir: ROOT,
    bundle: true,
    write: false,
    metafile: true,
    format: 'esm',
    target: 'es2023',
    platform: entry === 'src/exports/index.ts' ? 'node' : 'browser',
    external: ['ws', '@hono/node-server', '*.wasm'],
    logLevel: 'error',
  });
  return Object.keys(metafile.inputs);
}

test('the default entry has no part of the second engine', async () => {
  const inputs = await inputsOf('src/exports/index.ts');
  expect(inputs).toContain('wasm/sqlite/engine.ts');
  expect(inputs.filter((path) => path.includes('sqljs') || path.includes('sql.js'))).toEqual([]);
});

test.each(['src/exports/sqljs-modules.ts', 'src/exports/sqljs-fetch.ts'])(
  '%s is for runtimes without files, and has no loader of the default engine',
  async (entry) => {
    const inputs = await inputsOf(entry);
    expect(inputs).toContain('wasm/sqljs/start.ts');
    expect(inputs.filter((path) => path.startsWith('wasm/load/'))).toEqual([]);
  },
);
