/**
 * Random SQL as single statements, batches and interactive transactions.
 * Oracle: each batch or transaction leaves both of its marker rows or neither, matching its
 * outcome. All nodes have the same rows and pass SQLite's integrity check.
 */
import type { Client } from '../../client/contract.ts';
import type { ErrorCode } from '../../wire/error.ts';
import type { Workload, WorkloadContext, WorkloadRun } from '../contract.ts';
import { type Actor, actors, clientsAtEachNode } from './kit/actor.ts';
import { attempt, columnOf, eventually } from './kit/attempt.ts';
import { demandEqual, Ledger } from './kit/oracles.ts';
import { RANDOM_TABLES, randomStatement, randomTable } from './kit/random-statements.ts';
import { inTransaction, transactionErrors } from './kit/transactions.ts';

const REFUSALS: readonly ErrorCode[] = ['SQL_ERROR', 'SQL_CONSTRAINT'];
const CONTENT = RANDOM_TABLES.map(
  (table) =>
    `SELECT concat_ws(' ', quote(id), substr(quote(a), 1, 40), substr(quote(b), 1, 40)) FROM ${table}`,
).join(' UNION ALL ');

export const randomSql: Workload = { name: 'random-sql', level: 1, create };

function create(context: WorkloadContext): WorkloadRun {
  const ledger = new Ledger();
  const ends = [...REFUSALS, ...transactionErrors(context)];

  async function batch(actor: Actor): Promise<void> {
    const { db, random } = actor;
    const id = ledger.next();
    const script = [
      `INSERT INTO marks VALUES (${id}, 'first')`,
      ...Array.from({ length: random.between(1, 3) }, () => randomStatement(random)),
      `INSERT INTO marks VALUES (${id}, 'last')`,
    ];
    // In a non-atomic batch, statements fail individually. The batch succeeds with both markers.
    const atomic = random.chance(0.6);
    const call = db.batch(script.join(';\n'), { atomic, format: 'arrays' });
    ledger.note(id, await actor.attempt('batches', call, atomic ? REFUSALS : []));
  }

  /**
   * Continues after failed statements unless they abort the transaction. The middle one is rolled
   * back to a savepoint.
   */
  async function transact(actor: Actor): Promise<void> {
    const id = ledger.next();
    const call = inTransaction(actor.db, async (tx) => {
      await tx.execute(`INSERT INTO marks VALUES (${id}, 'first')`);
      for (const undoes of [false, true, false]) {
        if (undoes) await tx.savepoint('before');
        const result = await attempt(context, tx.batch(randomStatement(actor.random)), ends);
        if (result.ending !== 'ok' && !tx.isOpen) throw result.error;
        if (undoes) await tx.rollbackTo('before');
      }
      await tx.execute(`INSERT INTO marks VALUES (${id}, 'last')`);
    });
    ledger.note(id, await actor.attempt('transactions', call, ends));
  }

  function single(actor: Actor): Promise<unknown> {
    const sql = actor.random.chance(0.03) ? 'VACUUM' : randomStatement(actor.random);
    const call: Promise<unknown> = sql.startsWith('DROP TABLE')
      ? actor.db.batch(sql)
      : actor.db.execute(sql, [], { slow: sql === 'VACUUM' });
    return actor.attempt('statements', call, REFUSALS);
  }

  async function contentAt(db: Client): Promise<unknown[]> {
    const verdict = await db.queryColumn('PRAGMA integrity_check');
    demandEqual("SQLite's integrity check", verdict, ['ok']);
    return db.queryColumn(CONTENT);
  }

  return {
    async setup() {
      await context.connect().batch(`
        CREATE TABLE marks (write, which);
        CREATE VIRTUAL TABLE random_texts USING fts5 (text);
        ${RANDOM_TABLES.map((table) => randomTable(context.random, table)).join(';')}`);
    },
    actors: actors(context, 'writer', 4, (actor) =>
      actor.random.pick([batch, batch, single, single, transact])(actor),
    ),
    async check() {
      const contents: unknown[][] = [];
      for (const db of clientsAtEachNode(context))
        contents.push(await eventually(context, 'a read', () => contentAt(db)));
      for (const content of contents) demandEqual('rows of two nodes', content, contents[0]);
      const first = await columnOf(context, "SELECT write FROM marks WHERE which = 'first'");
      const last = await columnOf(context, "SELECT write FROM marks WHERE which = 'last'");
      demandEqual('last marks against first ones', last, first);
      ledger.check(first);
    },
  };
}
