/**
 * Interactive transactions (`begin`) on lists, in all modes, with savepoints, failing statements,
 * rollbacks and abandoned transactions, beside plain writers and readers. Oracle: strict
 * serializability, and no trace of rolled-back writes.
 */
import type { InteractiveTransaction } from '../../../client/interactive/contract.ts';
import { type ErrorCode, QuorliteError } from '../../../util/error.ts';
import { MODES, type TransactionMode } from '../../../wire/transaction-steps.ts';
import type { ListStep } from '../checkers/list-append.ts';
import { demand, type Workload, type WorkloadContext, type WorkloadRun } from '../contract.ts';
import type { Random } from '../virtual/random.ts';
import { Actor, actors } from './kit/actor.ts';
import { attempt } from './kit/attempt.ts';
import { Lists, stepWith } from './kit/lists.ts';

const EXPECTED_ERRORS: readonly ErrorCode[] = [
  'CONFLICT',
  'TRANSACTION_ENDED',
  'ABORTED',
  'RESULT_NOT_KEPT',
];

export const interactive: Workload = { name: 'interactive', embeds: true, create };

function create(context: WorkloadContext): WorkloadRun {
  const lists = new Lists(context, 'interactive');

  function transact(
    actor: Actor,
    mode: TransactionMode = actor.random.pick(MODES),
  ): Promise<unknown> {
    const { db, random } = actor;
    const steps = lists.plan(random, mode === 'readonly' ? 0 : 0.6);
    async function call(): Promise<ListStep[]> {
      const tx = await db.begin({ mode });
      const vanishes = random.chance(0.005);
      try {
        if (mode !== 'readonly' && random.chance(0.2)) return await pipeline(tx, steps);
        const done = await runSteps(tx, random, steps, mode !== 'readonly');
        // The reads of a read-only transaction are valid without a commit.
        if (mode === 'readonly' && random.chance(0.5)) return done;
        if (vanishes || random.chance(0.1)) throw new QuorliteError('ABORTED', 'given up');
        await commit(tx, steps);
        return done;
      } finally {
        if (!vanishes) await tx.rollback();
      }
    }
    return lists.record(actor, mode, steps, call, EXPECTED_ERRORS);
  }

  /**
   * A client pinned to one node, with a long timeout. When that leader is deposed, its commit is
   * forwarded to the next.
   */
  async function runPinned(node: number, mode: TransactionMode): Promise<void> {
    const db = context.connect({ nodes: [node], followLeader: false, timeoutMs: 10_000 });
    const actor = new Actor(context, `${mode} at ${node}`, db);
    while (context.running) {
      await actor.rest();
      await transact(actor, mode);
    }
  }

  /**
   * A leader that does not know the transaction must use the log to decide the outcome of a commit
   * with writes.
   */
  async function commit(tx: InteractiveTransaction, steps: readonly ListStep[]): Promise<void> {
    const writes = steps.some((step) => 'value' in step);
    await tx.commit().catch((error: QuorliteError) => {
      const isGuess = error.outcome === 'unknown' && /does not have it/.test(error.message);
      demand(
        !writes || !isGuess,
        () => `a commit was rejected without going through the log: ${error.message}`,
      );
      throw error;
    });
  }

  /** Sends all statements and the commit without awaiting any of them. */
  async function pipeline(
    tx: InteractiveTransaction,
    steps: readonly ListStep[],
  ): Promise<ListStep[]> {
    const statements = Promise.all(steps.map((step) => tx.execute(lists.sqlOf(step))));
    statements.catch(() => {});
    await commit(tx, steps);
    context.count('pipelined');
    return (await statements).map(({ rows }, at) => stepWith(steps[at]!, rows[0]?.['list']));
  }

  async function runSteps(
    tx: InteractiveTransaction,
    random: Random,
    steps: readonly ListStep[],
    mayWrite: boolean,
  ): Promise<ListStep[]> {
    const done: ListStep[] = [];
    for (const step of steps) {
      if (mayWrite && random.chance(0.2)) await random.pick([undo, failStatement])(tx, random);
      const { rows } = await tx.execute(lists.sqlOf(step));
      done.push(stepWith(step, rows[0]?.['list']));
      await context.sleep(random.chance(0.05) ? 300 : random.below(5));
    }
    return done;
  }

  /** Appends values that are in no history, and rolls them back. */
  async function undo(tx: InteractiveTransaction, random: Random): Promise<void> {
    await tx.savepoint('before');
    for (const step of lists.plan(random, 1)) await tx.execute(lists.sqlOf(step));
    await tx.rollbackTo('before');
    context.count('savepoints');
  }

  async function failStatement(tx: InteractiveTransaction, random: Random): Promise<void> {
    const call = tx.execute(lists.failing(random, ['ABORT', 'FAIL']));
    const result = await attempt(context, call, [...EXPECTED_ERRORS, 'SQL_CONSTRAINT']);
    demand(result.ending === 'fail', () => `a statement that must fail is ${result.ending}`);
    if (result.error.code !== 'SQL_CONSTRAINT') throw result.error;
    demand(tx.isOpen, () => 'a statement that failed has aborted its transaction');
  }

  return {
    setup: () => lists.setup(),
    actors: [
      ...actors(context, 'talker', 3, transact),
      ...context.nodes.flatMap((node) => [
        () => runPinned(node, 'readonly'),
        () => runPinned(node, 'deferred'),
      ]),
      ...actors(context, 'other', 1, (actor) =>
        actor.random.chance(0.5) ? lists.transact(actor) : lists.read(actor),
      ),
    ],
    check: () => lists.check(),
  };
}
