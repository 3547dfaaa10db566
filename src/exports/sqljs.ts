/** `quorlite/sqljs` on Node.js, Deno and Bun: the alternative SQL engine. */
import type { Engine } from '../../wasm/engine.ts';
import { loadSqljsEngine } from '../../wasm/load/sqljs-node.ts';

export type { Engine } from '../../wasm/engine.ts';

/**
 * The sql.js build of SQLite, for the `engine` option of a node. All nodes of a cluster must use
 * the same engine.
 *
 * @example
 * import { startNode } from 'quorlite';
 * import { sqljs } from 'quorlite/sqljs';
 *
 * const node = await startNode({ engine: sqljs, dataDir: './data' });
 */
export const sqljs: Engine = loadSqljsEngine();
