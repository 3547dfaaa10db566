/**
 * Clients that read lists one by one, and then append in a `txn` with a `guard`, concurrently with other writers. Oracle:
 * strict serializability, which fails if a guard misses a changed table.
 */
import type { QuorliteError } from '../../../util/error.ts';
import type { ListStep } from '../checkers/list-append.ts';
import type { Workload, WorkloadContext, WorkloadRun } from '../contract.ts';
import { type Actor, actors } from './kit/actor.ts';
import { Lists, stepWith } from './kit/lists.ts';
import { inTransaction, TRANSACTION_ERRORS } from './kit/transactions.ts';

export const guards: Workload = { name: 'guards', create };

function create(context: WorkloadContext): WorkloadRun {
  const lists = new Lists(context, 'guarded');

  function transact(actor: Actor): Promise<unknown> {
    const reads = lists.plan(actor.random, 0);
    const appends = lists.plan(actor.random, 0.5).filter((step) => 'value' in step);
    const writes = ['SELECT 1', ...appends.map((step) => lists.sqlOf(step))];
    const tables = reads.map(({ key }) => lists.table(key));
    async function call(): Promise<ListStep[]> {
      const done: ListStep[] = [];
      let index = Infinity;
      for (const step of reads) {
        const result = await actor.db.queryRaw(lists.sqlOf(step));
        index = Math.min(index, result.index);
        done.push(stepWith(step, result.rows[0]![0]));
        // A long pause lets checkpoints and restarts happen between a read and its guard.
        await context.sleep(actor.random.chance(0.03) ? 2000 : actor.random.below(10));
      }
      await actor.db.txn(
        writes.map((sql) => ({ sql })),
        { guard: { index, tables } },
      );
      return [...done, ...appends];
    }
    function counted(error: QuorliteError): never {
      if (error.code === 'CONFLICT') context.count('conflicts');
      throw error;
    }
    return lists.record(actor, 'commits', appends, () => call().catch(counted), ['CONFLICT']);
  }

  function appendInSteps(actor: Actor): Promise<unknown> {
    const steps = lists.plan(actor.random, 1);
    async function call(): Promise<ListStep[]> {
      await inTransaction(actor.db, (tx) =>
        tx.batch(steps.map((step) => lists.sqlOf(step)).join(';')),
      );
      return steps;
    }
    return lists.record(actor, 'in steps', steps, call, TRANSACTION_ERRORS);
  }

  return {
    setup: () => lists.setup(),
    actors: [
      ...actors(context, 'optimist', 3, transact),
      ...actors(context, 'writer', 1, (actor) =>
        actor.random.chance(0.3) ? appendInSteps(actor) : lists.transact(actor),
      ),
    ],
    check: () => lists.check(),
  };
}
