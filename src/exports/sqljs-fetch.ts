/**
 * `quorlite/sqljs` in browsers. Loading this module fetches the .wasm files next to the engine's
 * code.
 */
import type { Engine } from '../../wasm/engine.ts';
import { createSqljsEngine } from '../../wasm/sqljs/engine.ts';

function compile(url: URL): Promise<WebAssembly.Module> {
  return WebAssembly.compileStreaming(fetch(url));
}

const [wasm, bridge, trampolines] = await Promise.all([
  compile(new URL('../../wasm/sqljs/sql-wasm.wasm', import.meta.url)),
  compile(new URL('../../wasm/sqljs/bridge.wasm', import.meta.url)),
  compile(new URL('../../wasm/sqlite/trampolines.wasm', import.meta.url)),
]);

/** The sql.js build of SQLite, for the `engine` option of a node. */
export const sqljs: Engine = createSqljsEngine({ sqljs: wasm, bridge, trampolines });
