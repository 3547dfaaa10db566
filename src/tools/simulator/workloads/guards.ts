/**
 * Optimistic transactions (`transaction`) that read lists one by one and then append, concurrently
 * with other writers. Oracle: strict serializability, which fails if a guard misses a changed
 * table.
 */
import type { Transaction } from '../../../client/contract.ts';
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
    let runs = 0;
    async function body(tx: Transaction): Promise<ListStep[]> {
      if (runs++ > 0) context.count('reruns');
      const done: ListStep[] = [];
      for (const step of reads) {
        done.push(stepWith(step, (await tx.queryOne(lists.sqlOf(step)))['list']));
        // A long pause lets checkpoints and restarts happen between a read and its guard.
        await context.sleep(actor.random.chance(0.03) ? 2000 : actor.random.below(10));
      }
      for (const step of appends) tx.execute(lists.sqlOf(step));
      return [...done, ...appends];
    }
    return lists.record(actor, 'commits', appends, () => actor.db.transaction(body), ['CONFLICT']);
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
