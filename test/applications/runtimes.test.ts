/** Runs one published program on each of Node.js, Bun and Deno, unmodified, with `quorlite/register`. */
import { copyFileSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { createWhile, embeddedMembers, leaderAmong } from '../drivers/embedded-members.ts';
import { ProcessCluster } from '../kit/process-cluster.ts';
import { SERVER_RUNTIMES } from '../kit/runtimes.ts';
import { ensureBuilt } from '../support/build.ts';
import { DRIVERS, type Environment, Instance, install } from './application.ts';
import { betterAuth } from './better-auth.ts';
import { bknd } from './bknd.ts';
import { soul } from './soul.ts';

const timeout = 600_000;
const missing = SERVER_RUNTIMES.find((runtime) => runtime.missing)?.missing ?? '';

async function startCluster(): Promise<[ProcessCluster, Environment]> {
  const cluster = await ProcessCluster.create(3);
  onTestFinished(() => cluster.dispose());
  await cluster.start();
  return [cluster, { QUORLITE_URL: cluster.urls.join(',') }];
}

async function expectTitles(instance: Instance, titles: readonly string[]): Promise<void> {
  expect((await (await instance.logIn()).titles()).sort()).toEqual(titles.toSorted());
}

describe.skipIf(missing).each([soul, bknd, betterAuth])(`$name ${missing}`, (application) => {
  beforeAll(() => {
    ensureBuilt();
    install(application);
  }, timeout);

  /** The names of the database file and, if it has one, its WAL file. */
  function filesOf({ directory }: Instance): string[] {
    return readdirSync(directory)
      .filter((name) => application.databases.test(name.replace(/-wal$/, '')))
      .sort();
  }

  async function withExistingFile(): Promise<Instance> {
    const instance = new Instance(application);
    await instance.firstStart(DRIVERS.original);
    await (await instance.logIn()).create('old');
    await instance.stop('SIGTERM');
    return instance;
  }

  test('starts for the first time, loses the leader, and restarts without its file', {
    timeout,
  }, async () => {
    const [cluster, env] = await startCluster();
    const instance = new Instance(application);
    await instance.firstStart(DRIVERS.quorlite, env);
    const { create } = await instance.logIn();
    const titles = await createWhile([create], async () =>
      (await cluster.leader()).stop('SIGKILL'),
    );
    await expectTitles(instance, titles);

    await instance.stop('SIGKILL');
    const paths = filesOf(instance).map((name) => join(instance.directory, name));
    expect(paths.map((path) => statSync(path).size)).toEqual([0]);
    rmSync(paths[0]!);
    await instance.start(DRIVERS.quorlite, env);
    await expectTitles(instance, titles);
  });

  test('starts from an existing file, and leaves it unchanged', { timeout }, async () => {
    const instance = await withExistingFile();
    function contents(): string[] {
      return filesOf(instance).map((name) =>
        readFileSync(join(instance.directory, name), 'base64'),
      );
    }
    const before = contents();
    const [, env] = await startCluster();
    await instance.start(DRIVERS.quorlite, env);
    await (await instance.logIn()).create('new');
    await expectTitles(instance, ['old', 'new']);
    await instance.stop('SIGTERM');
    expect(before).not.toEqual([]);
    expect(contents()).toEqual(before);
  });

  test('three instances are the cluster, and two continue without the leader', {
    timeout,
  }, async () => {
    const original = await withExistingFile();
    const members = await embeddedMembers();
    const instances = members.map(() => new Instance(application));
    for (const { directory } of instances) {
      for (const name of filesOf(original))
        copyFileSync(join(original.directory, name), join(directory, name));
    }
    await Promise.all(
      instances.map((one, at) =>
        one.start(DRIVERS.quorlite, { ...members[at]!.env, ...application.sharing }),
      ),
    );
    const leader = instances[await leaderAmong(members)]!;
    const others = instances.filter((one) => one !== leader);
    const creators = await Promise.all(others.map(async (one) => (await one.logIn()).create));
    const titles = await createWhile(creators, () => leader.stop('SIGKILL'));
    for (const instance of others) await expectTitles(instance, ['old', ...titles]);
  });
});
