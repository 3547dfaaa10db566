/** A program that holds an exclusive lock as a mutex, and runs no statement, is stopped when it loses the lock. */
import { expect, onTestFinished, test } from 'vitest';
import { type DriverProcess, scratchDirectory } from '../../../support/driver-process.ts';
import { describeFiles, startApplication } from '../../../support/file-application.ts';
import { ProcessCluster, patientClient } from '../../../support/process-cluster.ts';
import { NODE, SERVER_RUNTIMES, type ServerRuntime } from '../../../support/runtimes.ts';

const BEGIN = 'BEGIN EXCLUSIVE';
const KEEP = 'PRAGMA locking_mode = EXCLUSIVE; INSERT INTO t VALUES (1)';
const RECORD = `self.raised = []; process.on('uncaughtException', ({ code }) => self.raised.push(code))`;

async function start() {
  const cluster = await ProcessCluster.create(1);
  onTestFinished(() => cluster.dispose());
  await cluster.start();
  const node = await cluster.leader();
  const client = patientClient(cluster.urls);
  onTestFinished(() => client.close());
  async function hold(name: string, sql: string, runtime: ServerRuntime = NODE) {
    const env = { QUORLITE_URL: cluster.urls.join() };
    const app = startApplication(scratchDirectory(), env, runtime);
    await app.run(
      `(self.db = new DatabaseSync('${name}')).exec('CREATE TABLE IF NOT EXISTS t (v); ${sql}')`,
    );
    return app;
  }
  async function revoke(name: string): Promise<void> {
    const { statements } = client.database(name);
    await statements.cancel((await statements.list()).statements[0]!.id);
  }
  return { node, client, hold, revoke };
}

async function expectStopped(app: DriverProcess): Promise<void> {
  expect(await app.ended).toBe(1);
  expect(app.stderr).toMatch(/the exclusive lock of the database \w+\.db was lost/);
}

describeFiles('an idle holder of an exclusive lock', () => {
  for (const runtime of SERVER_RUNTIMES) {
    test.skipIf(runtime.missing)(`ends if it loses the lock, on ${runtime.name}`, async () => {
      const { node, hold, revoke } = await start();
      const revoked = await hold('a.db', KEEP, runtime);
      await revoke('a.db');
      await expectStopped(revoked);
      const isolated = await hold('b.db', BEGIN, runtime);
      node.signal('SIGSTOP');
      await expectStopped(isolated);
      node.signal('SIGCONT');
    });
  }

  test('is notified once, before a revoked lock passes on', async () => {
    const { client, hold, revoke } = await start();
    const app = await hold('a.db', BEGIN);
    await app.run(RECORD);
    await revoke('a.db');
    await client.database('a.db').execute('INSERT INTO t VALUES (2)');
    expect(await app.run('return self.raised')).toEqual(['LOCK_LOST']);
    const { message } = await app.failure(`self.db.exec('SELECT 1')`);
    expect(message).toContain('the exclusive lock was lost');
    await app.run(`self.db.exec('ROLLBACK; ${BEGIN}; COMMIT')`);
    expect(await app.run('return self.raised')).toEqual(['LOCK_LOST']);
  });

  test('is the only program that an outage ends', async () => {
    const { node, hold } = await start();
    const others = await Promise.all([
      hold('a.db', 'BEGIN IMMEDIATE'),
      hold('b.db', `${BEGIN}; COMMIT; BEGIN; INSERT INTO t VALUES (1)`),
      hold('c.db', `${KEEP}; PRAGMA locking_mode = NORMAL`),
    ]);
    const [polling, deleted] = await Promise.all([hold('d.db', BEGIN), hold('e.db', KEEP)]);
    await deleted.run(`fs.rmSync('e.db')`);
    const idle = await hold('f.db', BEGIN);
    const reported = polling.failure(`for (;;) self.db.exec('SELECT 1')`);
    node.signal('SIGSTOP');
    expect((await reported).message).toContain('the exclusive lock was lost');
    await expectStopped(idle);
    node.signal('SIGCONT');
    for (const app of [...others, polling, deleted]) expect(await app.end()).toBe(0);
  });

  test('exits normally with its lock', async () => {
    const { hold } = await start();
    expect(await (await hold('a.db', KEEP)).end()).toBe(0);
  });
});
