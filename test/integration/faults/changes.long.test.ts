/** The change feed, webhooks and the job queue of the guide on three real processes, of which some are killed. */
import { type ChildProcess, spawn } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { transformSync } from 'esbuild';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { checkWrite } from '../../../src/api/access/guard/rights.ts';
import type { Client } from '../../../src/client/contract.ts';
import type { ChangeEvent } from '../../../src/client/modules/changes/client.ts';
import { WEBHOOK_OPERATIONS } from '../../../src/wire/modules/webhooks.ts';
import { ciOrCampaign } from '../../support/campaign.ts';
import { lineOf, run } from '../../support/cli.ts';
import { fencedBlocks } from '../../support/doc-blocks.ts';
import { sentEvents } from '../../support/feed-reader.ts';
import { Mirror, sortedRows } from '../../support/mirror.ts';
import { eventually, ProcessCluster, patientClient } from '../../support/process-cluster.ts';
import { type Receiver, startReceiver } from '../../support/receiver.ts';
import { ROOT } from '../../support/source.ts';

const LONG = { timeout: 120_000 };

let cluster: ProcessCluster;
let db: Client;

beforeAll(async () => {
  cluster = await ProcessCluster.create(3, ['--log', 'debug', '--log-statements']);
  await cluster.start();
  db = patientClient(cluster.urls);
  await db.settings.set({ changeMs: 3_600_000 });
});
afterAll(async () => {
  await db?.close();
  await cluster?.dispose();
});

async function hooked(table: string): Promise<Receiver> {
  const receiver = await startReceiver();
  await db.webhooks.set(table, { ...receiver.target, tables: [table] });
  onTestFinished(async () => void (await db.webhooks.delete(table)));
  return receiver;
}

/** Follows changes like an `EventSource` behind a load balancer. */
async function* overHttp(table: string): AsyncGenerator<ChangeEvent> {
  for (let turn = 0, last = '0'; ; turn++) {
    try {
      const url = `${cluster.urls[turn % 3]}/v1/changes?tables=${table}`;
      for await (const { id, data } of sentEvents(
        await fetch(url, { headers: { 'last-event-id': last } }),
      )) {
        last = id;
        if (data !== undefined) yield JSON.parse(data);
      }
    } catch {
      await sleep(100);
    }
  }
}

async function untilDropped(feed: AsyncIterable<ChangeEvent>): Promise<ChangeEvent[]> {
  const events: ChangeEvent[] = [];
  for await (const event of feed) {
    events.push(event);
    if (event.changes[0]!.op === 'drop') break;
  }
  return events;
}

test(
  'clients, SSE and a webhook get all changes in order while leaders are killed',
  LONG,
  async () => {
    const receiver = await hooked('t');
    await db.execute('CREATE TABLE t (k PRIMARY KEY, n) WITHOUT ROWID');
    const listening = [db.changes({ tables: ['t'], after: 0 }), overHttp('t')].map(untilDropped);
    let isOver = false;
    const writing = [1, 2, 3].map(async () => {
      while (!isOver)
        await db
          .execute('REPLACE INTO t VALUES (random() % 20, random() % 1000)')
          .then(() => sleep(ciOrCampaign(25, 5)));
    });
    for (let kills = 0; kills < ciOrCampaign(1, 2); kills++) {
      // Kill the leader while a webhook request is in flight.
      const { length } = receiver.requests;
      receiver.status = null;
      await eventually(() => receiver.requests.length > length);
      const leader = await cluster.leader();
      await leader.stop('SIGKILL');
      receiver.status = 200;
      await eventually(() => receiver.requests.length > length + 3);
      expect(receiver.requests[length + 1]!.events[0]).toEqual(
        receiver.requests[length]!.events[0],
      );
      await leader.start();
    }
    // So many steps that the entry moves to a thread after the main thread has captured some rows.
    await db.execute(`WITH RECURSIVE c(x) AS (SELECT 100 UNION ALL SELECT x + 1 FROM c WHERE x < 60000)
    INSERT INTO t SELECT x, x FROM c WHERE x % 100 = 0`);
    isOver = true;
    await Promise.all(writing);
    const rows = await db.query('SELECT * FROM t');
    await db.execute('DROP TABLE t');
    const [events, sent] = await Promise.all(listening);
    const mirror = new Mirror();
    for (const change of events!.slice(0, -1).flatMap(({ changes }) => changes))
      mirror.apply(change);
    expect(mirror.rows('t')).toEqual(sortedRows(rows));
    expect(sent).toEqual(events);
    await eventually(() => receiver.requests.at(-1)!.events.at(-1)!.id === events!.at(-1)!.id);
    const posted = new Map(
      receiver.requests.flatMap((one) => one.events.map((event) => [event.id, event])),
    );
    expect([...posted.values()]).toEqual(events);
    for (const url of cluster.urls) {
      const client = patientClient(url);
      expect(await untilDropped(client.changes({ tables: ['t'], after: 0 }))).toEqual(events);
      await client.close();
    }
    const metrics = await fetch(`${(await cluster.leader()).url}/metrics`);
    expect(await metrics.text()).toMatch(/^quorlite_entries_in_thread_total [1-9]/m);
  },
);

