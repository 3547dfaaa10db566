/** `quorlite log`, and long writes in backups. */
import { expect, onTestFinished, test, vi } from 'vitest';
import type { LogMatch } from '../../../src/node/backup-contract.ts';
import { Checkpointer } from '../../../src/node/snapshots/checkpointer.ts';
import { runHere } from '../../support/cli.ts';
import { insert, numbers, Site } from '../../support/restores.ts';

const SERVED = { listen: '127.0.0.1:0' };

vi.setConfig({ testTimeout: 120_000 });

interface Printed {
  readonly entries: readonly (LogMatch & { restoreIndex: number; restore: string | null })[];
  readonly warnings: readonly string[];
}

async function log(...args: (string | number)[]): Promise<Printed> {
  const { stdout, stderr } = await runHere(['log', '--json', ...args.map(String)]);
  expect(stderr).toBe('');
  return JSON.parse(stdout);
}

function indexes({ entries }: Printed): number[] {
  return entries.map(({ index }) => index);
}

function execute(command: string | null): ReturnType<typeof runHere> {
  return runHere(command!.split(' ').slice(1));
}

test('finds writes by SQL, index and time, and prints a command that undoes them', async () => {
  const site = new Site();
  const { client: db, url } = await site.begin({}, SERVED);
  const written = [await insert(db, 1), await insert(db, 2), await insert(db, 3)];
  const { index } = await db.batch(`${'SELECT 1;'.repeat(1000)} DROP\n  TABLE t`);
  await db.backups.flush();
  for (const source of [[url], ['--from', site.backups]]) {
    const inserts = (...more: (string | number)[]) => log(...source, '--grep', 't (n) v', ...more);
    const all = await inserts();
    expect(indexes(all)).toEqual(written);
    expect(indexes(await inserts('--limit', 2))).toEqual(written.slice(1));
    const range = ['--min-index', written[1]!, '--max-index', written[1]!];
    expect(indexes(await inserts(...range))).toEqual([written[1]]);
    const { wallMs } = all.entries[1]!;
    const time = new Date(wallMs).toISOString();
    expect(indexes(await inserts('--since', time, '--until', time))).toEqual(
      all.entries.filter((one) => one.wallMs === wallMs).map((one) => one.index),
    );
    expect((await log(...source, '--grep', 'drop table')).entries).toMatchObject([
      { index, restoreIndex: index - 1, statements: [{ sql: expect.stringContaining('DROP') }] },
    ]);
  }
  expect((await execute((await log(url, '--grep', 'DROP')).entries[0]!.restore)).code).toBe(0);
  expect(await numbers(db)).toEqual([1, 2, 3]);
});

test('every command of an entry and every entry of a long log is searched', async () => {
  // On a busy machine, the time spent applying would cause checkpoints, which compact the log.
  const checkpoints = vi.spyOn(Checkpointer.prototype, 'consider').mockReturnValue();
  onTestFinished(() => checkpoints.mockRestore());
  const site = new Site();
  const { client: db, url } = await site.start('old', undefined, { ...SERVED, storage: 'memory' });
  await db.execute('CREATE TABLE t (n)');
  const writes = Array.from({ length: 300 }, (_, n) => db.execute(`INSERT INTO t VALUES (${n})`));
  const { index } = (await Promise.all(writes)).at(-1)!;
  for (let n = 0; n < 2100; n++) await db.execute('UPDATE t SET n = 0 WHERE 0');
  const { entries } = await log(url, '--grep', '(299)');
  expect(entries).toMatchObject([{ index, restore: null }]);
  expect(entries[0]!.statementCount).toBeGreaterThan(100);
});

