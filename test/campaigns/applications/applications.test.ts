/** Runs published applications, unmodified, with `quorlite/register`. */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { cpSync, existsSync, lstatSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join, matchesGlob } from 'node:path';
import { beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { SIDECAR_SUFFIX } from '../../../src/features/drop-in/mirror/file-names.ts';
import { ensureBuilt } from '../../support/build.ts';
import { run } from '../../support/cli.ts';
import { createWhile, embeddedMembers, leaderAmong } from '../../support/embedded-members.ts';
import { NO_ADDON, realSqlite3 } from '../../support/native-sqlite3.ts';
import { ProcessCluster } from '../../support/process-cluster.ts';
import { SERVER_RUNTIMES } from '../../support/runtimes.ts';
import { actual } from './actual.ts';
import {
  type Application,
  DRIVERS,
  type Environment,
  Instance,
  install,
  type Records,
} from './application.ts';
import { betterAuth } from './better-auth.ts';
import { bknd } from './bknd.ts';
import { cap } from './cap.ts';
import { directus } from './directus.ts';
import { ghost } from './ghost.ts';
import { joplin } from './joplin.ts';
import { mastra } from './mastra.ts';
import { n8n } from './n8n.ts';
import { next } from './next.ts';
import { openclaw } from './openclaw.ts';
import { payload } from './payload.ts';
import { qmd } from './qmd.ts';
import { soul } from './soul.ts';
import { strapi } from './strapi.ts';

const timeout = 1_200_000;
const missing = SERVER_RUNTIMES.find((runtime) => runtime.missing)?.missing || NO_ADDON;
const APPLICATIONS = [
  actual,
  directus,
  n8n,
  strapi,
  soul,
  bknd,
  betterAuth,
  ghost,
  joplin,
  cap,
  qmd,
  payload,
  mastra,
  next,
  openclaw,
];
const RUNS = APPLICATIONS.map((application) => {
  const settings: Environment = {
    QUORLITE_APPLICATION: application.name,
    QUORLITE_REPLICATED_FILES: application.databases,
  };
  return { title: application.name, application, settings };
});
const OLD_TITLES = ['old 1', 'old 2'];

/** Reads the file with the real SQLite, and then tries to write to it. */
const PROBE = `
const database = new (require('node:sqlite').DatabaseSync)(process.argv[1]);
const first = (sql) => Object.values(database.prepare(sql).get())[0];
const found = {
  // Only libSQL can check a table with a vector index.
  integrity: first("SELECT count(*) FROM sqlite_schema WHERE sql LIKE '%libsql_vector_idx%'") ? 'ok' : first('PRAGMA integrity_check'),
  hasTables: first('SELECT count(*) FROM sqlite_schema') > 0,
};
try {
  database.exec('CREATE TABLE written_by_another_program (x)');
} catch (error) {
  found.writeError = error.message;
}
console.log(JSON.stringify(found));
`;

async function startCluster(): Promise<ProcessCluster> {
  const cluster = await ProcessCluster.create(3);
  onTestFinished(() => cluster.dispose());
  await cluster.start();
  return cluster;
}

async function expectTitles(records: Records, titles: readonly string[]): Promise<void> {
  expect((await records.titles()).sort()).toEqual(titles.toSorted());
}

function databasesOf({ databases }: Application, { directory }: Instance): string[] {
  return readdirSync(directory)
    .flatMap((name) => [name, ...filesIn(join(directory, name)).map((file) => `${name}/${file}`)])
    .filter((name) => databases.split(',').some((pattern) => matchesGlob(name, pattern)))
    .map((name) => join(directory, name));
}

function filesIn(path: string): string[] {
  return lstatSync(path).isDirectory()
    ? readdirSync(path, { recursive: true, encoding: 'utf8' })
    : [];
}

/** Includes the WAL, which an application may leave with commits in it. */
function hashOf(path: string): string {
  const hash = createHash('sha256').update(readFileSync(path));
  if (existsSync(`${path}-wal`)) hash.update(readFileSync(`${path}-wal`));
  return hash.digest('hex');
}

/** The files that the mirror has displaced. */
function originalsOf(path: string): string[] {
  const directory = path + SIDECAR_SUFFIX;
  return readdirSync(directory)
    .filter((name) => /^original-.*\.db$/.test(name))
    .map((name) => join(directory, name));
}

function expectMirrors(files: readonly string[]): void {
  expect(files).not.toEqual([]);
  for (const path of files) {
    const found = execFileSync(process.execPath, ['--no-warnings', '-e', PROBE, path], {
      encoding: 'utf8',
    });
    expect(JSON.parse(found), path).toEqual({
      integrity: 'ok',
      hasTables: true,
      writeError: 'attempt to write a readonly database',
    });
  }
}

async function fetchFiles(
  { directory }: Instance,
  files: readonly string[],
  env: Environment,
): Promise<void> {
  for (const path of files) {
    const { code, stderr } = await run(['file', 'fetch', path], {
      cwd: directory,
      env: { ...env, HOME: directory },
    });
    expect(code, stderr).toBe(0);
  }
}

/** Starts a stopped instance on its original driver, as an operator would after the cluster has gone. */
async function expectToLeave(
  { leave }: Application,
  instance: Instance,
  files: readonly string[],
  titles: readonly string[],
): Promise<void> {
  for (const path of files) {
    const { code, stdout, stderr } = await run(['file', 'release', '--offline', path]);
    expect(code, stderr).toBe(0);
    expect(stdout).toContain('is now an ordinary SQLite file');
  }
  if (leave)
    execFileSync(process.execPath, ['--input-type=module', '-e', leave], {
      cwd: instance.directory,
    });
  await instance.start(DRIVERS.original);
  const records = await instance.logIn();
  await records.create('after leaving');
  await expectTitles(records, [...titles, 'after leaving']);
}

/** A stopped instance whose files the original driver has written. */
async function withExistingFiles(application: Application): Promise<Instance> {
  const instance = new Instance(application);
  await instance.firstStart(DRIVERS.original);
  const records = await instance.logIn();
  for (const title of OLD_TITLES) await records.create(title);
  await expectTitles(records, OLD_TITLES);
  await instance.stop('SIGTERM');
  return instance;
}

describe.skipIf(missing).each(RUNS)(`$title ${missing}`, ({ application, settings }) => {
  beforeAll(() => {
    ensureBuilt();
    realSqlite3();
    install(application);
  }, timeout);

  test('starts for the first time, loses the leader, and restarts without its files', {
    timeout,
  }, async () => {
    const cluster = await startCluster();
    const env = { ...settings, QUORLITE_URL: cluster.urls.join(',') };
    const instance = new Instance(application);
    await instance.firstStart(DRIVERS.quorlite, env);
    const records = await instance.logIn();
    const titles = await createWhile([records.create], async () =>
      (await cluster.leader()).stop('SIGKILL'),
    );
    await expectTitles(records, titles);

    await instance.stop('SIGKILL');
    const files = databasesOf(application, instance);
    for (const path of files)
      for (const suffix of ['', SIDECAR_SUFFIX]) rmSync(path + suffix, { recursive: true });
    await instance.start(DRIVERS.quorlite, env);
    await expectTitles(await instance.logIn(), titles);
    await instance.stop('SIGTERM');
    expectMirrors(files);
  });

  test('starts from existing files, keeps the originals, and leaves Quorlite', {
    timeout,
  }, async () => {
    const instance = await withExistingFiles(application);
    const files = databasesOf(application, instance);
    const hashes = files.map(hashOf);
    const cluster = await startCluster();
    const env = { ...settings, QUORLITE_URL: cluster.urls.join(',') };
    await instance.start(DRIVERS.quorlite, env);
    const records = await instance.logIn();
    await records.create('new 1');
    await expectTitles(records, [...OLD_TITLES, 'new 1']);
    // A program without a handler for the signal ends before the last update of its mirrors.
    if (!(await instance.stop('SIGTERM'))) await fetchFiles(instance, files, env);
    await cluster.dispose();

    expectMirrors(files);
    await expectToLeave(application, instance, files, [...OLD_TITLES, 'new 1']);
    expect(files.map((path) => originalsOf(path).map(hashOf))).toEqual(hashes.map((one) => [one]));
  });

  if (application.sharing === undefined) return;

  test('three instances are the cluster, and two continue without the leader', {
    timeout,
  }, async () => {
    const { directory } = await withExistingFiles(application);
    const members = await embeddedMembers();
    const instances = members.map(() => new Instance(application));
    const filter = (path: string): boolean => !path.endsWith('node_modules');
    for (const instance of instances)
      cpSync(directory, instance.directory, { recursive: true, filter });
    await Promise.all(
      instances.map((one, at) =>
        one.start(DRIVERS.quorlite, { ...settings, ...members[at]!.env, ...application.sharing }),
      ),
    );
    const leader = instances[await leaderAmong(members)]!;
    await (await leader.logIn()).create('new 1');
    // Concurrent logins of one user overwrite each other's sessions in Payload, also on a SQLite file.
    const others: Records[] = [];
    for (const one of instances) if (one !== leader) others.push(await one.logIn());
    const titles = await createWhile(
      others.map(({ create }) => create),
      () => leader.stop('SIGKILL'),
    );
    for (const records of others) await expectTitles(records, [...OLD_TITLES, 'new 1', ...titles]);
  });
});
