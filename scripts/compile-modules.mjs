/**
 * Compiles `src` and `wasm` to the unbundled modules in `dist`, which users' bundlers read. The modules keep their names
 * and line breaks. Editors take the comments from the declarations.
 */
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { buildSync } from 'esbuild';
import { minifySync, transformSync } from 'rolldown/utils';
import { licenceNotices } from './bundled-packages.mjs';

const SOURCE = /(?<!\.test|\.d)\.ts$/;
const TRANSFORM = {
  tsconfig: false,
  target: 'es2023',
  typescript: { rewriteImportExtensions: 'rewrite' },
};
const COMPRESS = {
  module: true,
  mangle: false,
  compress: { target: 'es2022', keepNames: { function: true, class: true } },
  codegen: { removeWhitespace: false },
};
/** A comment for bundlers, such as `@__PURE__` or `@vite-ignore`, or a call that they recognize by its form. Compression would lose it. */
const ANNOTATION = /\/\* (@|webpack)|new Worker\(/;

export function compileModules(root) {
  for (const folder of ['src', 'wasm']) {
    for (const name of readdirSync(join(root, folder), { recursive: true })) {
      if (!SOURCE.test(name)) continue;
      const output = join(root, 'dist', folder, name.replace(SOURCE, '.js'));
      mkdirSync(dirname(output), { recursive: true });
      writeFileSync(output, compile(join(root, folder, name)));
    }
  }
  includeEvents(root);
}

/** `events` is a CommonJS package. Vite's dev server cannot load one for a package in `optimizeDeps.exclude`. */
function includeEvents(root) {
  const module = 'src/features/drop-in/sqlite3/emitter';
  const licence = licenceNotices([join(root, 'node_modules/events/events.js')]);
  buildSync({
    absWorkingDir: root,
    entryPoints: [`${module}.ts`],
    outfile: `dist/${module}.js`,
    bundle: true,
    format: 'esm',
    banner: { js: `/*!\n${licence}*/` },
  });
}

function compile(path) {
  const source = readFileSync(path, 'utf8');
  const code = codeOf(path, transformSync(path, source, TRANSFORM));
  return ANNOTATION.test(source) ? code : codeOf(path, minifySync('module.js', code, COMPRESS));
}

function codeOf(path, { code, errors }) {
  if (errors.length > 0) throw new Error(`${path}: ${errors[0].message}`);
  return code;
}
