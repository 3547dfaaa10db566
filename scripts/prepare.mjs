/**
 * npm's `prepare` hook. It builds the package, if necessary, when another project installs it from
 * source, as with `npm install git+https://…`. After `npm ci` in a clone it does nothing, because
 * `npm start` and `npm test` build.
 */
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = join(dirname(fileURLToPath(import.meta.url)), '..');
const installsHere = process.env.npm_package_resolved === undefined;

if (!installsHere && !existsSync(join(root, 'dist', '.built'))) {
  if (!existsSync(join(root, 'node_modules', 'esbuild'))) {
    process.stderr.write(
      `Quorlite is not built, and what builds it is not installed: run "npm ci" in ${root}, then install it again.\n`,
    );
    process.exit(1);
  }
  await import('./build.mjs');
}