test('continues in the backups, also those of the lost cluster, and reports damage', async () => {
  const site = new Site();
  const lost = await site.begin();
  const written = [await insert(lost.client, 1), await insert(lost.client, 2)];
  await lost.client.backups.create();
  written.push(await insert(lost.client, 3));
  await lost.shutdown();
  await site.restored('new');
  const { client: db, url } = await site.start('new', {}, SERVED);
  written.push(await insert(db, 4));
  const found = await log(url, '--grep', 'INSERT');
  expect(indexes(found)).toEqual(written);
  expect(found.entries.map(({ backup }) => backup !== undefined)).toEqual([
    true,
    true,
    true,
    false,
  ]);
  expect(indexes(await log(url, '--grep', 'INSERT', '--limit', 2))).toEqual(written.slice(2));
  expect((await execute(found.entries[1]!.restore)).code).toBe(0);
  expect(await numbers(db)).toEqual([1]);

  site.damage(site.keys('log').find((key) => Number(key.slice(-16)) === written[1])!);
  const partial = await log(url, '--grep', 'INSERT');
  expect(indexes(partial)).toEqual(written.toSpliced(1, 1));
  expect(partial.warnings).not.toEqual([]);
});

test('shows values only on request, no secrets, and control characters as text', async () => {
  const site = new Site();
  const secretApi = 'an-api-secret-for-these-tests';
  const { client: db, url } = await site.begin({}, { ...SERVED, secretApi });
  await db.execute("INSERT INTO t (n, at) VALUES (?, '\u001b[2J')", ['private\u009b']);
  await db.tokens.create('app', { rights: ['read'] });
  await db.backups.flush();
  for (const source of [
    [url, '--token', secretApi],
    ['--from', site.backups],
  ]) {
    const { stdout } = await runHere(['log', ...source]);
    expect(stdout).toContain('\\u001b[2J');
    expect(stdout).not.toContain('private');
    expect(stdout).not.toContain(secretApi);
    const withValues = (await runHere(['log', ...source, '--values'])).stdout;
    expect(withValues).toContain('private\\u009b');
    expect(withValues).not.toContain('\u001b');
    expect(withValues).toMatch(/tokens?\.create\n/);
  }
});

test.each([
  ['--limit', '0'],
  ['--since', 'today'],
  ['--min-index', '9', '--max-index', '8'],
])('%s %s is a usage error', async (...flags) =>
  expect((await runHere(['log', '--from', 'unused', ...flags])).code).toBe(2),
);

test('long writes are backed up, found, verified and restored', async () => {
  const site = new Site();
  // Without threads, a step of a read may take a quarter of the election timeout.
  const patient = { electionMs: 20_000 };
  const { client: db, url } = await site.begin({}, { ...SERVED, ...patient });
  await db.execute(`WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c LIMIT 14000)
    INSERT INTO t (n, at) SELECT 1, zeroblob(1900) FROM c`);
  // The update touches more than the engine may hold, so it can be replayed only by spilling.
  await db.settings.set({
    cachePages: 100,
    softMemoryBytes: 4 * 2 ** 20,
    hardMemoryBytes: 22 * 2 ** 20,
  });
  const { index } = await db.execute('UPDATE t SET n = 2, chance = random()');
  const sum = 'SELECT sum(n), sum(chance % 1000) FROM t';
  const updated = await db.queryRaw(sum);
  const failing = db.execute('UPDATE t SET n = iif(rowid < 14000, 3, json(at))');
  await expect(failing).rejects.toMatchObject({ code: 'SQL_ERROR' });
  const { index: last } = await db.backups.flush();

  for (const source of [[url], ['--from', site.backups]]) {
    const { entries } = await log(...source, '--limit', 4);
    expect(entries.map(({ statements: [one] }) => one!.long ?? one!.failed)).toEqual([
      undefined,
      true,
      undefined,
      'SQL_ERROR',
    ]);
    expect(entries[1]!.index).toBe(index);
  }
  expect(await db.backups.verify()).toMatchObject({ verifiedIndex: last });
  await site.restored('new');
  const restored = await (await site.start('new', undefined, patient)).client.queryRaw(sum);
  expect(restored.rows).toEqual(updated.rows);
  await db.backups.restore({ index: index - 1 });
  expect((await db.queryRaw(sum)).rows[0]![0]).toBe(14000);
  await db.execute('DELETE FROM t WHERE rowid = 1');
});
