/** Tests the CLI on a cluster with many databases: selection, the catalog, rehearsals and migrations by prefix. */

import { mkdtempSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import { startNode } from '../../../src/runtime/node/start-node.ts';
import { REHEARSAL_PREFIX } from '../../../src/wire/databases.ts';
import { type CommandResult, ended, runHere, start } from '../../support/cli.ts';
import {
  eventually,
  freePorts,
  ProcessCluster,
  patientClient,
} from '../../support/process-cluster.ts';

type Environment = Record<string, string>;

const SECRET = 'the secret of this test';
const RUNS = ['CREATE TABLE runs (n)', 'INSERT INTO runs VALUES (1)'];

let cluster: ProcessCluster;
let db: Client;
let env: Environment;
let url: string;

beforeAll(async () => {
  cluster = await ProcessCluster.create(3, ['--secret-api', SECRET]);
  await cluster.start({
    args: [
      '--backup',
      join(cluster.directory, 'backups'),
      '--limits',
      'transactionIdleMs=120000,transactionMs=120000',
    ],
  });
  url = cluster.urls[0]!;
  env = { QUORLITE_URL: cluster.urls.join(), QUORLITE_TOKEN: SECRET };
  db = patientClient(cluster.urls, { token: SECRET });
  await create('shop', 'blog');
  for (const name of ['main', 'shop', 'blog'])
    await db.database(name).execute(`CREATE TABLE who AS SELECT '${name}' AS name`);
});
afterAll(async () => {
  await db?.close();
  await cluster?.dispose();
});

/** Splits `line` at spaces, except inside double quotes. */
function cli(line: string, more: Environment = {}): Promise<CommandResult> {
  const args = Array.from(line.matchAll(/"(.*?)"|\S+/g), ([word, quoted]) => quoted ?? word);
  return runHere(args, { ...env, ...more });
}

async function ok(line: string, more?: Environment): Promise<string> {
  const { code, stdout, stderr } = await cli(line, more);
  expect(code, `${line}\n${stdout}${stderr}`).toBe(0);
  return stdout;
}

async function json(line: string, more?: Environment): Promise<object> {
  return JSON.parse(await ok(`${line} --json`, more));
}

async function create(...names: string[]): Promise<string[]> {
  await Promise.all(names.map((name) => db.databases.create(name)));
  return names;
}

function migrations(...files: string[]): string {
  const folder = mkdtempSync(join(cluster.directory, 'migrations-'));
  for (const [i, sql] of files.entries()) writeFileSync(join(folder, `${i + 1}_step.sql`), sql);
  return folder;
}

function tablesOf(name: string): Promise<string[]> {
  return db.database(name).queryColumn<string>('SELECT name FROM sqlite_schema ORDER BY name');
}

async function forks(): Promise<string[]> {
  return (await db.databases.list({ prefix: REHEARSAL_PREFIX })).map(({ name }) => name);
}

describe('selecting a database', { timeout: 90_000 }, () => {
  test('the command line overrides the environment, and a conflict is refused', async () => {
    const who = 'sql -c "SELECT name FROM who"';
    const [shop, blog] = [`${url}/databases/shop/`, { QUORLITE_DATABASE: 'blog' }];
    expect(await ok(who, blog)).toContain('blog');
    expect(await ok(`${who} ${url}`, blog)).toContain('blog');
    expect(await ok(`${who} ${shop}`, blog)).toContain('shop');
    expect(await ok(`${who} --database shop`, blog)).toContain('shop');
    expect(await ok(`${who} --database main`, { QUORLITE_URL: shop })).toContain('main');
    for (const rest of [
      `${shop} --database blog`,
      `${shop} ${url}`,
      '--database ""',
      '--database ..',
    ])
      expect((await cli(`${who} ${rest}`)).code, rest).toBe(2);
    expect((await cli(who, { ...blog, QUORLITE_URL: shop })).code).toBe(2);
    expect((await cli(`${who} --database shpo`)).stderr).toContain('no database "shpo"');
    expect((await cli(`proxy ${shop}`)).code).toBe(2);
    expect((await cli(`serve --observe ${url}`, blog)).stderr).toContain('/databases/blog');
  });

  test('every command on data uses it', async () => {
    await create('work');
    const work = { QUORLITE_DATABASE: 'work' };
    const file = join(cluster.directory, 'shop.db');
    await ok(`export "${file}" --database shop`);
    await ok(`import "${file}"`, work);
    expect(await ok('export -', work)).toContain("'shop'");
    await ok(`migrate up --dir "${migrations(...RUNS)}"`, work);
    await ok(`migrate check --dir "${migrations(...RUNS, 'DROP TABLE runs')}"`, work);
    expect(await ok('types', work)).toContain('RunsRow');
    await ok('sql -c ".notify news 1"', work);
    expect(await ok('sql -c .topics')).not.toContain('news');
    await ok('bench --http --workloads insert -c 1 --seconds 0.1', work);
    const size = async () => (await db.databases.list({ prefix: 'work' }))[0]!.bytes;
    const before = await size();
    await ok('compact --skip-backup', work);
    expect(await size()).toBeLessThan(before);
    expect(await tablesOf('main')).toEqual(['who']);
  });

  test('commands on the cluster accept its URL', async () => {
    for (const command of [
      'cluster status',
      'settings',
      'token list',
      'statements',
      'top --interval 100',
      'backup status',
    ])
      await ok(`${command} ${url}/databases/shop`);
  });

  test('tokens and statements name their databases', async () => {
    const token = (await ok('token create one', { QUORLITE_DATABASE: 'shop' })).trim();
    expect(await json(`databases --token ${token}`)).toMatchObject([{ name: 'shop' }]);
    await ok('token create two --databases blog,team-*');
    expect(await ok('token list')).toContain('databases=blog,team-*');
    const tx = await db.database('blog').begin({ mode: 'immediate' });
    expect(await ok('statements')).toMatch(/ blog +transaction/);
    await tx.rollback();
  });
});

describe('quorlite databases', { timeout: 90_000 }, () => {
  test('creates, limits, forks and deletes', async () => {
    await ok(`databases create a1 --limits maxBytes=256KiB,locks=3 ${url}/databases/a1`);
    expect(await json('databases limits a1 readMs=2s locks=none')).toHaveProperty('limits', {
      maxBytes: 262_144,
      readMs: 2000,
    });
    await db.database('a1').execute('CREATE TABLE big AS SELECT zeroblob(245000)');
    await ok('databases fork a1 a2 --limits maxBytes=none');
    await ok('databases create a3 --limits locks=3,preset=untrusted');
    expect(await ok('databases limits a3')).toMatch(/readMs +200\b.*locks +3\b/s);
    await ok('databases delete a3 --yes');
    expect(await ok('databases limits a2')).toMatch(/maxBytes +none.*readMs +2000/s);
    expect((await cli(`doctor ${url}/databases/a1`)).stdout).toContain('near the size limit: a1\n');
    for (const rest of [
      'delete a1',
      'fork a1',
      'limits a1 maxbytes=1',
      'limits a1 locks=0',
      'limits a1 preset=none',
      'create a/b',
    ])
      expect((await cli(`databases ${rest}`)).code, rest).toBe(2);
    await ok('databases delete a1 --yes');
    for (const rest of ['delete a1 --yes', 'delete main --yes', 'limits a', 'create a2'])
      expect((await cli(`databases ${rest}`)).code, rest).toBe(1);
    expect(await json('databases --prefix a')).toMatchObject([{ name: 'a2' }]);
    expect(await tablesOf('a2')).toEqual(['big']);
  });

  test('forks a past state', async () => {
    await create('past');
    await db.backups.create();
    const { index } = await db.database('past').execute('CREATE TABLE lost (n)');
    await db.database('past').execute('DROP TABLE lost');
    await ok(`databases fork past found --index ${index}`);
    expect(await tablesOf('found')).toEqual(['lost']);
  });
});

describe('migrate --rehearse', { timeout: 90_000 }, () => {
  test('reports success or failure on the real data, and leaves nothing', async () => {
    const dir = migrations(
      'CREATE UNIQUE INDEX one ON who (name)',
      "INSERT INTO who VALUES ('shop')",
    );
    const rehearse = `migrate --rehearse --dir "${dir}"`;
    expect(await ok(rehearse)).toMatch(/^2 pending; .* fork of main succeeded in \d+ ms/);
    expect(await cli(`${rehearse} --database shop`)).toMatchObject({
      code: 1,
      stderr: expect.stringMatching(/SQL_CONSTRAINT.*2_step.sql:1.*"shop" was not changed/s),
    });
    expect(await json(`${rehearse} --prefix blog`)).toMatchObject({ migrated: 1, rehearsal: true });
    expect((await cli(`migrate --dir="${dir}"`)).code).toBe(2);
    for (const name of ['main', 'shop', 'blog']) expect(await tablesOf(name)).toEqual(['who']);
    expect(await forks()).toEqual([]);
  });

  test('deletes an abandoned fork, and reports a recent one', async () => {
    const [, recent] = await create(
      ...[1, Date.now()].map((time) => `${REHEARSAL_PREFIX}${time}.0123456789abcdef`),
    );
    const dir = migrations(...RUNS);
    expect((await cli(`migrate --rehearse --dir "${dir}"`)).stderr).toContain(
      `databases delete ${recent}`,
    );
    expect(await forks()).toEqual([recent]);
    expect(await json(`migrate --prefix _ --dir "${dir}"`)).toMatchObject({ databases: 0 });
    await db.databases.delete(recent!);
  });

  test('deletes its fork on Ctrl-C', async () => {
    const dir = migrations(
      'CREATE TABLE t AS WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c) SELECT max(n) FROM c',
    );
    const child = start(['migrate', '--rehearse', '--dir', dir], { env });
    await eventually(async () => (await forks()).length > 0);
    child.kill('SIGINT');
    expect(await ended(child)).toBe(130);
    expect(await forks()).toEqual([]);
  });
});

describe('the limits of a database', { timeout: 90_000 }, () => {
  beforeAll(async () => {
    await db.databases.create('limited', { limits: { writeSteps: 1000, counters: 1 } });
  });

  test('apply to migrate check', async () => {
    const dir = migrations(
      'CREATE TABLE t AS WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c LIMIT 200000) SELECT max(n) FROM c',
    );
    await ok(`migrate check --dir "${dir}" --database blog`);
    expect(await cli(`migrate check --dir "${dir}" --database limited`)).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('writeSteps'),
    });
  });

  test('are named in hints', async () => {
    await db.database('limited').counter('a').add(1);
    await expect(db.database('limited').counter('b').add(1)).rejects.toMatchObject({
      hint: expect.stringContaining('counters of this database is 1'),
    });
  });
});

