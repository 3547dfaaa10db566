/** Rows that are read, written and swapped (compare-and-set), by every kind of linearizable read. Oracle: linearizability. */
import type { Client } from '../../../client/contract.ts';
import { History } from '../checkers/history.ts';
import { checkRegisters, type RegisterInput, type RegisterOutput } from '../checkers/register.ts';
import type { Workload, WorkloadContext, WorkloadRun } from '../contract.ts';
import { type Actor, actors, clientsAtEachNode } from './kit/actor.ts';
import { eventually } from './kit/attempt.ts';
import { demandGood } from './kit/oracles.ts';

const KEYS = [0, 1];
const READ = 'SELECT value FROM registers WHERE key = ?';
const WRITE = 'UPDATE registers SET value = ? WHERE key = ?';

const READERS: readonly ((db: Client, key: number) => Promise<number>)[] = [
  (db, key) => db.queryValue<number>(READ, [key]),
  (db, key) => db.queryValue<number>(READ, [key], { cache: true }),
  async (db, key) => (await db.run<{ value: number }>(READ, [key])).rows[0]!.value,
  async (db, key) => {
    for await (const { value } of db.stream<{ value: number }>(READ, [key])) return value;
    return Number.NaN;
  },
];

export const register: Workload = { name: 'register', embeds: true, create };

function create(context: WorkloadContext): WorkloadRun {
  const history = new History<RegisterInput, RegisterOutput>();
  const written = KEYS.map(() => 0);
  let values = 0;

  function read(actor: Actor, key: number): Promise<unknown> {
    const reader = actor.random.pick(READERS);
    return actor.record('reads', history, { kind: 'read', key }, () => reader(actor.db, key));
  }

  function write(actor: Actor, key: number): Promise<unknown> {
    const value = ++values;
    return actor.record('writes', history, { kind: 'write', key, value }, async () => {
      const { rowsAffected } = await actor.db.execute(WRITE, [value, key]);
      written[key] = value;
      return rowsAffected === 1;
    });
  }

  function swap(actor: Actor, key: number): Promise<unknown> {
    const [from, value] = [written[key]!, ++values];
    return actor.record('swaps', history, { kind: 'swap', key, from, value }, async () => {
      const [before, update] = await actor.db.txn([
        { sql: READ, params: [key] },
        { sql: `${WRITE} AND value = ?`, params: [value, key, from] },
      ]);
      if (update!.rowsAffected === 0) return Number(before!.rows[0]!['value']);
      written[key] = value;
      return true;
    });
  }

  return {
    async setup() {
      await context.connect().batch(`
        CREATE TABLE registers (key INTEGER PRIMARY KEY, value INTEGER NOT NULL);
        INSERT INTO registers VALUES ${KEYS.map((key) => `(${key}, 0)`)}`);
    },
    actors: [
      ...actors(context, 'writer', 3, (actor) =>
        actor.random.pick([read, write, swap])(actor, actor.random.pick(KEYS)),
      ),
      // Readers never block on a write, so they keep calling a node that has lost its quorum.
      ...actors(context, 'reader', 3, (actor) => read(actor, actor.random.pick(KEYS))),
    ],
    async check() {
      for (const db of clientsAtEachNode(context)) {
        for (const key of KEYS) {
          const call = history.begin({ kind: 'read', key });
          call.ok(await eventually(context, 'a read', () => db.queryValue<number>(READ, [key])));
        }
      }
      demandGood(checkRegisters(history.calls));
    },
  };
}
