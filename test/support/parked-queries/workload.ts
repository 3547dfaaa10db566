/**
 * A simulator workload with enough live queries on one table that nodes park them, under ordinary and long writes, schema
 * changes and VACUUM. Oracle: after each commit, every parked query of every replica is rerun, and must give the rows
 * that it holds. Every subscriber receives the final state without a further write.
 */
import type { LiveQuery } from '../../../src/client/live/contract.ts';
import { parkedQueries } from '../../../src/node/live/parking.ts';
import type { StateMachine } from '../../../src/state-machine/contract.ts';
import type {
  Workload,
  WorkloadContext,
  WorkloadRun,
} from '../../../src/tools/simulator/contract.ts';
import { type Actor, actors } from '../../../src/tools/simulator/workloads/kit/actor.ts';
import { eventually } from '../../../src/tools/simulator/workloads/kit/attempt.ts';
import { demandEqual } from '../../../src/tools/simulator/workloads/kit/oracles.ts';
import { SMALL_BUDGETS } from '../../../src/tools/simulator/workloads/long-writes.ts';
import type { SqlValue } from '../../../src/wire/value.ts';
import { QUERIES, randomWrite, SCHEMA } from './data.ts';

const UNLIMITED = { deadlineMs: Infinity, maxRows: Infinity, maxBytes: Infinity };
/** It exceeds `hardSteps` in little time, because `instr` is charged for the whole blob. */
export const COSTLY =
  "SELECT sum(instr(zeroblob(1000000 + value), x'00')) FROM generate_series(1, 5)";

export const parkedWorkload: Workload = { name: 'parked', create };

function create(context: WorkloadContext): WorkloadRun {
  const replicas = [...context.nodes, ...(context.observer ? [context.observer] : [])];
  const checkedAt = new WeakMap<StateMachine, number>();
  const shown = new Map<LiveQuery<unknown>, { readonly sql: string; readonly rows: string }>();
  const loops: Promise<void>[] = [];

  function rerunParked(node: number): void {
    const machine = context.replicaAt!(node)?.machine;
    if (!machine || machine.failure) return;
    const { index } = machine.applied;
    if (checkedAt.get(machine) === index) return;
    checkedAt.set(machine, index);
    for (const live of parkedQueries(machine)) {
      if (!live.isCurrent(machine)) continue;
      const rows: SqlValue[][] = [];
      machine.openRead({ ...live.query, ...UNLIMITED }).next(rows, Infinity, Infinity);
      const what = `the parked query ${live.query.sql} of node ${node} at index ${index}`;
      demandEqual(what, live.versions.table.rows, rows);
      context.count(node === context.observer ? 'reruns at the observer' : 'reruns');
    }
  }

  async function subscribe(node: number): Promise<void> {
    const db = context.connect({ nodes: [node], followLeader: false, timeoutMs: 20_000 });
    await eventually(context, 'the schema', () => db.query(QUERIES[0]!));
    for (const sql of QUERIES) {
      const query = db.live(sql, [], { consistency: 'session' });
      shown.set(query, { sql, rows: JSON.stringify((await query.next()).value) });
      const loop = follow(sql, query);
      // `check` rethrows the error.
      loop.catch(() => {});
      loops.push(loop);
    }
  }

  async function follow(sql: string, query: LiveQuery<unknown>): Promise<void> {
    for await (const rows of query) {
      shown.set(query, { sql, rows: JSON.stringify(rows) });
      // The query has no subscriber during this step.
      if (context.random.chance(0.3)) await context.sleep(context.random.below(500));
    }
  }

  function write(actor: Actor): Promise<unknown> {
    const { db, random } = actor;
    if (random.chance(0.02)) return actor.attempt('vacuums', db.execute('VACUUM'));
    const sql = randomWrite(random);
    if (random.chance(0.8)) return actor.attempt('writes', db.batch(sql, { atomic: true }));
    const long = db.batch(`${sql}; ${COSTLY}`, { atomic: true, slow: true });
    return actor.attempt('long writes', long);
  }

  /** A new query may have its first run while a long write holds uncommitted pages. */
  async function visit(actor: Actor): Promise<void> {
    const query = actor.db.live('SELECT sum(n), ? FROM posts', [context.stamp()]);
    await actor.attempt('visits', query.next());
    await query.return();
  }

  return {
    async setup() {
      await context.connect({ database: 'main' }).settings.set(SMALL_BUDGETS);
      await context.connect().batch(SCHEMA, { atomic: true });
      context.always!(() => replicas.forEach(rerunParked));
      await Promise.all(replicas.map(subscribe));
    },
    actors: [...actors(context, 'writer', 3, write), ...actors(context, 'visitor', 3, visit)],
    async check() {
      const db = context.connect();
      async function outdated(): Promise<unknown[]> {
        const current = new Map<string, string>();
        for (const sql of QUERIES)
          current.set(sql, JSON.stringify(await Promise.race([...loops, db.query(sql)])));
        return [...shown.values()].filter(({ sql, rows }) => rows !== current.get(sql));
      }
      await eventually(context, 'current live queries', outdated, ({ length }) => length === 0);
      for (const query of shown.keys()) await query.return();
    },
  };
}
