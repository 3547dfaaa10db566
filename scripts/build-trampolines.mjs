/**
 * Assembles `wasm/sqlite/trampolines.wat` and `wasm/sqljs/bridge.wat` into the committed `.wasm`
 * files. Run it after changing either; tests check that they match. Each other `.wat` file is
 * embedded in the `.ts` file of the same name instead.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import createWabt from 'wabt';

const SOURCES = ['sqlite/trampolines.wat', 'sqljs/bridge.wat'];

/** `name` is the path of a `.wat` file relative to `wasm/`. */
export async function assemble(name) {
  const wabt = await createWabt();
  const text = readFileSync(new URL(`../wasm/${name}`, import.meta.url), 'utf8');
  const module = wabt.parseWat(name, text, { sat_float_to_int: true });
  try {
    module.validate();
    return new Uint8Array(module.toBinary({}).buffer);
  } finally {
    module.destroy();
  }
}

export function assembleTrampolines() {
  return assemble('sqlite/trampolines.wat');
}

if (process.argv[1] && import.meta.url === pathToFileURL(process.argv[1]).href) {
  for (const name of SOURCES) {
    const bytes = await assemble(name);
    const target = new URL(`../wasm/${name.replace(/wat$/, 'wasm')}`, import.meta.url);
    writeFileSync(target, bytes);
    console.log(`${name}: ${bytes.length} bytes`);
  }
}
