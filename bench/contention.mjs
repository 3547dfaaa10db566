/**
 * Compares the forms of a concurrent transaction with the same transaction under the write lock, on three durable nodes.
 * Each updates a random account and inserts a row into one table, and pauses for 1 ms before every call. Prints medians of
 * alternating rounds, and takes about a minute with up to 64 clients.
 *
 * It fails if a form is slower than 0.8 of the lock, or if reading the id of a sequence leaves less than 0.8 of the rate.
 *
 *     npm run build && node bench/contention.mjs [--clients 32] [--ms 1200] [--rounds 3] [--warm 8000] [--only TEXT]
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { connect } from '../dist/node/index.js';
import { closedLoop, median } from './support/closed-loop.mjs';
import { startNodes } from './support/cluster.mjs';
import { missedGoal, record } from './support/record.mjs';

const { values } = parseArgs({
  options: {
    clients: { type: 'string', default: '32' },
    ms: { type: 'string', default: '1200' },
    rounds: { type: 'string', default: '3' },
    warm: { type: 'string', default: '8000' },
    only: { type: 'string', default: '' },
  },
});
const ACCOUNTS = 100_000;
const GOAL = 0.8;
const INSERT = 'INSERT INTO history (account) VALUES (?)';
const READS_ID = `${INSERT} RETURNING id`;

// A long queue for the lock would fill the log with slow queries.
const cluster = await startNodes([1, 2, 3], { log: 'error' });
const db = connect(cluster.urls, { timeoutMs: 60_000 });
let leaderUrl;
let attempts = 0;
let commits = 0;

/** The leader remembers conflicts by the first statement, so each form has its own. */
function bodyOf(name, insert, accounts) {
  return async (tx) => {
    const id = 1 + Math.floor(Math.random() * accounts);
    attempts++;
    await sleep(1);
    const balance = await tx.queryValue(`SELECT balance AS "${name}" FROM account WHERE id = ?`, [
      id,
    ]);
    await sleep(1);
    await tx.execute('UPDATE account SET balance = ? WHERE id = ?', [balance + 1, id]);
    await sleep(1);
    await (insert.includes('RETURNING') ? tx.queryValue(insert, [id]) : tx.execute(insert, [id]));
    await sleep(1);
  };
}

function callback(mode) {
  return (body) => db.transaction(body, { mode });
}

function retrying(begin, mode) {
  return async (body) => {
    for (;;) {
      const tx = await begin({ mode });
      try {
        await body(tx);
        return await tx.commit();
      } catch (error) {
        await tx.rollback();
        if (error.code !== 'CONFLICT' && !error.code?.startsWith('SQLITE_BUSY')) throw error;
      }
    }
  };
}

async function post(path, body) {
  const headers = { 'content-type': 'application/json' };
  const response = await fetch(leaderUrl + path, {
    method: 'POST',
    headers,
    body: JSON.stringify(body),
  });
  const result = await response.json();
  if (!response.ok) throw Object.assign(new Error(result.detail), result);
  return result;
}

/** A failed commit closes the transaction, so neither protocol needs a rollback. */
async function beginOverHttp({ mode }) {
  const path = `/v1/transactions/${(await post('/v1/transactions', { mode })).id}`;
  const execute = async (sql, params) =>
    (await post(`${path}/execute`, { sql, params })).rows?.[0]?.[0];
  return { execute, queryValue: execute, commit: () => post(`${path}/commit`, {}), rollback() {} };
}

async function beginOverLibsql({ mode }) {
  let baton = null;
  async function execute(sql, params = [], ...more) {
    const args = params.map((value) => ({ type: 'integer', value: String(value) }));
    const requests = [{ type: 'execute', stmt: { sql, args } }, ...more];
    const response = await post('/v2/pipeline', { baton, requests });
    const [{ error, response: first }] = response.results;
    baton = response.baton;
    if (error) throw Object.assign(new Error(error.message), error);
    return Number(first.result.rows[0]?.[0].value);
  }
  await execute(`BEGIN ${mode}`);
  const commit = () => execute('COMMIT', [], { type: 'close' });
  return { execute, queryValue: execute, commit, rollback() {} };
}

