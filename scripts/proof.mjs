/** `npm run proof`: plants the mistakes of `test/mutants` one by one, and lets the simulator find each. */
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { build } from 'esbuild';

const root = fileURLToPath(new URL('..', import.meta.url));
// Node.js 20 runs no TypeScript. From here the bundle finds esbuild.
const outfile = join(root, 'node_modules', '.cache', 'proof.mjs');
await build({
  entryPoints: [join(root, 'test', 'mutants', 'proof.ts')],
  outfile,
  bundle: true,
  platform: 'node',
  format: 'esm',
  packages: 'external',
});
const { prove } = await import(pathToFileURL(outfile).href);
process.exitCode = await prove(root, process.argv.slice(2));
