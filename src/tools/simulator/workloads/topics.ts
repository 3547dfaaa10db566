/**
 * Publishes events alone and in transactions that may fail. Listeners disconnect and resume, and a
 * consumer group handles each event in a transaction.
 * Oracles: an event is published if and only if its transaction commits; all listeners receive one
 * sequence, in real-time order; a read at an event's index finds its row; the group processes each
 * event exactly once.
 */
import type { Client } from '../../../client/contract.ts';
import type { TopicEvent } from '../../../client/modules/topics/client.ts';
import type { GroupEvent } from '../../../client/modules/topics/consume.ts';
import { demand, type Workload, type WorkloadContext, type WorkloadRun } from '../contract.ts';
import { Actor, actors } from './kit/actor.ts';
import { columnOf, eventually } from './kit/attempt.ts';
import { demandEqual, Ledger } from './kit/oracles.ts';
import { Sequence } from './kit/sequence.ts';

const TOPIC = 'orders';
const LEASE_MS = 600;

export const topics: Workload = { name: 'topics', create };

function create(context: WorkloadContext): WorkloadRun {
  const ledger = new Ledger();
  const sequence = new Sequence<TopicEvent<number>>();
  /** Events that were published with a row. */
  const withRow = new Set<number>();
  const acknowledged = new Map<number, { index: number; begunAt: number; endedAt: number }>();

  async function publish(actor: Actor): Promise<void> {
    const { db, random } = actor;
    const [id, begunAt] = [ledger.next(), context.stamp()];
    if (random.chance(0.6)) withRow.add(id);
    const row = { sql: 'INSERT INTO orders VALUES (?)', params: [random.chance(0.2) ? null : id] };
    const call = withRow.has(id)
      ? db.txn([{ topic: TOPIC, notify: id }, row]).then(([sent]) => sent!)
      : db.notify(TOPIC, id);
    const result = await actor.attempt('published', call, ['SQL_CONSTRAINT']);
    ledger.note(id, result);
    if (result.ending === 'ok')
      acknowledged.set(id, { index: result.value.index, begunAt, endedAt: context.stamp() });
  }

  async function listen(actor: Actor): Promise<void> {
    const { db, random } = actor;
    const { after, receive: hear } = sequence.resume(random);
    const signal = actor.signalAfter(random.between(500, 6000));
    for await (const event of db.listen<number>(TOPIC, { after, signal })) {
      hear(event);
      context.count('heard');
      if (withRow.has(event.value) && random.chance(0.2)) await findRow(actor, event);
    }
  }

  async function findRow(actor: Actor, { value, index }: TopicEvent<number>): Promise<void> {
    const options = { consistency: 'session', minIndex: index } as const;
    const call = actor.db.queryColumn('SELECT id FROM orders WHERE id = ?', [value], options);
    const result = await actor.attempt('rows found', call);
    if (result.ending === 'ok') demandEqual('the row of an event', result.value, [value]);
  }

  /** Some consumers hang beyond their lease, and then still try to commit. */
  async function consume(actor: Actor): Promise<void> {
    const { db, random } = actor;
    const hangs = context.running && random.chance(0.3);
    const signal = actor.signalAfter(random.between(500, 3000));
    const options = { ttlMs: LEASE_MS, maxHoldMs: hangs ? 1 : undefined, signal };
    for await (const event of db.consume<number>(TOPIC, 'shipping', options)) {
      if (event.attempt > 1) context.count('redelivered');
      if (hangs) await context.sleep(random.below(2 * LEASE_MS));
      // Leaving the loop releases the event.
      if (random.chance(0.03) || !(await handle(actor, event))) return;
    }
  }

  async function handle(actor: Actor, { receipt, value }: GroupEvent<number>): Promise<boolean> {
    const call = actor.db.txn([
      receipt,
      { sql: 'INSERT INTO shipped VALUES (?)', params: [value] },
    ]);
    return (await actor.attempt('handled', call, ['LOCK_LOST'])).ending === 'ok';
  }

  /** Reads all events up to a final marker with the value 0. */
  async function readAll(db: Client): Promise<readonly TopicEvent<number>[]> {
    await eventually(context, 'a last event', () => db.notify(TOPIC, 0));
    const { receive: hear } = sequence.resume();
    const events: TopicEvent<number>[] = [];
    for await (const event of db.listen<number>(TOPIC, { after: 0 })) {
      hear(event);
      if (event.value === 0) break;
      events.push(event);
    }
    return events;
  }

  function checkOrder(events: readonly TopicEvent<number>[]): void {
    let lastBegin = 0;
    for (const { value, index } of events) {
      const sent = acknowledged.get(value);
      if (sent === undefined) continue;
      demandEqual(`the index of event ${value}`, index, sent.index);
      demand(sent.endedAt > lastBegin, () => `event ${value} is ordered after a later one`);
      lastBegin = Math.max(lastBegin, sent.begunAt);
    }
  }

  async function drain(db: Client): Promise<void> {
    const member = new Actor(context, 'last member', db);
    async function left(): Promise<number> {
      await member.follow(consume(member));
      const [group] = await db.groups({ prefix: `${TOPIC}/` });
      return group ? group.waiting + group.taken : 1;
    }
    await eventually(context, 'a group without work', left, (count) => count === 0);
  }

  return {
    async setup() {
      await context.connect().batch('CREATE TABLE orders (id NOT NULL); CREATE TABLE shipped (id)');
    },
    actors: [
      ...actors(context, 'publisher', 2, publish),
      ...actors(context, 'listener', 2, (actor) => actor.follow(listen(actor))),
      ...actors(context, 'member', 2, (actor) => actor.follow(consume(actor))),
    ],
    async check() {
      const db = context.connect();
      const events = await readAll(db);
      const values = events.map(({ value }) => value);
      ledger.check(values);
      checkOrder(events);
      const rows = await columnOf(context, 'SELECT id FROM orders');
      demandEqual(
        'rows against events',
        rows,
        values.filter((value) => withRow.has(value)),
      );
      await drain(db);
      const shipped = await columnOf(context, 'SELECT id FROM shipped WHERE id > 0 ORDER BY id');
      demandEqual(
        'work of the group',
        shipped,
        values.sort((a, b) => a - b),
      );
    },
  };
}
