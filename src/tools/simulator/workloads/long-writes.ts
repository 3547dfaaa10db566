/**
 * Writes that exceed the ordinary budget, so that the leader defers and tries them: in bursts with short ones, keyed,
 * with module operations, in interactive transactions, and in batches whose failing statements are rolled back from
 * spilled journals. Some exceed every budget, some are aborted by their callers, and an operator cancels others.
 * Oracle: each takes effect at most once, completely, with the values that it returned, and never if it was
 * `not-applied` or cancelled. No client sees a deferral. Without faults, a client's concurrent writes keep their order.
 */
import { ref } from '../../../client/ref.ts';
import { amendError, type ErrorCode, QuorliteError } from '../../../util/error.ts';
import { demand, type Workload, type WorkloadContext, type WorkloadRun } from '../contract.ts';
import { type Actor, actors, clientsAtEachNode } from './kit/actor.ts';
import { type Attempt, columnOf, eventually } from './kit/attempt.ts';
import { demandEqual, Ledger } from './kit/oracles.ts';

/** Small budgets keep a run fast. The table is larger than this page cache, and than a statement journal in memory. */
export const SMALL_BUDGETS = {
  softSteps: 100,
  hardSteps: 1100,
  slowSteps: 5000,
  cachePages: 16,
} as const;
const ROWS = 48;
/** Each unit of weight costs about 300 steps but little time, because `instr` is charged for the whole blob. */
const WEIGHT = { short: 0, long: 5, endless: ROWS } as const;
const EXPECTED: readonly ErrorCode[] = ['ABORTED', 'SQL_TIMEOUT', 'TRANSACTION_ENDED', 'CONFLICT'];

/** A long write changes every row before it exceeds the budget, so its first attempt has something to roll back. */
const SCHEMA = `
  CREATE TABLE long_rows (id INTEGER PRIMARY KEY, total NOT NULL, filler);
  CREATE TABLE long_log (
    position INTEGER PRIMARY KEY, write, weight, number, token DEFAULT (hex(randomblob(8))));
  WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${ROWS})
    INSERT INTO long_rows SELECT i, 0, randomblob(1900) FROM n;
  CREATE TRIGGER long_work AFTER INSERT ON long_log WHEN new.weight > 0 BEGIN
    UPDATE long_rows SET total = total + new.write;
    SELECT sum(instr(zeroblob(1000000 + id), x'00')) FROM long_rows WHERE id <= new.weight;
  END`;
/** Changes all rows, and fails at the last. */
const FAILING = `UPDATE long_rows SET total = iif(id < ${ROWS}, -total - 1, NULL)`;

type Row = [write: number, weight: number, number: number | null, token: string];

export const longWrites: Workload = { name: 'long-writes', create };

/** The alias shows the write's id in the list of running statements, which hides values. */
function insert(id: number, weight: number, number: string = 'NULL'): string {
  return `INSERT INTO long_log AS write_${id} (write, weight, number)
    VALUES (${id}, ${weight}, ${number}) RETURNING token`;
}

/** An expression with the value NULL. Each search takes few steps and little time, but the fuel of 50 steps. */
function searches(count: number): string {
  return `(WITH b(v) AS MATERIALIZED (SELECT printf('%.*c', 1000000, 'a'))
    SELECT value FROM b CROSS JOIN generate_series(1, ${count}) WHERE iif(value, v, 0) REGEXP 'z')`;
}

/** Uses all but about 450 steps of the fuel of a trial. */
const NEARLY_ALL_FUEL = `SELECT ${searches(391)};`;

/** Scripts that exceed the fuel of a trial: by their searches, by their errors, and by FTS5's work at the commit. */
const OVER_FUEL = [
  `SELECT ${searches(600)}`,
  NEARLY_ALL_FUEL + 'x;'.repeat(500),
  `${NEARLY_ALL_FUEL}
  CREATE VIRTUAL TABLE long_text USING fts5 (a);
  INSERT INTO long_text (long_text, rank) VALUES ('automerge', 0), ('crisismerge', 1999), ('secure-delete', 1);
  INSERT INTO long_text (rowid, a) SELECT -value, 'm' FROM generate_series(1, 80);
  INSERT INTO long_text (rowid, a) SELECT 1, group_concat('w' || value, ' ') FROM generate_series(1, 1500);
  DELETE FROM long_text WHERE rowid = 1`,
];