const concurrent = callback('concurrent');
const byHand = retrying((options) => db.begin(options), 'concurrent');
/** `lock` names the form to compare with. */
const FORMS = {
  lock: { run: callback('immediate') },
  callback: { run: concurrent, insert: INSERT },
  'callback, reads its id': { run: concurrent },
  'callback, one hot row': { run: concurrent, insert: INSERT, accounts: 1 },
  'begin and retry': { run: byHand, insert: INSERT },
  'begin and retry, reads its id': { run: byHand },
  'sequence, reads its id': { run: concurrent, insert: READS_ID.replace('history', 'numbered') },
  'HTTP lock': { run: retrying(beginOverHttp, 'immediate'), lock: 'HTTP lock' },
  'HTTP and retry': { run: retrying(beginOverHttp, 'concurrent'), lock: 'HTTP lock' },
  'libSQL lock': { run: retrying(beginOverLibsql, 'immediate'), lock: 'libSQL lock' },
  'libSQL and retry': { run: retrying(beginOverLibsql, 'concurrent'), lock: 'libSQL lock' },
};

async function measure(name, ms) {
  const { run, insert = READS_ID, accounts = ACCOUNTS } = FORMS[name];
  const body = bodyOf(name, insert, accounts);
  const before = { attempts, commits };
  const until = performance.now() + ms;
  const call = () => run(body).then(() => commits++);
  const result = await closedLoop(Number(values.clients), call, (now) => now < until);
  return { ...result, attempts: (attempts - before.attempts) / (commits - before.commits) };
}

try {
  await db.ready({ timeoutMs: 30_000 });
  await db.batch(`
    CREATE TABLE account (id INTEGER PRIMARY KEY, balance);
    INSERT INTO account SELECT value, 0 FROM generate_series(1, ${ACCOUNTS});
    CREATE TABLE history (id INTEGER PRIMARY KEY, account);
    CREATE TABLE numbered (id INTEGER PRIMARY KEY, account)`);
  await db.sequences.enable('numbered');
  ({ leaderUrl } = await db.cluster.status());
  const chosen = Object.keys(FORMS).filter((name) => name.includes(values.only));
  const lockOf = (name) => FORMS[name].lock ?? 'lock';
  const seen = new Map([...chosen.map(lockOf), ...chosen].map((name) => [name, []]));
  await measure('callback', Number(values.warm));
  for (let round = 0; round < Number(values.rounds); round++)
    for (const [name, results] of seen) results.push(await measure(name, Number(values.ms)));

  const of = (name, field) => median(seen.get(name).map((result) => result[field]));
  const ratios = [];
  for (const name of chosen) {
    ratios.push(of(name, 'rate') / of(lockOf(name), 'rate'));
    record(name, { rate: of(name, 'rate'), ratio: ratios.at(-1), attempts: of(name, 'attempts') });
    const rate = `${of(name, 'rate').toFixed(0).padStart(6)}/s  ${ratios.at(-1).toFixed(2)} of the lock`;
    const rest = `${of(name, 'attempts').toFixed(2)} attempts  slowest ${of(name, 'max').toFixed(0)} ms`;
    process.stdout.write(`${name.padEnd(30)}${rate}  ${rest}\n`);
  }
  if (seen.has('callback') && seen.has('sequence, reads its id')) {
    ratios.push(of('sequence, reads its id', 'rate') / of('callback', 'rate'));
    process.stdout.write(`a sequence keeps ${ratios.at(-1).toFixed(2)} of the rate without ids\n`);
  }
  const totals = await db.queryColumn(`
    SELECT sum(balance) FROM account
    UNION ALL SELECT (SELECT count(*) FROM history) + (SELECT count(*) FROM numbered)`);
  if (totals.some((total) => total !== commits))
    throw new Error(`${commits} commits left the totals ${totals}`);
  if (Math.min(...ratios) < GOAL) missedGoal();
} finally {
  await db.close();
  await cluster.end();
}
