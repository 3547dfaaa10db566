/**
 * Fuzz targets for the JSON that clients parse: responses to `connectSql`, and live query headers.
 */
import assert from 'node:assert/strict';
import { Differences } from '../../../../src/client/live/row-diff.ts';
import { connectSql, type SqlClient } from '../../../../src/client/remote/sql-client.ts';
import { runToCompletion } from '../../../../src/state-machine/time-slicing.ts';
import { badRequest, ERROR_CODES, QuorliteError } from '../../../../src/util/error.ts';
import { runsOf, withHead } from '../../../../src/wire/live.ts';
import * as any from '../../../support/generated-values.ts';
import { asJson, utf8 } from '../harness/mutate.ts';
import { REFUSED, type Target } from '../harness/target.ts';
import { type Answered, ServedNode } from '../inputs/served-node.ts';

const SELECT = "SELECT id, 9007199254740993 AS n, x'0102' AS b, 1e999 AS r, 'a' AS t FROM t";
const INSERT = 'INSERT INTO t (name) VALUES (1) RETURNING id, name';
const CONFLICTING = 'INSERT INTO t (id) VALUES (1)';

/** Each call, with a flag for whether it writes. */
const CALLS: readonly (readonly [boolean, (db: SqlClient) => Promise<unknown>])[] = [
  [true, (db) => db.execute(INSERT)],
  [true, (db) => db.txn([{ sql: INSERT }, { sql: SELECT }], { format: 'arrays' })],
  [true, (db) => db.batch(`${CONFLICTING}; ${INSERT}`, { atomic: false })],
  [true, (db) => db.execute(CONFLICTING)],
  [false, (db) => db.query(SELECT, [], { decode: true })],
  [false, (db) => db.queryColumn(SELECT)],
  [false, (db) => db.queryRaw('SELECT nothing')],
];

/** A client whose requests are all served by `answer`. */
function clientOf(
  answer: (path: string, body: string) => Promise<Answered>,
  timeoutMs: number,
): SqlClient {
  async function fetch(url: unknown, init?: RequestInit): Promise<Response> {
    const { status, text } = await answer(new URL(`${url}`).pathname, `${init!.body}`);
    return new Response(text, { status, headers: { 'quorlite-served-by': '1' } });
  }
  return connectSql('http://localhost', { fetch, timeoutMs, integers: 'bigint' });
}

/**
 * Every call returns a result or a QuorliteError. A confirmed write is never reported as not
 * applied.
 */
const sqlAnswers: Target = {
  name: 'client/sql-answers',
  trials: 1500,
  refusals: [],
  async open(random) {
    const node = new ServedNode(random);
    const answers: Answered[] = [];
    const recording = clientOf(async (path, body) => {
      answers.push(await node.ask('POST', path, utf8(body)));
      return answers.at(-1)!;
    }, 60_000);
    const outcomes: unknown[] = [];
    for (const [, call] of CALLS) outcomes.push(await call(recording).catch((error) => error));
    assert.equal(answers.length, CALLS.length);
    return async (trial) => {
      const at = trial.random.below(CALLS.length);
      const [writes, call] = CALLS[at]!;
      const { status, text: valid } = answers[at]!;
      const text = Buffer.from(trial.input(utf8(valid), asJson())).toString();
      const outcome = await call(clientOf(async () => ({ status, text }), 1)).catch((error) => {
        if (!(error instanceof QuorliteError)) throw error;
        assert(ERROR_CODES.includes(error.code));
        assert(['applied', 'not-applied', 'unknown'].includes(error.outcome), 'no outcome');
        if (writes && status === 200) assert.notEqual(error.outcome, 'not-applied');
        return error;
      });
      if (trial.isIntact) assert.deepEqual(outcome, outcomes[at]);
      return outcome instanceof Error && !trial.isIntact ? REFUSED : null;
    };
  },
};

/** A result contains only rows that were sent, whatever the header claims. */
const liveHeads: Target = {
  name: 'client/live-heads',
  trials: 1000,
  refusals: ['BAD_REQUEST'],
  open: () => (trial) => {
    const { random } = trial;
    const columns = [{ name: 'id', decltype: null }];
    const all = any.some(random, 9, (_, at) => [at], 2);
    const known = random.between(1, all.length);
    const differences = new Differences(random.pick([[], ['id']]), badRequest);
    runToCompletion(
      differences.take(withHead('{"version":"1"}', { columns, rows: all.slice(0, known) })),
    );
    const positions = all.flatMap((_, at) => (at >= known || random.chance(0.7) ? [at] : []));
    const valid = JSON.stringify({ version: '2', runs: runsOf(positions) });
    const head = Buffer.from(trial.input(utf8(valid), asJson())).toString();
    const taken = runToCompletion(
      differences.take(withHead(head, { columns, rows: all.slice(known) })),
    );
    const rows = taken?.rows ?? all.slice(0, known);
    assert(rows.every((row) => all.includes(row as number[])));
    assert.equal(typeof differences.version, 'string');
    if (trial.isIntact) assert.deepEqual(rows.flat(), positions);
  },
};

export const CLIENT_ANSWERS: readonly Target[] = [sqlAnswers, liveHeads];
