/** Client process that leads the prototype (`../floor/floor.mjs`). Its argument is a directory. */
import { startFloor } from '../floor/floor.mjs';
import { serveLoads } from './client-protocol.mjs';
import { nextRow, nextTransaction } from './workload.mjs';

const { insert, insertAll, end } = await startFloor(process.argv[2]);
await serveLoads({
  insert: () => insert(nextRow()),
  transaction: () => insertAll(nextTransaction()),
});
end();
