/**
 * Live queries follow a view while transactions change two rows each.
 * Oracle: each result is the committed state at its index. The first result is linearizable, later
 * ones never go back, and each diff matches the previous result. The final state arrives without a
 * further write.
 */
import type { LiveQuery, LiveRows } from '../../../client/live/contract.ts';
import { demand, type Workload, type WorkloadContext, type WorkloadRun } from '../contract.ts';
import { Actor, actors } from './kit/actor.ts';
import { columnOf, eventually } from './kit/attempt.ts';
import { demandEqual, Ledger } from './kit/oracles.ts';
import { inTransaction, TRANSACTION_ERRORS } from './kit/transactions.ts';

const IDS = [0, 1, 2, 3, 4, 5, 6];
const QUERY = 'SELECT id, write FROM shown ORDER BY id';

interface Cell {
  readonly id: number;
  readonly write: number;
}

type AtIndex<T> = readonly [index: number, what: T];

export const live: Workload = { name: 'live', create };

/** The rows that a write sets to its number. */
function idsOf(write: number): number[] {
  return [write % IDS.length, (3 * write + 1) % IDS.length];
}

/** The view's content initially and after each write. */
function statesAfter(writes: readonly number[]): string[] {
  const cells = IDS.map((id) => ({ id, write: 0 }));
  return [0, ...writes].map((write) => {
    for (const id of idsOf(write)) cells[id] = { id, write };
    return JSON.stringify(cells.filter((cell) => cell.write % 3 > 0));
  });
}

function checkDifferences(before: readonly Cell[], rows: LiveRows<Cell>): void {
  const old = ({ id }: Cell): Cell | undefined => before.find((cell) => cell.id === id);
  const sorted = (cells: readonly Cell[]): Cell[] => [...cells].sort((a, b) => a.id - b.id);
  demandEqual(
    'added, changed and removed rows',
    [rows.added, rows.changed, rows.removed].map(sorted),
    [
      rows.filter((cell) => !old(cell)),
      rows.filter((cell) => old(cell) && old(cell)!.write !== cell.write),
      before.filter(({ id }) => !rows.some((cell) => cell.id === id)),
    ],
  );
}

function create(context: WorkloadContext): WorkloadRun {
  const ledger = new Ledger();
  const acknowledged: AtIndex<number>[] = [];
  const results: AtIndex<string>[] = [];
  /** Queries that stay open from setup on, with their latest results. */
  const lasting = new Map<LiveQuery<Cell>, string>();
  const loops: Promise<void>[] = [];

  async function write(actor: Actor): Promise<void> {
    const id = ledger.next();
    const script = [
      ...idsOf(id).map((cell) => `UPDATE cells SET write = ${id} WHERE id = ${cell}`),
      `INSERT INTO cell_writes VALUES (${id})`,
    ].join(';');
    const call: Promise<{ readonly index: number }> = actor.random.chance(0.2)
      ? inTransaction(actor.db, (tx) => tx.batch(script))
      : actor.db.batch(script);
    const result = await actor.attempt('writes', call, TRANSACTION_ERRORS);
    ledger.note(id, result);
    if (result.ending === 'ok') acknowledged.push([result.value.index, id]);
  }

  async function follow(
    query: LiveQuery<Cell>,
    before: LiveRows<Cell> | null = null,
  ): Promise<void> {
    let floor = before?.index ?? acknowledged.at(-1)?.[0] ?? 0;
    for await (const rows of query) {
      demand(rows.index >= floor, () => `a result as of index ${rows.index}, after ${floor}`);
      checkDifferences(before ?? [], rows);
      results.push([rows.index, JSON.stringify(rows)]);
      if (lasting.has(query)) lasting.set(query, JSON.stringify(rows));
      context.count('results');
      [before, floor] = [rows, rows.index];
    }
  }

  function visit(actor: Actor): Promise<void> {
    const signal = actor.signalAfter(actor.random.between(200, 4000));
    return actor.follow(follow(actor.db.live<Cell>(QUERY, [], { key: 'id', signal })));
  }

  function checkResults(writes: readonly number[]): void {
    const states = statesAfter(writes);
    const positions = acknowledged.map(([index, id]) => ({ index, place: writes.indexOf(id) + 1 }));
    for (const [at, rows] of results) {
      const least = Math.max(
        0,
        ...positions.flatMap(({ index, place }) => (index <= at ? [place] : [])),
      );
      const beyond = Math.min(
        ...positions.flatMap(({ index, place }) => (index > at ? [place] : [])),
      );
      const possible = states.slice(least, beyond);
      demand(possible.includes(rows), () => `at index ${at} it was ${possible}, not ${rows}`);
    }
  }

  return {
    async setup() {
      await context.connect().batch(`
        CREATE TABLE cells (id INTEGER PRIMARY KEY, write);
        CREATE TABLE cell_writes (id);
        CREATE VIEW shown AS SELECT * FROM cells WHERE write % 3 > 0;
        INSERT INTO cells VALUES ${IDS.map((id) => `(${id}, 0)`)}`);
      for (const name of ['first follower', 'second follower']) {
        const { db } = new Actor(context, name);
        const query = db.live<Cell>(QUERY, [], { key: 'id', timeoutMs: 20_000 });
        lasting.set(query, '[]');
        const loop = follow(query, (await query.next()).value);
        // `check` rethrows the error.
        loop.catch(() => {});
        loops.push(loop);
      }
    },
    actors: [...actors(context, 'writer', 3, write), ...actors(context, 'visitor', 2, visit)],
    async check() {
      const db = context.connect();
      async function outdated(): Promise<string[]> {
        const now = JSON.stringify(await Promise.race([...loops, db.query(QUERY)]));
        return [...lasting.values()].filter((shown) => shown !== now);
      }
      await eventually(context, 'current live queries', outdated, ({ length }) => length === 0);
      for (const query of lasting.keys()) await query.return();
      const writes = await columnOf(context, 'SELECT id FROM cell_writes');
      ledger.check(writes);
      checkResults(writes);
    },
  };
}
