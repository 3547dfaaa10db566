/**
 * Many short transactions of embedded clients, so that the write lock moves between nodes all the time. Each appends rows with
 * the current time to one journal. Most never see their rows, and commit although they were overtaken.
 * Oracle: the journal has each transaction once, its times never decrease, and every count of its rows is strictly
 * serializable. Without faults, no holder of the lock fails, and the times are those of the majority's clocks.
 */
import type { InteractiveTransaction } from '../../../src/client/interactive/contract.ts';
import {
  demand,
  type Workload,
  type WorkloadContext,
  type WorkloadRun,
} from '../../../src/tools/simulator/contract.ts';
import { type Actor, actors } from '../../../src/tools/simulator/workloads/kit/actor.ts';
import { columnOf } from '../../../src/tools/simulator/workloads/kit/attempt.ts';
import { demandEqual, Ledger } from '../../../src/tools/simulator/workloads/kit/oracles.ts';
import { SMALL_BUDGETS } from '../../../src/tools/simulator/workloads/long-writes.ts';
import { amendError, type ErrorCode, QuorliteError } from '../../../src/util/error.ts';
import * as Since from '../../../src/wire/since.ts';
import { MODES, type TransactionMode } from '../../../src/wire/transaction-steps.ts';

const SCHEMA = `
  CREATE TABLE journal (n PRIMARY KEY, id, at) WITHOUT ROWID;
  CREATE TABLE journal_ids (n INTEGER PRIMARY KEY, id)`;
const NOW = "CAST(round(unixepoch('subsec') * 1000) AS INTEGER)";
const COUNT = 'SELECT coalesce(max(n), 0) FROM journal';
/** Exceeds the budget of an ordinary write, but takes little time. */
const LONG = "SELECT sum(instr(zeroblob(1000000 + value), x'00')) FROM generate_series(1, 5)";
const WRITER_MODES = ['immediate', 'immediate', 'immediate', 'deferred', 'concurrent'] as const;
const EXPECTED: readonly ErrorCode[] = ['CONFLICT', 'TRANSACTION_ENDED', 'RESULT_NOT_KEPT'];
/** A correction sets the date back by over a minute. Some of that may pass between two commits. */
const CORRECTION_MS = 30_000;
/** Covers the tolerance for clocks, and their drift during a run. */
const DATE_ERROR_MS = 5000;

type Row = [n: number, id: number, at: number];

/** A call that has succeeded, with true times. */
interface Call {
  readonly id: number;
  readonly mode: string;
  readonly beganAt: number;
  endedAt: number;
  /** The length of the journal that it saw before its own rows. */
  count?: number;
  /** The row that it saw of its own. */
  row?: Row;
  /** An id from a sequence. */
  drawn?: number;
  /** The write that its client had sent just before. */
  follows?: number | undefined;
}

export const loansWorkload: Workload = {
  name: 'loans',
  level: Since.sequences,
  embeds: true,
  create,
};

function append(id: number): string {
  return `INSERT INTO journal SELECT coalesce(max(n), 0) + 1, ${id}, ${NOW} FROM journal`;
}

/** A transaction that fails before its commit has no effect, whatever happened to the step. */
function notApplied(error: unknown): never {
  throw error instanceof QuorliteError ? amendError(error, { outcome: 'not-applied' }) : error;
}

