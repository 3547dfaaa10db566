/** The drivers' worker thread as a member of three, and as a client of a cluster. */

import { readdirSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { moveDatabase } from '../../../../src/tools/cli/move/move.ts';
import { ensureBuilt } from '../../../support/build.ts';
import { ciOrCampaign } from '../../../support/campaign.ts';
import {
  DriverProcess,
  memberVariables,
  scratchDirectory,
} from '../../../support/driver-process.ts';
import { startCluster } from '../../../support/file-application.ts';
import { eventually, ProcessCluster, patientClient } from '../../../support/process-cluster.ts';

ensureBuilt();
vi.setConfig({ testTimeout: ciOrCampaign(120_000, 900_000) });

const SECRET = 'a secret of the test cluster';
const UNTIL_LEASED = 'do current(self.file), pause(5); while (!self.file.isCurrent());';

test('every member reads each acknowledged write, also after a pause', async () => {
  const cwd = scratchDirectory();
  const variables = await memberVariables();
  const apps = variables.map((env) => new DriverProcess({ cwd, env }));
  await Promise.all(apps.map((app) => app.run(`self.file = open('app.db'); ${UNTIL_LEASED}`)));
  let value = 0;
  for (let round = 0; round < ciOrCampaign(60, 3000); round++) {
    value = await apps[round % 3]!.run('return increment(self.file)');
    const seen = await Promise.all(apps.map((app) => app.run('return read(self.file)')));
    expect(seen).toEqual([round + 1, round + 1, round + 1]);
  }

  // Its own thread wakes up before its worker has heard of the write.
  const client = patientClient(
    variables[0]!['QUORLITE_NODES']!.split(',').map((node) => node.slice(2)),
  );
  onTestFinished(() => client.close());
  const { leader } = await client.cluster.status();
  const [paused, writer] = apps.filter((_, i) => i + 1 !== leader) as [
    DriverProcess,
    DriverProcess,
  ];
  const woken = paused.run(`${UNTIL_LEASED}
    fs.writeFileSync('leased', '');
    while (!fs.existsSync('written')) read(self.file);
    return read(self.file)`);
  await eventually(() => readdirSync(cwd).includes('leased'));
  paused.signal('SIGSTOP');
  value = await writer.run('return increment(self.file)');
  writeFileSync(join(cwd, 'written'), '');
  paused.signal('SIGCONT');
  expect(await woken).toBe(value);

  // A process with only the data directory is a client, and never runs the member without its configuration.
  const script = new DriverProcess({ cwd, env: { QUORLITE_DATA_DIR: `data/node-${leader}` } });
  expect(await apps[leader! - 1]!.end()).toBe(0);
  expect(await script.run(`return increment(open('app.db'))`)).toBe(value + 1);
  expect(await writer.run('return read(self.file)')).toBe(value + 1);
  expect((await client.settings.get())['readLeaseMs']).toBe(1000);
});

async function servedCluster() {
  const { node } = await startCluster({ secretApi: SECRET });
  return clientsOf([node.url]);
}

function clientsOf(urls: readonly string[]) {
  const admin = patientClient(urls, { token: SECRET });
  onTestFinished(() => admin.close());
  const cwd = scratchDirectory();
  const start = (env: object) =>
    new DriverProcess({
      cwd,
      env: { QUORLITE_URL: urls.join(), QUORLITE_TOKEN: SECRET, ...env },
    });
  return { admin, cwd, start };
}

test('a client reads the writes of others, and leaves no copy behind', async () => {
  const cluster = await ProcessCluster.create(1, ['--secret-api', SECRET]);
  onTestFinished(() => cluster.dispose());
  await cluster.start();
  const { admin, cwd, start } = clientsOf(cluster.urls);
  const copies = () => readdirSync(join(cwd, 'tmp')).filter((name) => name.startsWith('quorlite-'));
  const killed = start({ QUORLITE_FILES: 'app.db=main' });
  expect(await killed.run(`return increment((self.file = open('app.db')))`)).toBe(1);
  await admin.execute('PRAGMA user_version = 7');
  expect(await killed.run('return read(self.file)')).toBe(7);
  const [abandoned] = copies();
  expect(statSync(join(cwd, 'tmp', abandoned!)).mode & 0o077).toBe(0);
  await killed.kill();

  const app = start({ QUORLITE_TIMEOUT_MS: '5000' });
  await app.run(`for (let i = 0; i < 20; i++) { const file = open(i + '.db'); increment(file); file.close(); }
    self.file = open('0.db')`);
  expect(copies()).toHaveLength(1);
  expect(copies()).not.toContain(abandoned);
  // The lock file, the open database, and sixteen idle ones at most.
  await eventually(() => readdirSync(join(cwd, 'tmp', copies()[0]!)).length <= 18);

  await app.run('self.lock = block(self.file.lock({ waitMs: 0 }))');
  cluster.nodes[0]!.signal('SIGSTOP');
  const commit = `block(self.file.commit(logOf(self.lock.snapshot, 'PRAGMA user_version = 5'), self.lock))`;
  expect(await app.failure(commit)).toMatchObject({ outcome: 'unknown' });
  cluster.nodes[0]!.signal('SIGCONT');
  expect(await app.end()).toBe(0);
  expect(copies()).toEqual([]);
});

test('a wait for the write lock is not repeated after its timeout', async () => {
  const { start } = await servedCluster();
  const [holder, waiter] = [start({}), start({ QUORLITE_TIMEOUT_MS: '5000' })];
  for (const app of [holder, waiter]) await app.run(`self.file = open('app.db')`);
  await holder.run('self.lock = block(self.file.lock({ waitMs: 0, isExclusive: true }))');
  // A second wait would get the lock.
  const timer = setTimeout(() => holder.run('self.lock.release()'), 8500);
  onTestFinished(() => clearTimeout(timer));
  expect(await waiter.failure('block(self.file.lock({ waitMs: 0 }))')).toMatchObject({
    outcome: 'not-applied',
  });
});

test('a client follows a database that is replaced by a fork', async () => {
  const { admin, start } = await servedCluster();
  const app = start({});
  expect(await app.run(`return increment((self.file = open('app.db')))`)).toBe(1);
  for (const [version, first] of [
    [10, 'read'],
    [20, 'increment'],
  ]) {
    await admin.execute(`PRAGMA user_version = ${version}`);
    await admin.databases.delete('app.db');
    await admin.databases.fork('main', 'app.db');
    expect(await app.run(`return ${first}(self.file)`)).toBe(first === 'read' ? 10 : 21);
  }
});

test('a client names the new URL of a database that has moved', async () => {
  const { admin, start } = await servedCluster();
  const app = start({});
  expect(await app.run(`return increment((self.file = open('app.db')))`)).toBe(1);
  const { admin: target } = await servedCluster();
  const url = 'https://target.example';
  await moveDatabase({ name: 'app.db', source: admin, target, url, timeoutMs: 20_000 });
  for (const call of ['read(self.file)', 'increment(self.file)', `read(open('app.db'))`])
    expect(await app.failure(call), call).toMatchObject({
      code: 'MOVED',
      message: expect.stringContaining(url),
    });
});

test('an error names the right that the token lacks', async () => {
  const { admin, start } = await servedCluster();
  async function appWith(...rights: ('observe' | 'write' | 'pages')[]) {
    const { token } = await admin.tokens.create(rights.join('-'), {
      rights,
      databases: ['shop.*'],
    });
    return start({ QUORLITE_TOKEN: token, QUORLITE_DATABASE_PREFIX: 'shop.' });
  }
  const [full, blind, reader] = await Promise.all([
    appWith('observe', 'write'),
    appWith('write'),
    appWith('observe'),
  ]);
  const stranger = start({ QUORLITE_TOKEN: 'not the secret of this cluster' });
  expect(await stranger.failure(`open('app.db')`)).toMatchObject({ code: 'UNAUTHENTICATED' });
  expect(await full.failure(`open('app.db')`)).toMatchObject({
    code: 'FORBIDDEN',
    hint: expect.stringContaining('quorlite databases create shop.app.db'),
  });
  await admin.databases.create('shop.app.db');
  expect(await full.run(`return increment(open('app.db'))`)).toBe(1);
  const paged = await appWith('pages');
  for (const app of [full, paged]) {
    expect(await app.run(`return open('app.db').commitsPages`)).toBe(app === paged);
    await eventually(() => app.stderr.includes('lacks the pages right') === (app === full));
  }
  expect(await blind.failure(`open('app.db')`)).toMatchObject({
    code: 'FORBIDDEN',
    hint: expect.stringContaining('observe'),
  });
  expect(await reader.run(`return read((self.file = open('app.db')))`)).toBe(1);
  expect(await reader.failure('increment(self.file)')).toMatchObject({
    code: 'FORBIDDEN',
    outcome: 'not-applied',
    hint: expect.stringContaining('write'),
  });
});
