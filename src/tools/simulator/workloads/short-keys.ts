/**
 * Writes with short keys from clients whose clocks disagree, under a budget that they fill. A refused write is sent again with
 * an ordinary key. Delayed duplicates arrive during the faults, and after their records have been dropped.
 * Oracle: each write takes effect at most once, and never if it was `not-applied`.
 */
import { SHORT_KEY_RETRY_MS, shortKey } from '../../../wire/short-key.ts';
import type { Workload, WorkloadContext, WorkloadRun } from '../contract.ts';
import { type Actor, actors } from './kit/actor.ts';
import { type Attempt, attempt, columnOf, neverExpiresEarly } from './kit/attempt.ts';
import { Ledger } from './kit/oracles.ts';

const ORDER = 'INSERT INTO short_orders VALUES (?)';
/** The dates at which the clients' clocks start. The last one is far ahead of the cluster's. */
const CLOCKS = [0, 3_600_000, 3_600_500, 3_600_500, 1e14];
const LATE_DUPLICATES = 12;
/** With its prefix and date, such a key fits the 255 characters that the HTTP API accepts. */
const LONG_KEY = 220;

interface Write {
  readonly id: number;
  readonly key: string;
}

export const shortKeys: Workload = { name: 'short-keys', create };

function create(context: WorkloadContext): WorkloadRun {
  const { random } = context;
  /** Long keys fill the budget early in the run. Otherwise, only dropped records raise the horizon. */
  const padding = random.pick([0, LONG_KEY, LONG_KEY]);
  const ledger = new Ledger();
  /** The writes whose short key the cluster has accepted or refused. */
  const decided: Write[] = [];

  async function post({ id, key }: Write): Promise<void> {
    const write = { sql: ORDER, params: [id], key, timeoutMs: random.pick([300, 3000]) };
    const outcome = await context.post(random.pick(context.nodes), write);
    if (!outcome.ok) throw outcome.error;
  }

  function send(write: Write): Promise<Attempt<void>> {
    return attempt(context, post(write), ['KEY_REFUSED']);
  }

  async function order(actor: Actor): Promise<void> {
    const id = ledger.next();
    const write = {
      id,
      key: shortKey(random.pick(CLOCKS) + context.nowMs(), String(id).padEnd(padding, '-')),
    };
    const first = await actor.attempt('writes', post(write), ['KEY_REFUSED']);
    const isRefused = first.ending === 'fail' && first.error.code === 'KEY_REFUSED';
    if (first.ending === 'ok' || isRefused) decided.push(write);
    if (isRefused)
      ledger.note(id, await actor.attempt('fallbacks', post({ id, key: `order ${id}` })));
    else ledger.note(id, first);
    if (first.ending === 'unknown') await send(write);
  }

  async function duplicate(): Promise<void> {
    if (decided.length > 0 && neverExpiresEarly(context)) await send(random.pick(decided));
  }

  return {
    async setup() {
      const db = context.connect();
      await db.execute('CREATE TABLE short_orders (write)');
      await db.settings.set({ shortKeyBytes: (padding > 0 ? 16 : 128) * 1024 });
    },
    actors: [...actors(context, 'client', 3, order), ...actors(context, 'proxy', 1, duplicate)],
    async check() {
      await context.sleep(SHORT_KEY_RETRY_MS);
      for (let i = 0; i < LATE_DUPLICATES; i++) await duplicate();
      ledger.check(await columnOf(context, 'SELECT write FROM short_orders'));
    },
  };
}
