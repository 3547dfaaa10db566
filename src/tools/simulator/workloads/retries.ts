/**
 * Writes that succeed or fail by SQL's `random`, so that a second execution would show. They are
 * sent in bursts by clients that abort early, posted without a session, and repeated at several
 * nodes with idempotency keys.
 * Oracle: each takes effect at most once, and never if it was `not-applied`. All its responses are
 * equal and match the stored row.
 */
import type { ErrorCode } from '../../../util/error.ts';
import {
  demand,
  type PostedWrite,
  type Workload,
  type WorkloadContext,
  type WorkloadRun,
} from '../contract.ts';
import { type Actor, actors } from './kit/actor.ts';
import { type Attempt, columnOf, neverExpiresEarly } from './kit/attempt.ts';
import { demandEqual, Ledger } from './kit/oracles.ts';

const PAY = 'INSERT INTO payments (write) VALUES (?) RETURNING token';
/** Its result is too large to be retained for retries. */
const PAY_LARGE = `${PAY}, zeroblob(70000)`;
const DECLINED: ErrorCode = 'SQL_CONSTRAINT';

export const retries: Workload = { name: 'retries', create };

function create(context: WorkloadContext): WorkloadRun {
  const ledger = new Ledger();
  /** By write id: the token of its row, or `DECLINED`. */
  const responses = new Map<number, string>();
  /** Keyed writes with a known outcome. */
  const decided: number[] = [];

  function record(id: number, result: Attempt<string>): boolean {
    if (result.ending !== 'ok' && result.error.code !== DECLINED) return false;
    const response = result.ending === 'ok' ? result.value : DECLINED;
    demandEqual(`a repeated response to write ${id}`, response, responses.get(id) ?? response);
    responses.set(id, response);
    ledger.note(id, result);
    return true;
  }

  async function execute(actor: Actor): Promise<void> {
    const { db, random } = actor;
    const id = ledger.next();
    const signal = random.chance(0.1) ? actor.signalAfter(random.below(30)) : undefined;
    const isLarge = random.chance(0.04);
    const call = db
      .execute<{ token: string }>(isLarge ? PAY_LARGE : PAY, [id], { signal })
      .then(({ rows }) => rows[0]!.token);
    const expected: ErrorCode[] = [DECLINED, 'ABORTED'];
    if (isLarge) expected.push('RESULT_NOT_KEPT');
    const result = await actor.attempt('in sessions', call, expected);
    if (!record(id, result)) ledger.note(id, result);
  }

  async function post(actor: Actor, write: Pick<PostedWrite, 'params' | 'key'>): Promise<string> {
    const timeoutMs = actor.random.pick([20, 300, 3000]);
    const node = actor.random.pick(context.nodes);
    const outcome = await context.post(node, { ...write, sql: PAY, timeoutMs });
    if (!outcome.ok) throw outcome.error;
    demand(outcome.result.type === 'statement', () => `responded with ${outcome.result.type}`);
    return String(outcome.result.result.rows?.[0]?.[0]);
  }

  async function postPlain(actor: Actor): Promise<void> {
    const id = ledger.next();
    const result = await actor.attempt('posted', post(actor, { params: [id] }), [DECLINED]);
    if (!record(id, result)) ledger.note(id, result);
  }

  /**
   * `not-applied` refers to one attempt only. The write is not applied if all attempts were
   * refused.
   */
  async function postKeyed(actor: Actor, id: number = ledger.next()): Promise<void> {
    const send = (): Promise<Attempt<string>> =>
      actor.attempt('keyed', post(actor, { params: [id], key: `pay ${id}` }), [DECLINED]);
    const results = await Promise.all(Array.from({ length: actor.random.between(1, 2) }, send));
    if (results.some(({ ending }) => ending === 'unknown')) results.push(await send());
    const heard = results.filter((result) => record(id, result));
    if (heard.length > 0) decided.push(id);
    else if (!responses.has(id) && results.every(({ ending }) => ending === 'fail'))
      ledger.note(id, results[0]!);
  }

  async function postAgain(actor: Actor): Promise<void> {
    if (decided.length === 0 || !neverExpiresEarly(context)) return;
    const id = actor.random.pick(decided);
    if (actor.random.chance(0.8)) return postKeyed(actor, id);
    const call = post(actor, { params: [-id], key: `pay ${id}` });
    const { ending } = await actor.attempt('mismatches', call, ['IDEMPOTENCY_MISMATCH']);
    demand(ending !== 'ok', () => `the key of write ${id} was accepted for a different statement`);
  }

  return {
    async setup() {
      await context.connect().execute(`CREATE TABLE payments (
        write, token DEFAULT (hex(randomblob(8))) CHECK (token < 'C'))`);
    },
    actors: [
      ...actors(context, 'client', 2, (actor) =>
        Promise.all(Array.from({ length: actor.random.between(1, 3) }, () => execute(actor))),
      ),
      ...actors(context, 'poster', 3, (actor) =>
        actor.random.pick([postPlain, postKeyed, postAgain])(actor),
      ),
    ],
    async check() {
      const rows = await columnOf<string>(context, 'SELECT json_array(write, token) FROM payments');
      const payments = rows.map((row) => JSON.parse(row) as [id: number, token: string]);
      ledger.check(payments.map(([id]) => id));
      for (const [id, token] of payments)
        demandEqual(
          `the row of write ${id} against its response`,
          token,
          responses.get(id) ?? token,
        );
    },
  };
}
