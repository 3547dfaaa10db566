/**
 * Makes every kind of row change, in transactions that may be large or fail, while listeners
 * disconnect and resume.
 * Oracle: all listeners and a webhook receive the same sequence, and its replay equals the table at
 * every index that was read.
 */
import type { Client } from '../../../client/contract.ts';
import type { ChangeEvent } from '../../../client/modules/changes/client.ts';
import type { Consistency } from '../../../node/contract.ts';
import type { ErrorCode } from '../../../util/error.ts';
import { demand, type Workload, type WorkloadContext, type WorkloadRun } from '../contract.ts';
import type { Random } from '../virtual/random.ts';
import { type Actor, actors } from './kit/actor.ts';
import { attempt, eventually, unlessTooOld } from './kit/attempt.ts';
import { demandEqual } from './kit/oracles.ts';
import { Sequence } from './kit/sequence.ts';
import { inTransaction, TRANSACTION_ERRORS } from './kit/transactions.ts';
import { WebhookReceiver } from './kit/webhook-receiver.ts';

const TABLES = ['goods'];
const SECRET = 'that nobody checks here';
const IDS = 12;
/** More changes than one event holds. */
const MANY = 300;
/** The id of the row that marks the end of the feed. */
const LAST = -1;

interface Good {
  readonly id: number;
  readonly price: number;
}

interface Reading {
  readonly index: number;
  readonly rows: readonly unknown[];
}

export const feed: Workload = { name: 'feed', create };

function anyChange(random: Random): string {
  const [id, other, price] = [random.below(IDS), random.below(IDS), random.below(1000)];
  if (random.chance(0.004)) {
    const numbers = `WITH RECURSIVE n (i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n LIMIT ${MANY})`;
    return `${numbers} INSERT INTO goods SELECT 100 + i, i FROM n; DELETE FROM goods WHERE id > 100`;
  }
  return random.pick([
    `INSERT INTO goods VALUES (${id}, ${price})`,
    `REPLACE INTO goods VALUES (${id}, ${price})`,
    `INSERT INTO goods VALUES (${id}, 0) ON CONFLICT DO UPDATE SET price = price + 1`,
    `UPDATE goods SET price = abs(random() % 1000) WHERE id % 4 = ${id % 4}`,
    `UPDATE OR FAIL goods SET id = id + 1 WHERE id >= ${id} AND id < ${IDS}`,
    `UPDATE OR REPLACE goods SET id = ${other} WHERE id = ${id}`,
    `DELETE FROM goods WHERE id = ${id}`,
    `INSERT INTO discounts VALUES (${id})`,
  ]);
}

function create(context: WorkloadContext): WorkloadRun {
  const sequence = new Sequence<ChangeEvent<Good>>();
  const readings: Reading[] = [];
  const hook = new WebhookReceiver(context);
  const url = context.serve?.(hook.receive);
  /** The feed is followed from this index on. */
  let start = 0;

  function write(actor: Actor): Promise<unknown> {
    const { db, random } = actor;
    const script = Array.from({ length: random.between(1, 3) }, () => anyChange(random)).join(';');
    const call = db.batch(script, { atomic: random.chance(0.7) });
    return actor.attempt('writes', call, ['SQL_CONSTRAINT']);
  }

  /** Statements that fail or are rolled back to a savepoint must not appear in the feed. */
  function writeInteractively(actor: Actor): Promise<unknown> {
    const ends: ErrorCode[] = ['SQL_CONSTRAINT', ...TRANSACTION_ERRORS];
    const call = inTransaction(actor.db, async (tx) => {
      for (const undoes of [false, true, false]) {
        if (undoes) await tx.savepoint('before');
        await attempt(context, tx.batch(anyChange(actor.random)), ends);
        if (undoes) await tx.rollbackTo('before');
      }
    });
    return actor.attempt('transactions', call, ends);
  }

  async function read(db: Client, consistency?: Consistency): Promise<void> {
    readings.push(
      await db.queryRaw('SELECT id, price FROM goods ORDER BY id', [], { consistency }),
    );
  }

  async function listen(actor: Actor): Promise<void> {
    const { after, receive: hear } = sequence.resume(actor.random);
    const signal = actor.signalAfter(actor.random.between(500, 6000));
    const options = { tables: TABLES, after: after || start, signal };
    for await (const event of actor.db.changes<Good>(options)) {
      hear(event);
      context.count('heard');
    }
  }

  async function replay(db: Client): Promise<void> {
    const copy = new Map<number, Good>();
    const due = readings.sort((a, b) => b.index - a.index);
    const { receive: hear } = sequence.resume();
    for await (const event of db.changes<Good>({ tables: TABLES, after: start })) {
      hear(event);
      while (due.length > 0 && due.at(-1)!.index < event.index) compare(copy, due.pop()!);
      apply(copy, event);
      if (copy.has(LAST)) return;
    }
  }

  return {
    async setup() {
      const db = context.connect();
      await db.settings.set({ changeMs: 7 * 86_400_000 });
      const { index } = await db.batch(`
        CREATE TABLE goods (id INTEGER PRIMARY KEY, price INTEGER);
        CREATE TABLE discounts (good);
        CREATE TRIGGER discounting AFTER INSERT ON discounts
          BEGIN UPDATE goods SET price = price / 2 WHERE id = new.good; END`);
      start = index;
      if (url)
        await db.webhooks.set('goods', { url, secret: SECRET, tables: TABLES, after: start });
    },
    actors: [
      ...actors(context, 'writer', 3, (actor) =>
        actor.random.pick([write, write, write, writeInteractively])(actor),
      ),
      ...actors(context, 'reader', 1, (actor) =>
        actor.attempt('readings', unlessTooOld(read(actor.db, actor.anyConsistency()))),
      ),
      ...actors(context, 'listener', 2, (actor) => actor.follow(listen(actor))),
    ],
    async check() {
      const db = context.connect();
      await eventually(context, 'a read', () => read(db));
      await eventually(context, 'a write', () =>
        db.execute(`REPLACE INTO goods VALUES (${LAST}, 0)`),
      );
      await replay(db);
      if (url) await hook.check(sequence.events);
    },
  };
}

function apply(copy: Map<number, Good>, { id, changes }: ChangeEvent<Good>): void {
  for (const change of changes) {
    demand('key' in change, () => `event ${id} has no rows: ${JSON.stringify(change)}`);
    if ('before' in change) {
      demandEqual(`the row before event ${id}`, change.before, copy.get(change.before.id));
      copy.delete(change.before.id);
    }
    if ('after' in change) {
      demand(!copy.has(change.after.id), () => `event ${id} adds a row that already exists`);
      copy.set(change.after.id, change.after);
    }
  }
}

function compare(copy: ReadonlyMap<number, Good>, { index, rows }: Reading): void {
  const replayed = [...copy.values()].sort((a, b) => a.id - b.id);
  demandEqual(
    `the replay up to index ${index}`,
    replayed.map(({ id, price }) => [id, price]),
    rows,
  );
}
