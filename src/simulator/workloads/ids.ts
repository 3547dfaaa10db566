/**
 * Rows get their ids, random tokens and times from the database; the newest are deleted at times. Oracle: no id is given out twice
 * or after a greater one, `ref` passes on the same one, each node has what was answered, and time does not go back.
 */
import type { Client, ExecuteResult } from '../../client/contract.ts';
import { ref } from '../../client/ref.ts';
import type { Workload, WorkloadContext, WorkloadRun } from '../contract.ts';
import { type Actor, actors, clientsAtEachNode } from './kit/actor.ts';
import { eventually } from './kit/attempt.ts';
import { endsOfSteps, inSteps } from './kit/in-steps.ts';
import { Ascending, demand, demandEqual, Ledger } from './kit/oracles.ts';

const TICKET = 'INSERT INTO tickets DEFAULT VALUES RETURNING id, at';
const ISSUE = 'INSERT INTO issues (id, at, write) VALUES (?, ?, ?) RETURNING *';

interface Issue {
  readonly id: number;
  readonly write: number;
  readonly token: string;
  readonly at: number;
}

/** See the file's comment. */
export const ids: Workload = { name: 'ids', level: 1, create };

function atOnce(db: Client, write: number): Promise<ExecuteResult[]> {
  return db.txn([{ sql: TICKET }, { sql: ISSUE, params: [ref(0, 'id'), ref(0, 'at'), write] }]);
}

/** The leader answers before the entry is made, and every replica has to come to the same. */
async function oneByOne(db: Client, write: number): Promise<ExecuteResult[]> {
  const { value } = await inSteps(db, async (tx) => {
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
  const answered = new Map<number, unknown>();

  async function issue(actor: Actor): Promise<void> {
    const write = ledger.next();
    const given = ascending.ask();
    const result = actor.random.chance(0.2)
      ? await actor.attempt('ids in steps', oneByOne(actor.db, write), endsOfSteps(context))
      : await actor.attempt('ids', atOnce(actor.db, write));
    ledger.note(write, result);
    if (result.ending !== 'ok') return;
    const [ticket, issued] = result.value;
    demandEqual('the id of a ticket', issued!.rows[0]!['id'], ticket!.lastInsertRowid);
    given(Number(ticket!.lastInsertRowid));
    answered.set(write, issued!.rows[0]);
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
      demandEqual('a row against its response', one, answered.get(one.write) ?? one);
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
