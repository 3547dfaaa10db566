/** Restores, verifications and imports show their progress, and full backups keep a replay short. */
import { buffer } from 'node:stream/consumers';
import { expect, onTestFinished, test, vi } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import { Replica } from '../../../src/node/replica/replica.ts';
import type { RunningStatement } from '../../../src/node/statements-contract.ts';
import { DatabaseView } from '../../../src/state-machine/database-view.ts';
import { quorliteCommand } from '../../../src/tools/cli/quorlite.ts';
import { runCommandLine } from '../../../src/tools/cli/run.ts';
import { runHere } from '../../support/cli.ts';
import { insert, numbers, Site } from '../../support/restores.ts';

/** Makes the next replay of an entry last until the returned function is called, like a long write. */
function prolong(index: number): () => void {
  const { apply } = DatabaseView.prototype;
  const { promise, resolve } = Promise.withResolvers<void>();
  const spy = vi.spyOn(DatabaseView.prototype, 'apply');
  spy.mockImplementation(function (this: DatabaseView, ...args) {
    if (args[0].index === index) void promise.then(() => apply.apply(this, args));
    else apply.apply(this, args);
  });
  onTestFinished(() => {
    resolve();
    spy.mockRestore();
  });
  return resolve;
}

async function listed(db: Client, kind: string): Promise<RunningStatement | undefined> {
  return (await db.statements.list()).statements.find((one) => one.kind === kind);
}

test('a verification prints its phase while one entry replays, locally and through a URL', async () => {
  const site = new Site();
  const { client: db, url } = await site.begin({}, { listen: '127.0.0.1:0' });
  const release = prolong(await insert(db, 1));
  const runs = [[url], ['--from', site.backups]].map((from) => {
    const lines: string[] = [];
    const stream = { write: (text: unknown) => lines.push(`${text}`) > 0, once() {} };
    const io = { stdout: stream, stderr: stream, env: {} };
    return { lines, exit: runCommandLine(quorliteCommand, ['backup', 'verify', ...from], io) };
  });
  for (const { lines } of runs)
    await expect.poll(() => lines.join('')).toMatch(/\d+ s: replaying the log: entry \d+ of \d+/);
  release();
  for (const { exit } of runs) expect(await exit).toBe(0);
});

test('a restore is listed, and can be cancelled', async () => {
  const { client: db, url } = await new Site().begin({}, { listen: '127.0.0.1:0' });
  const index = await insert(db, 1);
  await db.execute('DELETE FROM t');
  const release = prolong(index);
  const restoring = db.backups.restoreTables({ tables: ['t'], where: '1', index });
  const failure = expect(restoring).rejects.toMatchObject({
    code: 'ABORTED',
    outcome: 'not-applied',
  });
  await expect.poll(async () => (await listed(db, 'restore'))?.phase).toMatch(/entry (\d+) of \1$/);
  expect((await runHere(['statements', url])).stdout).toMatch(
    /restore rows of t.*replaying the log/,
  );
  await db.statements.cancel((await listed(db, 'restore'))!.id);
  release();
  await failure;
  expect(await numbers(db)).toEqual([]);
  expect(await listed(db, 'restore')).toBeUndefined();
});

test.each([false, true])('an import is listed until it has finished; pages: %s', async (pages) => {
  const { client: db } = await new Site().start('node', undefined, { storage: 'memory' });
  await db.batch(`CREATE TABLE t (n); ${'INSERT INTO t VALUES (randomblob(50000));'.repeat(10)}`);
  const file = await buffer(db.export());
  await db.settings.set({ entryBytes: 128 * 1024 });
  let seen: Promise<RunningStatement | undefined> | undefined;
  await db.import(file, {
    pages,
    existing: 'replace',
    onProgress({ phase }) {
      if (phase === 'publishing') seen = listed(db, 'import');
    },
  });
  expect((await seen)?.phase).toMatch(/KiB received/);
  expect(await listed(db, 'import')).toBeUndefined();
});

test('a log that is slow to apply starts a full backup, also across a restart', async () => {
  let appliedMs = 0;
  const spy = vi.spyOn(Replica.prototype, 'appliedMs', 'get').mockImplementation(() => appliedMs);
  onTestFinished(() => spy.mockRestore());
  const site = new Site();
  const first = await site.begin();
  const copies = async (db: Client) => (await db.backups.list()).flatMap((one) => one.copies);
  appliedMs += 40_000;
  await insert(first.client, 1);
  await first.shutdown();
  const { client: db } = await site.start('old', {});
  await insert(db, 2);
  expect(await copies(db)).toHaveLength(1);
  appliedMs += 40_000;
  await expect.poll(() => copies(db)).toHaveLength(2);
  await insert(db, 3);
  expect(await copies(db)).toHaveLength(2);
});