function create(context: WorkloadContext): WorkloadRun {
  const { clockJumps, restarts } = context.conditions;
  const faultFree = context.conditions.faultFree && !restarts;
  const hasLongWrites = context.random.chance(0.4);
  const hasSequence = context.random.chance(0.5);
  const ledger = new Ledger();
  const calls: Call[] = [];

  function newCall(mode: string): Call {
    return { id: ledger.next(), mode, beganAt: context.nowMs(), endedAt: Infinity };
  }

  async function finish(actor: Actor, call: Call, running: Promise<unknown>): Promise<void> {
    const result = await actor.attempt(call.mode, running, EXPECTED);
    if (result.ending === 'ok') calls.push(Object.assign(call, { endedAt: context.nowMs() }));
    else if (faultFree && call.mode === 'immediate')
      demand(
        !EXPECTED.includes(result.error.code),
        () => `a holder of the lock failed: ${result.error}`,
      );
    ledger.note(call.id, result);
  }

  /** Without a callback, because that would hide a conflict by running again. */
  async function inTransaction(
    { db }: Actor,
    options: { mode: TransactionMode; slow?: boolean },
    body: (tx: InteractiveTransaction) => Promise<void>,
  ): Promise<void> {
    const tx = await db.begin(options).catch(notApplied);
    try {
      await body(tx).catch(notApplied);
      await tx.commit();
    } finally {
      await tx.rollback();
    }
  }

  /** Long pauses let faults hit open transactions. */
  async function think({ random }: Actor): Promise<void> {
    const longMs = faultFree ? 60 : random.pick([60, 200, 1000]);
    if (random.chance(0.5)) await context.sleep(random.below(random.chance(0.15) ? longMs : 4));
  }

  function transact(actor: Actor, follows?: number): Promise<unknown> {
    const { random } = actor;
    const mode = random.pick(WRITER_MODES);
    const call: Call = { ...newCall(mode), follows };
    const slow = hasLongWrites && random.chance(0.05);
    async function body(tx: InteractiveTransaction): Promise<void> {
      const { id } = call;
      if (random.chance(0.2)) call.count = await tx.queryValue<number>(COUNT);
      else if (random.chance(0.3)) await tx.query('SELECT 1');
      await think(actor);
      if (random.chance(0.2)) {
        const sql = `${append(id)} RETURNING json_array(n, id, at)`;
        call.row = JSON.parse(await tx.queryValue<string>(sql));
      } else await tx.execute(append(id));
      if (hasSequence && random.chance(0.3))
        call.drawn = await tx.queryValue(`INSERT INTO journal_ids (id) VALUES (${id}) RETURNING n`);
      if (slow) await tx.query(LONG);
      // A counter could fail the commit, so the next holder must wait for it. An upgrade begins below the level for that.
      if (!restarts && random.chance(0.2)) await tx.addToCommit({ counter: 'loans', add: 1 });
      await think(actor);
      if (random.chance(0.3)) await tx.execute(append(-id));
    }
    return finish(actor, call, inTransaction(actor, { mode, slow }, body));
  }

  async function read(actor: Actor): Promise<void> {
    const mode = actor.random.pick([...MODES, 'immediate' as const]);
    const call: Call = { id: 0, mode, beganAt: context.nowMs(), endedAt: Infinity };
    const running = inTransaction(actor, { mode }, async (tx) => {
      call.count = await tx.queryValue<number>(COUNT);
      await think(actor);
    });
    const { ending } = await actor.attempt('without writes', running, EXPECTED);
    if (ending === 'ok') calls.push({ ...call, endedAt: context.nowMs() });
  }

  /** The transaction does not wait for the write. */
  async function writeAndTransact(actor: Actor): Promise<unknown> {
    const call = newCall('plain');
    const write = finish(actor, call, actor.db.execute(append(call.id)));
    await context.sleep(1);
    return Promise.all([write, actor.random.chance(0.5) && transact(actor, call.id)]);
  }

  function burst(actor: Actor): Promise<unknown> {
    const { random } = actor;
    async function later(): Promise<void> {
      await context.sleep(random.below(10));
      await random.pick([transact, transact, transact, read, read, writeAndTransact])(actor);
    }
    return Promise.all(Array.from({ length: random.pick([1, 1, 3, 6]) }, later));
  }

  function checkTimes(rows: readonly Row[]): void {
    for (const [before, [n, , at]] of rows.slice(1).entries()) {
      const backMs = rows[before]![2] - at;
      demand(
        backMs <= 0 || (clockJumps && backMs > CORRECTION_MS),
        () => `the time decreases in commit order, by ${backMs} ms at row ${n}`,
      );
    }
  }

  /** `own` has the first row of each call. The date and the true time must advance together. */
  function checkDates(own: ReadonlyMap<number, Row>): void {
    const writers = calls.filter(({ id }) => id !== 0);
    const least = Math.max(...writers.map(({ id, endedAt }) => own.get(id)![2] - endedAt));
    const most = Math.min(...writers.map(({ id, beganAt }) => own.get(id)![2] - beganAt));
    demand(least - most < DATE_ERROR_MS, () => `the date has jumped by ${least - most} ms`);
  }

  function checkOrder(own: ReadonlyMap<number, Row>): void {
    /** The length of the journal that each call began with, and the one that it left. */
    const spans = calls.map((call) => {
      const { id, count, row, mode, follows } = call;
      if (id === 0) return { ...call, from: count!, to: count! };
      const [n] = own.get(id)!;
      demandEqual(`the rows that transaction ${id} has counted`, count ?? n - 1, n - 1);
      demandEqual(`the row that transaction ${id} has seen`, row ?? own.get(id), own.get(id));
      if (faultFree && mode === 'immediate' && own.has(follows ?? 0))
        demand(own.get(follows!)![0] < n, () => `transaction ${id} overtook a write of its client`);
      return { ...call, from: n - 1, to: n };
    });
    for (const { from, beganAt, mode } of spans) {
      const missed = spans.find(({ to, endedAt }) => endedAt < beganAt && to > from);
      demand(
        missed === undefined,
        () => `a ${mode} call saw ${from} rows, after one had finished with ${missed!.to}`,
      );
    }
  }

  async function rowsOf<T>(columns: string, table: string): Promise<T[]> {
    const sql = `SELECT json_array(${columns}) FROM ${table} ORDER BY n`;
    return (await columnOf<string>(context, sql)).map((json) => JSON.parse(json));
  }

  return {
    async setup() {
      const db = context.connect();
      if (hasLongWrites) await db.settings.set(SMALL_BUDGETS);
      await db.batch(SCHEMA, { atomic: true });
      if (hasSequence) await db.sequences.enable('journal_ids');
    },
    actors: actors(context, 'client', context.nodes.length, burst),
    async check() {
      const rows = await rowsOf<Row>('n, id, at', 'journal');
      const firsts = rows.filter(([, id]) => id > 0);
      ledger.check(firsts.map(([, id]) => id));
      const own = new Map(firsts.map((row) => [row[1], row]));
      checkTimes(rows);
      checkOrder(own);
      if (faultFree) checkDates(own);
      const drawn = new Map(await rowsOf<[number, number]>('id, n', 'journal_ids'));
      for (const call of calls)
        demandEqual(`the id that transaction ${call.id} drew`, call.drawn, drawn.get(call.id));
    },
  };
}
