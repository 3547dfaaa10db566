/**
 * A lock and a semaphore, whose holders and elected leaders write with fencing tokens. Some stop
 * renewing and keep writing.
 * Oracles: by the holders' own view, they never exceed the permits; no lease expires early; fencing
 * tokens increase; an earlier holder never writes after a later one.
 */
import type { Lock } from '../../../client/modules/locks/client.ts';
import { demand, type Workload, type WorkloadContext, type WorkloadRun } from '../contract.ts';
import { type Actor, actors } from './kit/actor.ts';
import { columnOf, eventually, neverExpiresEarly, slackMs } from './kit/attempt.ts';
import { Ascending, Ledger } from './kit/oracles.ts';

const PERMITS = { mutex: 1, semaphore: 2 };

/** The period in which a holder could rely on its lock, in milliseconds. */
interface Tenure {
  readonly key: keyof typeof PERMITS;
  readonly token: number;
  readonly from: number;
  until: number;
  /** The time of its first fenced-off write. */
  refusedAt: number;
}

export const locks: Workload = { name: 'locks', create };

function create(context: WorkloadContext): WorkloadRun {
  const ledger = new Ledger();
  const tokens = new Ascending('token');
  const tenures: Tenure[] = [];

  async function hold(actor: Actor): Promise<void> {
    const { db, random } = actor;
    const key = random.pick(['mutex', 'semaphore'] as const);
    const ttlMs = random.pick([300, 1000, 2500]);
    const hangs = random.chance(0.15);
    // A hanging holder stops renewing immediately, or after one renewal.
    const maxHoldMs = hangs ? random.pick([1, ttlMs / 2]) : undefined;
    const options = { ttlMs, permits: PERMITS[key], maxHoldMs };
    const given = tokens.ask();
    async function work(lock: Lock): Promise<Tenure> {
      given(lock.token);
      const tenure = follow(key, lock, ttlMs);
      for (let left = random.between(1, 2); left > 0; left--) {
        await context.sleep(random.below(hangs || random.chance(0.15) ? 1.5 * ttlMs : 20));
        await write(actor, lock, tenure);
      }
      return tenure;
    }
    if (random.chance(0.15)) {
      const call = db.lead(key, work, { ...options, signal: actor.signalAfter(3000) });
      await actor.attempt('leads', call, ['ABORTED']);
      return;
    }
    const call = db.lock(key, { ...options, waitMs: random.pick([0, 2000]) });
    const result = await actor.attempt('locks', call, ['LOCK_HELD', 'LOCK_LOST']);
    if (result.ending !== 'ok') return;
    const tenure = await work(result.value);
    await result.value.release();
    if (!random.chance(0.3)) return;
    await context.sleep(random.below(100));
    await write(actor, result.value, tenure);
  }

  function follow(key: Tenure['key'], { token, signal }: Lock, ttlMs: number): Tenure {
    const tenure = { key, token, from: context.nowMs(), until: Infinity, refusedAt: Infinity };
    function end(): void {
      tenure.until = context.nowMs() - slackMs(context, ttlMs);
    }
    if (signal.aborted) end();
    else signal.addEventListener('abort', end);
    tenures.push(tenure);
    return tenure;
  }

  async function write(actor: Actor, lock: Lock, tenure: Tenure): Promise<void> {
    const id = ledger.next();
    const sql = 'INSERT INTO fenced VALUES (?, ?, ?)';
    const call = actor.db.txn([{ sql, params: [id, lock.key, lock.token] }], { lock });
    const result = await actor.attempt('writes', call, ['LOCK_LOST']);
    ledger.note(id, result);
    if (result.ending === 'ok')
      demand(
        tenure.refusedAt === Infinity,
        () => `fencing token ${lock.token} wrote after it lost the lock`,
      );
    else if (result.error.code === 'LOCK_LOST') {
      tenure.refusedAt = Math.min(tenure.refusedAt, context.nowMs());
      context.count('fenced off');
    }
  }

  function checkTenures(): void {
    for (const one of tenures) {
      const { key, from, until, refusedAt } = one;
      demand(refusedAt >= until, () => `a lease expired early: ${JSON.stringify(one)}`);
      const holders = tenures.filter(
        (any) => any.key === key && any.from <= from && from < any.until,
      );
      demand(holders.length <= PERMITS[key], () => `too many holders: ${JSON.stringify(holders)}`);
    }
  }

  return {
    async setup() {
      await context.connect().execute('CREATE TABLE fenced (write, key, token)');
    },
    actors: actors(context, 'holder', 6, hold),
    async check() {
      const db = context.connect();
      await eventually(
        context,
        'free locks',
        () => db.locks(),
        (held) => !held.some(({ key }) => key in PERMITS),
      );
      if (neverExpiresEarly(context)) checkTenures();
      const writers = await columnOf(context, "SELECT token FROM fenced WHERE key = 'mutex'");
      for (const [at, token] of writers.entries())
        demand(
          token >= (writers[at - 1] ?? 0),
          () => `token ${token} wrote after ${writers[at - 1]}`,
        );
      ledger.check(await columnOf(context, 'SELECT write FROM fenced'));
    },
  };
}
