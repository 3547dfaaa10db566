/** The build of the proof: the simulator and the whole product in one file, with one mutant in it or none. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { build, type Plugin } from 'esbuild';
import { type Mutant, mutate } from './mutant.ts';

/** Bundles `seed-thread.ts` of the repository at `root` into `outfile`. */
export async function buildSimulator(
  root: string,
  mutant: Mutant | null,
  outfile: string,
): Promise<void> {
  await build({
    entryPoints: [join(root, 'test/integration/mutants/seed-thread.ts')],
    outfile,
    bundle: true,
    platform: 'node',
    format: 'esm',
    target: 'node26',
    logLevel: 'silent',
    // The proxy imports `ws`, which requires built-in modules.
    banner: { js: "const require = (await import('node:module')).createRequire(import.meta.url);" },
    // The engine's files are found from the module that loads them.
    define: { 'import.meta.url': JSON.stringify(pathToFileURL(join(root, 'wasm/load/node.ts'))) },
    plugins: mutant === null ? [] : [planting(root, mutant)],
  });
}

function planting(root: string, mutant: Mutant): Plugin {
  const path = join(root, mutant.file);
  const filter = new RegExp(`^${path.replace(/[^\w/-]/g, '\\$&')}$`);
  let planted = false;
  return {
    name: 'mutant',
    setup(plugin) {
      plugin.onLoad({ filter }, async () => {
        planted = true;
        return { contents: mutate(await readFile(path, 'utf8'), mutant), loader: 'ts' };
      });
      plugin.onEnd(() => {
        if (!planted) throw new Error(`mutant "${mutant.name}": no run loads ${mutant.file}`);
      });
    },
  };
}
