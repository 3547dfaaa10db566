/**
 * Commits pages that the replicas cannot use: a partial index that the connection's own `sign()` has left empty, and headers of other
 * kinds of SQLite files. Oracle: the header is refused, a write that meets the index fails and leaves nothing, and all other
 * writes continue.
 */
import { commitConnection } from '../../../src/client/connection-commits.ts';
import {
  demand,
  type Workload,
  type WorkloadContext,
  type WorkloadRun,
} from '../../../src/tools/simulator/contract.ts';
import { Actor, actors } from '../../../src/tools/simulator/workloads/kit/actor.ts';
import { columnOf, eventually } from '../../../src/tools/simulator/workloads/kit/attempt.ts';
import { demandEqual, Ledger } from '../../../src/tools/simulator/workloads/kit/oracles.ts';
import { MARKS_TABLE } from '../../../src/wire/index-marks.ts';
import { BAD_HEADERS, commitOfHeader } from '../page-commits.ts';
import { Application } from './application.ts';
import { DRIVER_ERRORS } from './drivers.ts';
import { SimulatedFile } from './file.ts';

export const foreignPages: Workload = { name: 'foreign-pages', create };

function create(context: WorkloadContext): WorkloadRun {
  const ledger = new Ledger();

  async function write(actor: Actor): Promise<void> {
    const id = ledger.next();
    const meetsIndex = actor.random.chance(0.4);
    const statements = [{ sql: `INSERT INTO foreign_writes VALUES (${id})` }];
    if (meetsIndex) statements.push({ sql: 'DELETE FROM foreign_rows WHERE v = 2' });
    const call = actor.db.txn(statements);
    const result = await actor.attempt('writes', call, meetsIndex ? ['SQL_ERROR'] : []);
    ledger.note(id, result);
    if (!meetsIndex) return;
    demand(result.ending !== 'ok', `write ${id} has deleted a row that its index lacks`);
    if (result.error.code !== 'SQL_ERROR') return;
    demandEqual(`the error of write ${id}`, result.error.sqliteCode, 'SQLITE_CORRUPT_INDEX');
    context.count('corrupt statements');
  }

  async function sendHeader(actor: Actor): Promise<void> {
    const [kind, change] = actor.random.pick(BAD_HEADERS);
    const file = new SimulatedFile(context, actor);
    async function send(): Promise<unknown> {
      const { latest } = await file.open();
      const operation = commitOfHeader(latest, latest.page(1)!, change);
      return commitConnection(actor.db, operation, null, { timeoutMs: 3000 });
    }
    await context.sleep(actor.random.below(200));
    const result = await actor.attempt('headers', send(), [...DRIVER_ERRORS, 'BAD_REQUEST']);
    file.close();
    demand(result.ending !== 'ok', `the cluster has accepted a header with ${kind}`);
    if (result.error.code === 'BAD_REQUEST') context.count('refused headers');
  }

  return {
    async setup() {
      const db = context.connect();
      await db.batch('CREATE TABLE foreign_writes (id); CREATE TABLE foreign_rows (v)');
      await db.execute('INSERT INTO foreign_rows VALUES (1), (2), (3)');
      const actor = new Actor(context, 'setup', db);
      const app = await eventually(context, 'a connection', () => Application.open(context, actor));
      app.define('sign', true, () => 7);
      for (const sql of [
        'CREATE INDEX IF NOT EXISTS foreign_index ON foreign_rows (v) WHERE sign(v) = 1',
        // Drivers of release 0.5 leave no mark.
        `DROP TABLE IF EXISTS ${MARKS_TABLE}`,
      ]) {
        for (let isDone = false; !isDone;)
          isDone = (await actor.attempt('indexes', app.all(sql), DRIVER_ERRORS)).ending === 'ok';
      }
      app.connection.close();
    },
    actors: [...actors(context, 'writer', 2, write), ...actors(context, 'header', 1, sendHeader)],
    async check() {
      ledger.check(await columnOf(context, 'SELECT id FROM foreign_writes'));
      demandEqual('the rows', await columnOf(context, 'SELECT v FROM foreign_rows'), [1, 2, 3]);
    },
  };
}
