/** Client process that leads the prototype (`../floor/floor.mjs`). Its argument is a directory. */
import { startFloor } from '../floor/floor.mjs';
import { takeOrders } from './orders.mjs';
import { nextRow, nextTransaction } from './workload.mjs';

const { insert, insertAll, end } = await startFloor(process.argv[2]);
await takeOrders({
  insert: () => insert(nextRow()),
  transaction: () => insertAll(nextTransaction()),
});
end();