test(
  'every node reports the same oldest index to a client that resumes before the retained changes',
  LONG,
  async () => {
    const { changeBytes } = await db.settings.get();
    onTestFinished(async () => void (await db.settings.set({ changeBytes: changeBytes! })));
    await db.settings.set({ changeBytes: 65_536 });
    const { index: after } = await db.execute('CREATE TABLE passing (v)');
    for (let i = 0; i < 30; i++) await db.execute('INSERT INTO passing VALUES (zeroblob(6000))');
    const { index: last } = await db.execute('DROP TABLE passing');
    const kept = await untilDropped(db.changes({ tables: ['passing'], after: 0 }));
    for (const url of cluster.urls) {
      const own = patientClient(url, { followLeader: false });
      onTestFinished(() => own.close());
      await own.query('SELECT 1', [], { minIndex: last });
      const gone = await own
        .changes({ after })
        .next()
        .catch((error) => error);
      expect(gone).toMatchObject({ code: 'INDEX_GONE' });
      const oldest = Number(/\d+$/.exec(gone.message)![0]);
      expect(await untilDropped(own.changes({ after: oldest }))).toEqual(kept);
    }
  },
);

describe('a webhook', LONG, () => {
  test('is retried, follows no redirect, reports a gap, and exposes no secret', async () => {
    const receiver = await hooked('w');
    receiver.status = 307;
    await db.execute('CREATE TABLE w (v)');
    const failing = await eventually(async () =>
      (await db.webhooks.list()).find(({ failures }) => failures > 1),
    );
    expect(failing).toMatchObject({
      name: 'w',
      origin: new URL(receiver.target.url).origin,
      error: 'status 307',
    });
    expect(receiver.requests[1]).toEqual(receiver.requests[0]);
    await db.settings.set({ changeMs: 0 });
    await db.settings.set({ changeMs: 3_600_000 });
    await db.execute('INSERT INTO w VALUES (1)');
    receiver.status = 200;
    await eventually(async () => (await db.webhooks.list())[0]!.disabled);
    await db.webhooks.update('w', { after: 0 });
    await eventually(() =>
      receiver.requests.some(({ events }) => events[0]?.changes[0]?.op === 'insert'),
    );
    expect(receiver.requests.find(({ gap }) => gap)!.gap).toContain('have expired');

    await db.webhooks.set('w', receiver.target);
    const { url } = await cluster.leader();
    const pages = ['/v1/log?values=true', '/v1/webhooks', '/v1/cluster', '/metrics'];
    const shown = await Promise.all(pages.map(async (path) => (await fetch(url + path)).text()));
    expect(shown[0]).toContain('webhooks.set');
    expect([...shown, ...cluster.nodes.map(({ output }) => output)].join()).not.toContain('hidden');
  });

  test('is set by admins over HTTP and in the shell, and rejected if invalid', async () => {
    const { target, secrets, requests } = await startReceiver();
    const send = (method: string, body?: object): Promise<Response> =>
      fetch(`${cluster.urls[1]}/v1/webhooks/h`, {
        method,
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify(body),
      });
    const urls = ['ftp://', 'http://a:hidden@', ''].map((start) => ({
      url: target.url.replace('http://', start),
    }));
    for (const wrong of [
      ...urls,
      { secret: 'hidden' },
      { secret: `whsec_${'!'.repeat(32)}` },
      { after: 'soon' },
    ]) {
      const refused = await send('PUT', { ...target, ...wrong });
      expect([refused.status, await refused.text()]).toEqual([
        400,
        expect.not.stringContaining('hidden'),
      ]);
    }
    for (const { code } of WEBHOOK_OPERATIONS) {
      expect(() => checkWrite({ rights: ['write'] }, Uint8Array.of(code))).toThrow('admin right');
    }
    await db.execute('CREATE TABLE h (v)');
    await send('PUT', { ...target, tables: ['h'], after: 0 });
    await eventually(() => requests.length > 0);
    expect((await send('PATCH', { maxBodyBytes: 5000 })).status).toBe(200);
    expect(await db.webhooks.list()).toMatchObject([{ name: 'h', maxBodyBytes: 5000 }]);
    expect((await send('PATCH', { secret: 'hidden'.repeat(5) })).status).toBe(400);
    expect(await (await send('DELETE')).json()).toMatchObject({ changed: true });

    const file = join(cluster.directory, 'secret');
    writeFileSync(file, `${target.secret}\n`);
    const shell = async (input: string): Promise<string> =>
      (await run(['sql', cluster.urls[0]!, '--format', 'json'], { input })).stdout;
    const said = await shell(
      `.webhook s ${target.url} ${file} h after=0\n.webhooks\n.changes h after=0 count=1`,
    );
    expect(said).toMatch(
      /"name":"s".*\n\d+\.1 {"op":"create","table":"h","sql":"CREATE TABLE h \(v\)"}\n$/,
    );
    await eventually(() => requests.some(({ webhook }) => webhook === 's'));
    secrets.push(`whsec_${'B'.repeat(32)}`);
    writeFileSync(file, secrets[1]!);
    await shell(`.webhook s update secretFile=${file} overlapMs=600000 after=0`);
    await eventually(() => requests.at(-1)!.signedBy.length === 2);
    expect(await shell('.webhook s delete\n.webhook s delete')).toBe('true\nfalse\n');
  });
});

