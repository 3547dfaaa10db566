/** Table restrictions and the edit right on the sql.js engine. */
import { loadSqljsEngine } from '../../wasm/load/sqljs-node.ts';
import { suitesOn } from '../kit/engine.ts';

await suitesOn('sqljs', loadSqljsEngine, [
  'test/access/tables.test.ts',
  'test/access/edit.test.ts',
]);