// Its last tests kill the nodes, so nothing that needs the cluster may follow.
test('sequences acts on the selected database', async () => {
  await create('numbered');
  await db.database('numbered').execute('CREATE TABLE invoices (id INTEGER PRIMARY KEY)');
  await ok('sequences enable invoices --database numbered');
  const listed = await json('sequences list', { QUORLITE_DATABASE: 'numbered' });
  expect(listed).toMatchObject([{ table: 'invoices' }]);
  expect(await json('sequences list')).toEqual([]);
  await db.databases.delete('numbered');
});

describe('migrate --prefix', { timeout: 90_000 }, () => {
  const migrated = (name: string) =>
    eventually(async () => (await tablesOf(name)).includes('runs'));

  test('refuses an unclear selection', async () => {
    for (const rest of [
      '""',
      'a*b',
      'a --database shop',
      `a ${url}/databases/shop`,
      'a --concurrency 0',
    ])
      expect(
        (await cli(`migrate --dir "${migrations(...RUNS)}" --prefix ${rest}`)).code,
        rest,
      ).toBe(2);
  });

  test('status summarizes each database', async () => {
    await create('s-1', 's-2', 's-3');
    const dir = `--dir "${migrations(...RUNS)}"`;
    await ok(`migrate up --database s-1 ${dir}`);
    await ok(`migrate up --database s-2 --to 1 ${dir}`);
    expect(await json(`migrate status --prefix s- ${dir}`)).toEqual({
      databases: [
        { database: 's-1', current: 2, pending: [], problems: [] },
        { database: 's-2', current: 1, pending: [2], problems: [] },
        { database: 's-3', current: null, pending: [1, 2], problems: [] },
      ],
    });
    const changed = migrations(RUNS[0]!, 'SELECT 2');
    expect(await cli(`migrate status --prefix s- --dir "${changed}"`)).toMatchObject({
      code: 1,
      stdout: expect.stringMatching(/s-3 +2\n.*s-1: .*2_step.sql was changed/s),
    });
    expect((await cli(`migrate status --prefix s- --database s-1 ${dir}`)).code).toBe(2);
  });

  test('a failure, a held write lock and a deletion block no other database', async () => {
    await create('t-1', 't-2', 't-3', 't-4');
    await db.database('t-2').execute('CREATE TABLE runs (n)');
    const tx = await db.database('t-1').begin({ mode: 'immediate' });
    const { token } = await db.tokens.create('deploy', { rights: ['write'], databases: ['t-*'] });
    const line = `migrate --prefix t- --concurrency 1 --token ${token} --dir "${migrations(...RUNS)}"`;
    const running = cli(`${line} --json`);
    await eventually(async () => (await db.statements.list()).statements[0]?.waitingWriters === 1);
    await db.databases.delete('t-3');
    await migrated('t-4');
    await tx.commit();
    const { code, stdout } = await running;
    expect(code).toBe(1);
    const summary = JSON.parse(stdout);
    expect(summary).toMatchObject({
      databases: 4,
      remaining: 0,
      failed: [{ database: 't-2', error: { code: 'SQL_ERROR' } }],
    });
    await db.database('t-2').execute('DROP TABLE runs');
    expect(await ok(line)).toContain('3 databases: 1 migrated, 2 up to date, 0 failed');
    expect(await tablesOf('main')).toEqual(['who']);
  });

  test("applies each migration once, through its own crash and the leader's", async () => {
    const names = await create(...Array.from({ length: 40 }, (_, i) => `u-${10 + i}`));
    const dir = migrations(...RUNS);
    // The lock keeps both runs unfinished until the leader dies.
    await db.database('u-49').begin({ mode: 'immediate' });
    const child = start(['migrate', '--prefix', 'u-', '--concurrency', '1', '--dir', dir], { env });
    await migrated('u-10');
    child.kill('SIGKILL');
    await ended(child);
    const { leader } = await db.cluster.status();
    const resumed = json(`migrate up --prefix u- --concurrency 4 --dir "${dir}"`);
    await migrated('u-25');
    await cluster.nodes[leader! - 1]!.stop('SIGKILL');
    expect(await resumed).toMatchObject({ databases: 40, failed: [], remaining: 0 });
    for (const name of names)
      expect(await db.database(name).query('SELECT n FROM runs'), name).toHaveLength(1);
  });

  test('stops when the cluster is lost', async () => {
    await create('w-1', 'w-2');
    await db.database('w-2').begin({ mode: 'immediate' });
    const running = cli(
      `migrate --prefix w- --concurrency 1 --timeout 3000 --dir "${migrations(...RUNS)}"`,
    );
    await migrated('w-1');
    await cluster.stop('SIGKILL');
    expect(await running).toMatchObject({
      code: 3,
      stdout: expect.stringMatching(/0 failed, \d remaining/),
    });
  });
});

test('a mount path that looks like a database selects main', { timeout: 90_000 }, async () => {
  const listen = `127.0.0.1:${(await freePorts(1))[0]}`;
  const advertise = `http://${listen}/databases/mounted`;
  const dataDir = join(cluster.directory, 'mounted');
  const node = await startNode({ dataDir, listen, advertise, secretApi: SECRET, log: 'silent' });
  try {
    expect(await json(`token create app ${advertise}`)).not.toHaveProperty('databases');
  } finally {
    await node.shutdown();
  }
});