describe('the job queue of the guide', LONG, () => {
  /**
   * Starts a process with the guide's code and a short lease. With `waits`, its handler blocks
   * until a line arrives on stdin. With `locks`, each job takes a lock, and its commit is slow.
   */
  function startWorker(name: string, waits: boolean, locks = false): ChildProcess {
    const [queue] = fencedBlocks('docs/guides/jobs.md')[0]!.code.split(
      "await db.execute('CREATE TABLE greeted",
    );
    const code = `${queue!.replace('30_000', '1500').replace(/connect\(.*\)/, `connect(${JSON.stringify(cluster.urls)})`)}
      console.log('ready');
      const stop = new AbortController();
      const { txn } = db;
      if (${locks}) db.txn = (...call) => sleep(200).then(() => txn(...call));
      const lock = ${locks} ? ({ payload }) => payload : undefined;
      await work({ lock, async handle({ payload }) {
        console.log('has ' + payload);
        if (payload === 'bad') throw new Error('no');
        if (${waits}) await new Promise((go) => process.stdin.once('data', go)).then(() => stop.abort());
        return [{ sql: 'INSERT INTO done VALUES (?, ?)', params: [payload, '${name}'] }];
      } }, stop.signal);
      console.log('over');`;
    const program = transformSync(code, { loader: 'ts' }).code;
    const worker = spawn(process.execPath, ['--input-type=module', '-e', program], { cwd: ROOT });
    onTestFinished(() => void worker.kill('SIGKILL'));
    return worker;
  }

  async function holding(payload: string, locks = false): Promise<ChildProcess> {
    const worker = startWorker('unlucky', true, locks);
    await lineOf(worker, /ready/);
    await Promise.all([
      lineOf(worker, /has /),
      db.execute('INSERT INTO jobs (payload) VALUES (?)', [payload]),
    ]);
    return worker;
  }

  beforeAll(() => db.execute('CREATE TABLE done (payload, worker)').then(() => {}));

  test("holds a job's lock until its statements have committed", async () => {
    const worker = await holding('account', true);
    const over = lineOf(worker, /over/);
    worker.stdin!.write('\n');
    const lock = await db.lock('account', { waitMs: 60_000 });
    const { rows } = await db.execute('DELETE FROM done RETURNING payload');
    await Promise.all([lock.release(), over]);
    expect(rows).toEqual([{ payload: 'account' }]);
  });

  test('does each job once, though one worker is killed and one is paused beyond its lease', async () => {
    const [killed, paused] = [await holding('killed'), await holding('paused')];
    killed.kill('SIGKILL');
    paused.kill('SIGSTOP');
    const payloads = Array.from({ length: 30 }, (_, i) => `job ${i}`);
    await db.txn([
      {
        sql: 'INSERT INTO jobs (payload) VALUES (?)',
        many: ['bad', ...payloads].map((one) => [one]),
      },
    ]);
    for (let i = 0; i < 2; i++) startWorker('lucky', false);
    await eventually(async () => (await db.query('SELECT 1 FROM jobs')).length === 0);
    paused.kill('SIGCONT');
    paused.stdin!.write('\n');
    await lineOf(paused, /over/);
    const all = [...payloads, 'killed', 'paused']
      .sort()
      .map((payload) => ({ payload, worker: 'lucky' }));
    expect(await db.query('SELECT * FROM done ORDER BY payload')).toEqual(all);
    expect(await db.query('SELECT payload, error FROM dead_jobs')).toEqual([
      { payload: 'bad', error: 'Error: no' },
    ]);
  });
});
