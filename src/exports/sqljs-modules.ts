/**
 * `quorlite/sqljs` on workerd, which imports WebAssembly as precompiled modules. The build places
 * the .wasm files next to the engine's code.
 */
import type { Engine } from '../../wasm/engine.ts';
import trampolines from '../../wasm/sqlite/trampolines.wasm';
import bridge from '../../wasm/sqljs/bridge.wasm';
import { createSqljsEngine } from '../../wasm/sqljs/engine.ts';
import wasm from '../../wasm/sqljs/sql-wasm.wasm';

/** The sql.js build of SQLite, for the `engine` option of a node. */
export const sqljs: Engine = createSqljsEngine({ sqljs: wasm, bridge, trampolines });
