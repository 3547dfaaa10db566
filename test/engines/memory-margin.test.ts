/** Checks the default engine's memory margin on the sql.js engine. */
import { loadSqljsEngine } from '../../wasm/load/sqljs-node.ts';
import { suitesOn } from '../kit/engine.ts';

await suitesOn('sqljs', loadSqljsEngine, ['wasm/sqlite/margin.test.ts']);
