/**
 * The JSR package. It re-exports the npm package of the same version, because Deno runs JSR's modules from URLs, where a
 * node could not read its `.wasm` files from disk.
 */
import { copyFileSync, existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT, run } from './command.mjs';

const ENTRY_POINTS = { '.': './mod.ts', './client': './client.ts', './sqljs': './sqljs.ts' };
const DOCUMENTS = ['README.md', 'LICENSE'];
const DENO_OF_THE_TESTS = join(ROOT, 'test', 'runtimes', 'node_modules', '.bin', 'deno');

export const DENO = existsSync(DENO_OF_THE_TESTS) ? DENO_OF_THE_TESTS : 'deno';

/** Writes the package into `project`, in which the npm package is unpacked, and runs `deno publish` there. */
export function denoPublish(project, { name, version }, flags, options = {}) {
  for (const [entry, file] of Object.entries(ENTRY_POINTS))
    writeFileSync(join(project, file), `export * from 'quorlite${entry.slice(1)}';\n`);
  for (const file of DOCUMENTS)
    copyFileSync(join(project, 'node_modules', 'quorlite', file), join(project, file));
  const publish = { include: [...Object.values(ENTRY_POINTS), ...DOCUMENTS] };
  const config = { name, version, license: 'Apache-2.0', exports: ENTRY_POINTS, publish };
  writeFileSync(join(project, 'deno.json'), JSON.stringify(config, null, 2));
  // Deno rewrites each import to this exact version when it publishes.
  const manifest = { dependencies: { quorlite: version } };
  writeFileSync(join(project, 'package.json'), JSON.stringify(manifest));
  run(DENO, ['publish', ...flags], { cwd: project, ...options });
}