function create(context: WorkloadContext): WorkloadRun {
  const ledger = new Ledger();
  const tokens = new Map<number, string>();
  /** The counter values that were returned, also to callers that wrote no row. */
  const numbers = new Set<number>();
  /** The ids of writes that one client sent concurrently, in order. */
  const bursts: number[][] = [];
  /** By write id: a term that had begun before an operator cancelled it. */
  const cancelled = new Map<number, number>();
  /** The kinds of write rotate, so that a short run has all of them. */
  const others = [batch, numbered, interactive, keyed, metered, keyed, numbered];
  let otherCount = 0;
  let longCount = 0;

  /** `mustFit` is false if the write may exceed the leader's budget. */
  async function record(
    actor: Actor,
    what: string,
    id: number,
    call: Promise<unknown>,
    mustFit: boolean = true,
  ): Promise<Attempt<unknown>> {
    const result = await actor.attempt(what, call, EXPECTED);
    if (result.ending === 'ok') {
      demandEqual(
        `a repeated response to write ${id}`,
        result.value,
        tokens.get(id) ?? result.value,
      );
      tokens.set(id, result.value as string);
    } else {
      const { code, sqliteCode = '', message } = result.error;
      demand(!sqliteCode.startsWith('QUORLITE_'), () => `write ${id} returned ${sqliteCode}`);
      const isOverBudget = code === 'SQL_TIMEOUT' && !/timeoutMs/.test(message);
      demand(!isOverBudget || !mustFit, () => `write ${id} fits its budget, but: ${message}`);
      if (isOverBudget) context.count('over budget');
    }
    return result;
  }

  async function execute(actor: Actor, id: number, kind: keyof typeof WEIGHT): Promise<void> {
    const { db, random } = actor;
    const signal = random.chance(0.15) ? actor.signalAfter(random.below(200)) : undefined;
    // A leader without threads runs a long write only if it is marked slow.
    const slow = kind !== 'short' && random.chance(0.7);
    const call = db.execute(insert(id, WEIGHT[kind]), [], { slow, signal }).then(tokenOf);
    const result = await record(
      actor,
      kind,
      id,
      call,
      kind === 'short' || (slow && kind === 'long'),
    );
    demand(kind !== 'endless' || result.ending !== 'ok', () => `endless write ${id} succeeded`);
    ledger.note(id, result);
  }

  function burst(actor: Actor): Promise<unknown> {
    const { random } = actor;
    const ids = Array.from({ length: random.between(1, 3) }, () => ledger.next());
    bursts.push(ids);
    return Promise.all(
      ids.map(async (id, at) => {
        const isLong = random.chance(at === 0 ? 0.7 : 0.2);
        // Later writes may reach the log after the first has been deferred.
        if (at > 0) await context.sleep(at * at);
        if (!isLong) return execute(actor, id, 'short');
        return execute(actor, id, ++longCount % 4 === 2 ? 'endless' : 'long');
      }),
    );
  }

  /** The first failure is undone from the rollback journal, and the second from a statement journal. */
  async function batch(actor: Actor): Promise<void> {
    const id = ledger.next();
    const script = [FAILING, insert(id, WEIGHT.long), FAILING].join(';');
    const call = actor.db.batch(script, { atomic: false, slow: true }).then(({ results }) => {
      const codes = results.map((one) =>
        'error' in one ? (one.error as QuorliteError).code : 'OK',
      );
      demandEqual(`the results of batch ${id}`, codes, ['SQL_CONSTRAINT', 'OK', 'SQL_CONSTRAINT']);
      return tokenOf(results[1] as Rows);
    });
    ledger.note(id, await record(actor, 'batches', id, call));
  }

  /** Writes that only their fuel makes long, or too long. */
  async function metered(actor: Actor): Promise<void> {
    const [id, fits] = [ledger.next(), actor.random.chance(0.5)];
    // A leader without a thread adds a margin to the budget, which only the first script exceeds.
    const excess = OVER_FUEL[context.conditions.lacksThreads ? 0 : id % OVER_FUEL.length];
    const script = `${insert(id, WEIGHT.short)}; ${excess}`;
    const call = fits
      ? actor.db.execute(insert(id, WEIGHT.short, searches(150)), [], { slow: true }).then(tokenOf)
      : actor.db.batch(script, { atomic: false, slow: true }).then(() => null);
    const result = await record(actor, 'metered', id, call, fits);
    demand(fits || result.ending !== 'ok', () => `write ${id} exceeded its fuel, but succeeded`);
    ledger.note(id, result);
  }

  /** The counter may change during the trial, which makes the trial's row stale. */
  async function numbered(actor: Actor): Promise<void> {
    const id = ledger.next();
    const statement = { sql: insert(id, WEIGHT.long, '?'), params: [ref(0, 'value')] };
    const call = actor.db
      .txn([{ counter: 'long numbers', add: 1 }, statement], { slow: true })
      .then((results) => tokenOf(results[1] as Rows));
    ledger.note(id, await record(actor, 'numbered', id, call));
  }

  async function takeNumber(actor: Actor): Promise<void> {
    const result = await actor.attempt('numbers', actor.db.counter('long numbers').add(1));
    if (result.ending === 'ok') numbers.add(Number(result.value.value));
  }

  async function interactive(actor: Actor): Promise<void> {
    const id = ledger.next();
    async function call(): Promise<unknown> {
      const tx = await actor.db.begin({ mode: 'deferred', slow: true }).catch(notApplied);
      try {
        const token = tokenOf(await tx.execute(insert(id, WEIGHT.long)).catch(notApplied));
        await tx.commit();
        return token;
      } finally {
        await tx.rollback();
      }
    }
    ledger.note(id, await record(actor, 'transactions', id, call()));
  }

  /** Sends one write to two nodes. `not-applied` refers to one attempt only. */
  async function keyed(actor: Actor): Promise<void> {
    const { random } = actor;
    const id = ledger.next();
    async function post(): Promise<unknown> {
      await context.sleep(random.below(100));
      const timeoutMs = random.pick([50, 3000]);
      const write = { sql: insert(id, WEIGHT.long), params: [], key: `long ${id}`, timeoutMs };
      const outcome = await context.post(random.pick(context.nodes), write);
      if (!outcome.ok) throw outcome.error;
      return outcome.result.type === 'statement' && outcome.result.result.rows?.[0]?.[0];
    }
    const results = await Promise.all([0, 1].map(() => record(actor, 'keyed', id, post(), false)));
    const known = results.find(({ ending }) => ending === 'ok');
    if (known || results.every(({ ending }) => ending === 'fail'))
      ledger.note(id, known ?? results[0]!);
  }

  async function cancel(actor: Actor): Promise<void> {
    const { db, random } = actor;
    await context.sleep(random.below(100));
    const status = await actor.attempt('looks', db.status());
    const list = await actor.attempt('lists', db.statements.list());
    if (status.ending !== 'ok' || list.ending !== 'ok') return;
    for (const { id, sql } of list.value.statements) {
      const write = /long_log AS write_(\d+)/.exec(sql)?.[1];
      if (write === undefined || random.chance(0.5)) continue;
      const call = db.statements.cancel(id);
      const { ending } = await actor.attempt('cancelled', call, ['NOT_FOUND', 'CONFLICT']);
      if (ending === 'ok') cancelled.set(Number(write), status.value.term);
    }
  }

  /** Each long write starts several engine instances on every node, which dominates the time of a run. */
  function pause({ random }: Actor): Promise<void> {
    return context.sleep(random.below(600));
  }

  /** A leader that fails before it has logged a cancellation leaves the write to its successor. */
  async function checkCancelled(applied: readonly number[]): Promise<void> {
    let term = 0;
    for (const db of clientsAtEachNode(context))
      term = Math.max(term, (await eventually(context, 'a status', () => db.status())).term);
    for (const id of applied)
      demand(cancelled.get(id) !== term, () => `write ${id} was cancelled, but took effect`);
  }

  return {
    async setup() {
      const db = context.connect();
      await db.settings.set(SMALL_BUDGETS);
      await db.batch(SCHEMA, { atomic: true });
    },
    actors: [
      ...actors(context, 'client', 1, (actor) => burst(actor).then(() => pause(actor))),
      ...actors(context, 'other', 1, async (actor) => {
        await others[otherCount++ % others.length]!(actor);
        await pause(actor);
      }),
      ...actors(context, 'counter', 1, takeNumber),
      ...actors(context, 'operator', 1, cancel),
    ],
    async check() {
      // One statement, because a write with an unknown outcome may still take effect.
      const [state] = await columnOf<string>(
        context,
        `SELECT json_array(
          json((SELECT json_group_array(json_array(write, weight, number, token))
            FROM (SELECT * FROM long_log ORDER BY position))),
          json((SELECT json_group_array(total) FROM long_rows)))`,
      );
      const [rows, totals] = JSON.parse(state!) as [Row[], number[]];
      const applied = rows.map(([id]) => id);
      ledger.check(applied);
      let total = 0;
      for (const [id, weight, number, token] of rows) {
        if (weight > 0) total += id;
        demandEqual(`the row of write ${id} against its response`, token, tokens.get(id) ?? token);
        if (number === null) continue;
        demand(!numbers.has(number), () => `number ${number} of write ${id} was issued twice`);
        numbers.add(number);
      }
      demandEqual('the totals against the log', totals, new Array(ROWS).fill(total));
      for (const ids of context.conditions.faultFree ? bursts : []) {
        const found = applied.filter((id) => ids.includes(id));
        const sent = ids.filter((id) => found.includes(id));
        demandEqual('the order of concurrent writes of one client', found, sent);
      }
      await checkCancelled(applied);
    },
  };
}

interface Rows {
  readonly rows: readonly { readonly [column: string]: unknown }[];
}

function tokenOf({ rows }: Rows): unknown {
  return rows[0]?.['token'];
}

/** A transaction that fails before its commit has no effect, whatever happened to the step. */
function notApplied(error: unknown): never {
  throw error instanceof QuorliteError ? amendError(error, { outcome: 'not-applied' }) : error;
}
