/**
 * `npm run proof`: applies each mutant in `test/integration/mutants`, and checks that the simulator detects it.
 */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { build } from 'esbuild';

const root = fileURLToPath(new URL('..', import.meta.url));
// Node.js 20 cannot run TypeScript. The bundle is placed where it can resolve esbuild.
const outfile = join(root, 'node_modules', '.cache', `proof-${process.pid}.mjs`);
await build({
  entryPoints: [join(root, 'test/integration/mutants/proof.ts')],
  outfile,
  bundle: true,
  platform: 'node',
  format: 'esm',
  packages: 'external',
});
const { prove } = await import(pathToFileURL(outfile).href);
rmSync(outfile);
process.exitCode = await prove(root, process.argv.slice(2));
