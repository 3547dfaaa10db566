/** Table restrictions and the edit right on the sql.js engine. */
import { loadSqljsEngine } from '../../../wasm/load/sqljs-node.ts';
import { suitesOn } from '../../support/engine.ts';

await suitesOn('sqljs', loadSqljsEngine, [
  'test/integration/access/tables.test.ts',
  'test/integration/access/edit.test.ts',
  'test/integration/access/conflict-clauses.test.ts',
]);
