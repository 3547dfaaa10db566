/**
 * One restricted token sends large, slow and deeply structured requests to every route and protocol of a node that has a
 * memory cap. A second token and the administrator must be served throughout. `bench/overload.mjs` measures their latency.
 */
import { fork } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { all, ask, codeOf, first, inTransaction, SECRET } from '../../support/access.ts';
import { ciOrCampaign } from '../../support/campaign.ts';
import { MAIN, ProcessCluster, patientClient } from '../../support/process-cluster.ts';

const SEED = process.env['OVERLOAD_SEED'] ?? '1';
const MIB = 2 ** 20;
/** A quarter of the default limits, and of a heap of 1 GiB. */
const BODY_BYTES = 8 * MIB;
const HEAP_MIB = 256;
/** Half of the container's memory in deploy/kubernetes. The pools for results and pages keep their default sizes. */
const RESIDENT_MAX = 1024 * MIB;
const LIMITS = `maxBodyBytes=${BODY_BYTES},maxPendingBytes=${2 * BODY_BYTES},transactionIdleMs=2s,requestTimeoutMs=60s`;
const MINE = ['mine'];
const SCOPE = { tables: MINE, caches: MINE, topics: MINE, counters: MINE, locks: MINE };
const SCHEMA = `CREATE TABLE mine (a); CREATE TABLE other (a);
  INSERT INTO mine WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 500) SELECT i FROM n`;

/** The calls of the second token: one for each protocol and pool. Each rejects unless it was served. */
function modestCalls(url: string, token: string): Record<string, () => Promise<unknown>> {
  const db = patientClient(url, { token });
  onTestFinished(() => db.close());
  const sql = 'SELECT 42 AS n';
  const post =
    (path: string, body: unknown, as = token) =>
    async () => {
      const text = await (await ask(url, as, path, body)).text();
      if (!text.includes('42') || text.includes('error')) throw new Error(text.slice(0, 300));
    };
  const long = { sql: `${sql} WHERE ? <> ''`, params: ['x'.repeat(MIB)] };
  return {
    query: () => db.query(sql),
    write: () => db.execute('INSERT INTO other VALUES (1)'),
    stream: () => all(db.stream(sql)),
    live: () => first(db.live('SELECT count(*) FROM other')),
    transaction: () => inTransaction(db, 'DELETE FROM other'),
    'long SQL': () => db.query(`${sql} WHERE 1 IN (${Array(30_000).fill(1)})`),
    'new connection': async () => {
      const fresh = patientClient(url, { token });
      await fresh.query(sql).finally(() => fresh.close());
    },
    http: post('/v1/query', { sql }),
    'large body': post('/v1/query', long),
    rqlite: post('/db/query', [sql]),
    libsql: post('/v2/pipeline', {
      requests: [
        { type: 'store_sql', sql_id: 1, sql },
        { type: 'execute', stmt: { sql_id: 1 } },
        { type: 'close' },
      ],
    }),
    administrator: post('/v1/query', { sql }, SECRET),
  };
}

// The write right includes the read right, and so reaches every route that a reader does.
test.each(ciOrCampaign<readonly ('read' | 'write')[]>(['write'], ['read', 'write']))(
  'a restricted %s token that sends greedy requests does not stop a node or another token',
  async (right) => {
    const command = [process.execPath, `--max-old-space-size=${HEAP_MIB}`, MAIN];
    const flags = ['--secret-api', SECRET, '--sync', 'os', '--limits', LIMITS];
    const cluster = await ProcessCluster.create(1, flags, [command]);
    onTestFinished(() => cluster.dispose());
    await cluster.start();
    const { url, pid } = cluster.nodes[0]!;
    const admin = patientClient(url, { token: SECRET });
    onTestFinished(() => admin.close());
    await admin.batch(SCHEMA);
    const limits = { rows: 1000, bytes: MIB, timeMs: 100, concurrency: 2 };
    const { token } = await admin.tokens.create('greedy', { rights: [right], ...SCOPE, limits });
    const modest = await admin.tokens.create('modest', { rights: ['write'], tables: ['other'] });
    const calls = Object.entries(modestCalls(url, modest.token));

    const stride = ciOrCampaign(5, 1);
    const job = { url, token, seed: `${SEED} ${right}`, bodyBytes: BODY_BYTES, lanes: 4, stride };
    const greedy = fork(join(import.meta.dirname, 'greedy-client.mjs'), [JSON.stringify(job)]);
    onTestFinished(() => void greedy.kill('SIGKILL'));
    const reports: { name: string; outcome: string }[] = [];
    let isDone = false;
    greedy.on('message', (message) => {
      if (message === 'ready') greedy.send('start');
      else if (message === 'done') isDone = true;
      else reports.push(message as (typeof reports)[number]);
    });

    async function expectAllServed(): Promise<void> {
      for (const [name, call] of calls) {
        const recent = () => reports.slice(-8).map((report) => report.name);
        expect(await codeOf(call()), `${name}, after: ${recent().join('; ')}`).toBe('OK');
      }
    }
    while (!isDone) {
      expect(greedy.exitCode).toBeNull();
      await expectAllServed();
      await sleep(ciOrCampaign(500, 100));
    }
    // All stalled uploads, unread responses and abandoned transactions are still open.
    await expectAllServed();
    await admin.tokens.revoke('greedy');
    await expectAllServed();

    const outcomes = new Set(reports.flatMap(({ outcome }) => outcome.split(' ')));
    expect([...outcomes]).toEqual(
      expect.arrayContaining(['200', 'OK', 'held', 'SQL_TIMEOUT', 'RESULT_TOO_LARGE']),
    );
    expect(reports.filter(({ outcome }) => /\b500\b|CORRUPT|INTERNAL/.test(outcome))).toEqual([]);
    if (process.platform !== 'linux') return;
    const peak = /VmHWM:\s*(\d+) kB/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'));
    expect(Number(peak![1]) * 1024).toBeLessThan(RESIDENT_MAX);
  },
  600_000,
);
