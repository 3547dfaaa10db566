/**
 * Writes that hardly pause, so that faults meet them at every stage, and logs and checkpoints have work. Oracle: at every
 * node each acknowledged write is there once, and none that was refused.
 */
import type {
  Workload,
  WorkloadContext,
  WorkloadRun,
} from '../../../src/tools/simulator/contract.ts';
import { clientsAtEachNode } from '../../../src/tools/simulator/workloads/kit/actor.ts';
import { attempt, eventually } from '../../../src/tools/simulator/workloads/kit/attempt.ts';
import { Ledger } from '../../../src/tools/simulator/workloads/kit/oracles.ts';
import type { Load } from './load.ts';
import type { Site } from './site.ts';

/** This many acknowledged writes count as progress. */
const PROGRESS_WRITES = 20;
const WRITERS = 4;
const TIMEOUTS_MS = [500, 3000, 20_000];
/** Rows of ballast that are overwritten in turn: the log grows, the database does not. */
const BALLAST_ROWS = 100;

/** Counts `acknowledged`. */
export const steadyWrites: Workload = { name: 'steady', create };

/** Resolves when further steady writes have been acknowledged. */
export async function untilProgress(site: Site, load: Load): Promise<void> {
  const acknowledged = (): number => load.counts.get(`${steadyWrites.name} acknowledged`) ?? 0;
  const wanted = acknowledged() + PROGRESS_WRITES;
  await site.until('writes are acknowledged', () => acknowledged() >= wanted);
}

function create(context: WorkloadContext): WorkloadRun {
  const ledger = new Ledger();

  async function write(writer: number): Promise<void> {
    const random = context.random.split(`writer ${writer}`);
    const db = context.connect({ followLeader: writer % 2 === 0 });
    while (context.running) {
      const id = ledger.next();
      const ballast = 'x'.repeat(random.pick([10, 1000, 8000]));
      const statements = [
        { sql: 'INSERT INTO steady VALUES (?, random(), unixepoch())', params: [id] },
        { sql: 'REPLACE INTO steady_ballast VALUES (?, ?)', params: [id % BALLAST_ROWS, ballast] },
      ];
      const call = db.txn(statements, { timeoutMs: random.pick(TIMEOUTS_MS) });
      const result = await attempt(context, call);
      ledger.note(id, result);
      context.count({ ok: 'acknowledged', fail: 'failed', unknown: 'unknown' }[result.ending]);
      await context.sleep(random.below(60));
    }
  }

  return {
    async setup() {
      await context.connect().batch(`CREATE TABLE steady (id, chance, time);
        CREATE TABLE steady_ballast (id INTEGER PRIMARY KEY, ballast)`);
    },
    actors: Array.from({ length: WRITERS }, (_, writer) => () => write(writer)),
    async check() {
      for (const db of clientsAtEachNode(context)) {
        const read = (): Promise<number[]> => db.queryColumn<number>('SELECT id FROM steady');
        ledger.check(await eventually(context, 'a read', read));
      }
    },
  };
}
