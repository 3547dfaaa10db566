/**
 * Bounded counters, and a counter that numbers rows in transactions that may fail. Oracles:
 * linearizability, gapless numbers, and expiry that is never early.
 */
import { ref } from '../../../client/ref.ts';
import { History } from '../checkers/history.ts';
import { checkLinearizable, ILLEGAL, type Model } from '../checkers/linearizable.ts';
import { demand, type Workload, type WorkloadContext, type WorkloadRun } from '../contract.ts';
import { type Actor, actors } from './kit/actor.ts';
import { columnOf, eventually, keepsTtls, slackMs } from './kit/attempt.ts';
import { demandEqual, demandGood, Ledger } from './kit/oracles.ts';

/**
 * Calls move to a new counter after this many, so that an unknown outcome can explain only nearby
 * calls.
 */
const CALLS_PER_COUNTER = 30;
const BOUNDS = { min: -2, max: 6 };

interface Input {
  readonly name: string;
  readonly kind: 'get' | 'add' | 'set' | 'delete';
  readonly amount: number;
}

/** The resulting value, and whether an `add` was applied. */
type Output = readonly [value: number, changed?: boolean];

const COUNTER: Model<number, Input, Output> = {
  initial: 0,
  keyOf: ({ name }) => name,
  step(state, { kind, amount }, output) {
    const fits = state + amount >= BOUNDS.min && state + amount <= BOUNDS.max;
    const next = { get: state, add: fits ? state + amount : state, set: amount, delete: 0 }[kind];
    return output === undefined || (output[0] === next && (output[1] ?? fits) === fits)
      ? next
      : ILLEGAL;
  },
};

export const counters: Workload = { name: 'counters', create };

function create(context: WorkloadContext): WorkloadRun {
  const history = new History<Input, Output>();
  const ledger = new Ledger();
  let limiters = 0;

  function count(actor: Actor): Promise<unknown> {
    const name = `bounded:${Math.floor(history.calls.length / CALLS_PER_COUNTER)}`;
    const kind = actor.random.pick(['get', 'get', 'add', 'add', 'add', 'set', 'delete'] as const);
    const amount = kind === 'add' || kind === 'set' ? actor.random.pick([-2, 1, 3]) : 0;
    const counter = actor.db.counter(name);
    return actor.record(`${kind}s`, history, { name, kind, amount }, async (): Promise<Output> => {
      if (kind === 'get') return [Number(await counter.get())];
      if (kind === 'set') return [Number((await counter.set(amount)).value)];
      if (kind === 'delete') return [Number((await counter.delete()).value)];
      const { value, changed } = await counter.add(amount, BOUNDS);
      return [Number(value), changed];
    });
  }

  /**
   * Some transactions fail in SQL after the increment. Others fail at a bound, after another
   * counter's increment.
   */
  async function number(actor: Actor): Promise<void> {
    const id = ledger.next();
    const params = [ref(0, 'value'), actor.random.chance(0.15) ? null : id];
    const call = actor.db.txn([
      { counter: 'invoices', add: 1 },
      { counter: 'stock', add: actor.random.pick([-1, 1, 1]), min: 0 },
      { sql: 'INSERT INTO invoices VALUES (?, ?)', params },
    ]);
    ledger.note(id, await actor.attempt('numbers', call, ['SQL_CONSTRAINT', 'EXPECTATION_FAILED']));
  }

  /** A later `add` does not extend the TTL, so all limiters expire. */
  async function limit(actor: Actor): Promise<void> {
    const counter = actor.db.counter(`limiter:${++limiters}`);
    const ttlMs = actor.random.between(100, 2000);
    const safeUntil = context.nowMs() + ttlMs - slackMs(context, ttlMs);
    if ((await actor.attempt('limiters', counter.add(1, { ttlMs }))).ending !== 'ok') return;
    await context.sleep(actor.random.below(ttlMs));
    const second = await actor.attempt('limiters', counter.add(1, { ttlMs }));
    if (second.ending !== 'ok' || context.nowMs() >= safeUntil || !keepsTtls(context)) return;
    demand(second.value.value === 2, () => `a counter expired before its TTL of ${ttlMs} ms`);
  }

  return {
    async setup() {
      await context.connect().execute('CREATE TABLE invoices (number, write NOT NULL)');
    },
    actors: [
      ...actors(context, 'counter', 4, count),
      ...actors(context, 'clerk', 2, (actor) => actor.random.pick([number, number, limit])(actor)),
    ],
    async check() {
      const db = context.connect();
      for (const name of new Set(history.calls.map(({ input }) => input.name))) {
        const call = history.begin({ name, kind: 'get', amount: 0 });
        call.ok([Number(await eventually(context, 'a read', () => db.counter(name).get()))]);
      }
      demandGood(checkLinearizable(COUNTER, history.calls));
      const listLimiters = (): Promise<unknown[]> => db.counters({ prefix: 'limiter:' });
      await eventually(
        context,
        'the expiry of limiters',
        listLimiters,
        ({ length }) => length === 0,
      );
      const last = await eventually(context, 'a read', () => db.counter('invoices').get());
      const numbers = await columnOf(context, 'SELECT number FROM invoices');
      const gapless = Array.from({ length: Number(last) }, (_, at) => at + 1);
      demandEqual('numbers of invoices', numbers, gapless);
      ledger.check(await columnOf(context, 'SELECT write FROM invoices'));
    },
  };
}
