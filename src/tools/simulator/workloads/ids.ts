/**
 * Rows with database-generated ids, random tokens and timestamps. The rows that issue ids are
 * sometimes deleted.
 * Oracle: ids are unique and increasing, `ref` passes on the same id, every node has the rows that
 * were returned, and time never goes back.
 */
import type { Client, ExecuteResult } from '../../../client/contract.ts';
import { ref } from '../../../client/ref.ts';
import { demand, type Workload, type WorkloadContext, type WorkloadRun } from '../contract.ts';
import { type Actor, actors, clientsAtEachNode } from './kit/actor.ts';
import { eventually } from './kit/attempt.ts';
import { Ascending, demandEqual, Ledger } from './kit/oracles.ts';
import { inTransaction, TRANSACTION_ERRORS } from './kit/transactions.ts';

const TICKET = 'INSERT INTO tickets DEFAULT VALUES RETURNING id, at';
const ISSUE = 'INSERT INTO issues (id, at, write) VALUES (?, ?, ?) RETURNING *';

interface Issue {
  readonly id: number;
  readonly write: number;
  readonly token: string;
  readonly at: number;
}

export const ids: Workload = { name: 'ids', embeds: true, create };

function inOneTxn(db: Client, write: number): Promise<ExecuteResult[]> {
  return db.txn([{ sql: TICKET }, { sql: ISSUE, params: [ref(0, 'id'), ref(0, 'at'), write] }]);
}

/**
 * The leader responds before the entry exists, and every replica must reproduce the same results.
 */
async function interactively(db: Client, write: number): Promise<ExecuteResult[]> {
  const { value } = await inTransaction(db, async (tx) => {
    const ticket = await tx.execute(TICKET);
    return [
      ticket,
      await tx.execute(ISSUE, [ticket.lastInsertRowid, ticket.rows[0]!['at']!, write]),
    ];
  });
  return value;
}

function create(context: WorkloadContext): WorkloadRun {
  const ledger = new Ledger();
  const ascending = new Ascending('id');
  const returned = new Map<number, unknown>();

  async function issue(actor: Actor): Promise<void> {
    const write = ledger.next();
    const given = ascending.ask();
    const result = actor.random.chance(0.2)
      ? await actor.attempt('ids in steps', interactively(actor.db, write), TRANSACTION_ERRORS)
      : await actor.attempt('ids', inOneTxn(actor.db, write));
    ledger.note(write, result);
    if (result.ending !== 'ok') return;
    const [ticket, issued] = result.value;
    demandEqual('the id of a ticket', issued!.rows[0]!['id'], ticket!.lastInsertRowid);
    given(Number(ticket!.lastInsertRowid));
    returned.set(write, issued!.rows[0]);
  }

  function forget(actor: Actor): Promise<unknown> {
    return actor.attempt('deletions', actor.db.execute('DELETE FROM tickets'));
  }

  function checkIssues(issues: readonly Issue[]): void {
    ledger.check(issues.map(({ write }) => write));
    const tokens = new Set(issues.map(({ token }) => token));
    demand(tokens.size === issues.length, () => 'two writes drew the same 128 random bits');
    for (const [at, one] of issues.entries()) {
      demandEqual('the id of an issue', one.id, at + 1);
      demandEqual('a row against its response', one, returned.get(one.write) ?? one);
      // A correction sets the date back.
      if (context.conditions.clockJumps) continue;
      demand(at === 0 || one.at >= issues[at - 1]!.at, () => `time went back before id ${one.id}`);
    }
  }

  return {
    async setup() {
      await context.connect().batch(`
        CREATE TABLE tickets (id INTEGER PRIMARY KEY AUTOINCREMENT, at DEFAULT (unixepoch('subsec')));
        CREATE TABLE issues (id, at, write, token DEFAULT (hex(randomblob(16))))`);
    },
    actors: actors(context, 'issuer', 5, (actor) =>
      actor.random.chance(0.1) ? forget(actor) : issue(actor),
    ),
    async check() {
      for (const db of clientsAtEachNode(context))
        checkIssues(
          await eventually(context, 'a read', () => db.query<Issue>('SELECT * FROM issues')),
        );
    },
  };
}
