/** Data directories and backups that earlier releases wrote: each opens, with everything that it held then. */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { cpSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../src/client/contract.ts';
import { FEATURE_LEVELS } from '../../src/wire/feature-level.ts';
import type { SqlValue } from '../../src/wire/value.ts';
import { eventually, MAIN, ProcessCluster, patientClient } from '../kit/process-cluster.ts';
import { RELEASED_LEVELS, RELEASES } from '../kit/released.ts';
import { ensureBuilt } from '../support/build.ts';

/** The rows of each query, with bytes as `x'…'` and large integers as digits and an `n`. */
interface Queries {
  readonly [sql: string]: readonly { readonly [column: string]: unknown }[];
}

/** The expected content of one data directory. Release 0.1 has only `sql`. */
interface Expected {
  readonly sql: Queries;
  readonly kept?: { readonly token: string; readonly feedAfter: number };
  readonly features?: { readonly [name: string]: unknown };
}

const SECRET_API = 'released-data-api-secret';
const SECRETS = ['--secret-api', SECRET_API, '--secret-raft', 'released-data-raft-secret'];
/** Stored topic events and changes expire after a year, so the processes run on a clock that starts shortly after they were written. */
const CLOCK = `const now = Date.now, shift = ${Date.parse('2026-12-27')} - ${Date.now()}; Date.now = () => now() + shift;`;
const COMMAND = [
  process.execPath,
  '--import',
  `data:text/javascript,${encodeURIComponent(CLOCK)}`,
  MAIN,
];

function plain(value: SqlValue): unknown {
  if (typeof value === 'bigint') return `${value}n`;
  if (value instanceof Uint8Array) return `x'${Buffer.from(value).toString('hex')}'`;
  return value;
}

async function expectRows(client: Client, queries: Queries): Promise<void> {
  for (const [sql, rows] of Object.entries(queries)) {
    const shown = (await client.query(sql)).map((row) =>
      Object.fromEntries(Object.entries(row).map(([name, value]) => [name, plain(value)])),
    );
    expect(shown, sql).toEqual(rows);
  }
}

/** The state of the modules, in the form of `expected.json`. */
async function featuresOf(client: Client, feedAfter: number): Promise<object> {
  const cache = client.cache('json');
  const long = (await cache.get('long')) as string;
  const date = new Date('2026-01-02T03:04:05.678Z');
  const lock = await client.lock('fence');
  await lock.release();
  const topic = [];
  for await (const { value } of client.listen('orders', { after: 0 }))
    if (topic.push(value) === 3) break;
  const feed = [];
  for await (const { changes } of client.changes({ after: feedAfter }))
    if (feed.push(changes) === 2) break;
  return {
    counters: [await client.counter('hits').get(), String(await client.counter('big').get())],
    cache: [
      await cache.get('ü k'),
      [...((await client.cache('bytes').get('b')) as Uint8Array)],
      createHash('sha1').update(long).digest('hex'),
    ],
    topic,
    groups: (await client.groups()).map(({ waiting }) => waiting),
    feed,
    fed: await client.query('SELECT * FROM fed'),
    date: await client.query('SELECT id FROM fed WHERE v = ?', [date]),
    webhooks: (await client.webhooks.list()).map(({ name, tables }) => [name, tables]),
    tokens: (await client.tokens.list()).map(({ name }) => name),
    fenceGrew: lock.token > 1,
  };
}

/** Starts a node on a copy of each data directory, and waits for the newest feature level. */
async function startOn(directories: readonly string[]): Promise<[Client, string[]]> {
  const commands = directories.map(() => COMMAND);
  const cluster = await ProcessCluster.create(directories.length, SECRETS, commands);
  const client = patientClient(cluster.urls, { token: SECRET_API });
  onTestFinished(async () => {
    await client.close();
    await cluster.dispose();
  });
  for (const [i, directory] of directories.entries()) {
    cpSync(directory, cluster.nodes[i]!.dataDir, { recursive: true });
  }
  await cluster.start();
  await eventually(
    async () => (await client.cluster.status()).features?.level === FEATURE_LEVELS[1],
  );
  return [client, cluster.urls];
}

describe.each(RELEASES)('data stored by %s', (release) => {
  const isFirst = RELEASED_LEVELS[release] === 1;
  let folder: string;

  beforeAll(() => {
    ensureBuilt();
    folder = mkdtempSync(join(tmpdir(), 'quorlite-stored-'));
    const archive = join(import.meta.dirname, 'stored', `${release}.tar.gz`);
    execFileSync('tar', ['-xzf', archive, '-C', folder]);
  });

  afterAll(() => rmSync(folder, { recursive: true, force: true }));

  function expectedOf(name: string): Expected {
    const all = JSON.parse(readFileSync(join(folder, 'expected.json'), 'utf8'));
    return isFirst ? { sql: all } : all[name];
  }

  test.each([
    ['one node, with a checkpoint', 'single', ['']],
    ['one node that was killed', 'killed', ['']],
    ['three nodes, with a slow command behind everything', 'cluster', ['1', '2', '3']],
  ])('%s', { timeout: 120_000 }, async (_, name, nodes) => {
    const { sql, kept, features } = expectedOf(name);
    const [client, urls] = await startOn(nodes.map((node) => join(folder, name, node)));
    await expectRows(client, sql);
    if (kept === undefined) return;
    expect(await featuresOf(client, kept.feedAfter)).toEqual(features);
    const reader = patientClient(urls, { token: kept.token });
    onTestFinished(() => reader.close());
    expect(await reader.query('SELECT * FROM fed')).toHaveLength(3);
    await expect(reader.query('SELECT * FROM people')).rejects.toMatchObject({ code: 'FORBIDDEN' });
  });

  if (isFirst) return;

  test('the log of an encrypted backup replays to the hash that the release recorded', {
    timeout: 120_000,
  }, async () => {
    const restored = join(folder, 'restored');
    const source = ['--from', join(folder, 'backups'), '--key', join(folder, 'backup.key')];
    const args = [
      ...COMMAND.slice(1),
      'restore',
      ...source,
      '--data-dir',
      restored,
      '--without-webhooks',
      '--json',
    ];
    const report = JSON.parse(execFileSync(process.execPath, args, { encoding: 'utf8' }));
    expect(report.index).toBeGreaterThanOrEqual(45);
    expect(report.verifiedIndex).toBe(report.index);
    const [client] = await startOn([restored]);
    await expectRows(client, expectedOf('single').sql);
    expect([await client.counter('hits').get(), await client.cache('json').get('ü k')]).toEqual([
      41,
      { user: 'ada', n: [1, 2] },
    ]);
  });
});
