/** A restore into a new cluster reports what happens to the API tokens. */
import { expect, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import { silentLogger } from '../../../src/platform/logger.ts';
import { Site } from '../../support/restores.ts';

const CONFIG = { secretApi: 'an-api-secret-for-these-tests' };

/** Backs up two valid tokens and an expired one, and stops the cluster. */
async function lostCluster(): Promise<Site> {
  const site = new Site();
  const node = await site.begin({}, CONFIG);
  await node.client.tokens.create('app', { rights: ['write'] });
  await node.client.tokens.create('metrics', { rights: ['read'] });
  await node.client.tokens.create('expired', { rights: ['read'], ttlMs: 1 });
  await node.shutdown();
  return site;
}

async function tokenNames(db: Client): Promise<string[]> {
  return (await db.tokens.list()).map(({ name }) => name);
}

test.each([
  { flags: [], kept: 0 },
  { flags: ['--with-tokens'], kept: 2 },
  { flags: ['--backup', 'unused,restoreTokens=true'], kept: 2 },
  { flags: ['--backup', 'unused,restoreTokens=true', '--no-with-tokens'], kept: 0 },
])('restore $flags keeps $kept tokens, and so does its dry run', async ({ flags, kept }) => {
  const site = await lostCluster();
  const tokens = { kept, dropped: 2 - kept, advice: expect.any(String) };
  expect((await site.restored('new', '--dry-run', ...flags)).tokens).toEqual(tokens);
  expect((await site.restored('new', ...flags)).tokens).toEqual(tokens);
  expect(await tokenNames((await site.start('new', undefined, CONFIG)).client)).toHaveLength(kept);
});

test('the output names the count and the flag that keeps the tokens', async () => {
  const site = await lostCluster();
  for (const flags of [['--dry-run'], []])
    expect((await site.restore('new', ...flags)).stdout).toMatch(/2 API tokens.*--with-tokens/s);
  expect((await site.restored('new', '--with-tokens', '--move-aside')).tokens.kept).toBe(2);
});

test.each([false, true])('restoreIfEmpty logs the tokens; restoreTokens: %s', async (keeps) => {
  const site = await lostCluster();
  const logged: unknown[] = [];
  const { client } = await site.start(
    'new',
    { restoreIfEmpty: true, restoreTokens: keeps },
    { ...CONFIG, log: { ...silentLogger, warn: (_, fields) => void logged.push(fields) } },
  );
  expect(await tokenNames(client)).toEqual(keeps ? ['app', 'metrics'] : []);
  expect(JSON.stringify(logged)).toContain(keeps ? '"kept":2,"dropped":0' : '"kept":0,"dropped":2');
});

test('a running cluster warns of the tokens that only the lost cluster had', async () => {
  const site = await lostCluster();
  const { client: db } = await site.startBeside('new', CONFIG);
  const { cluster } = (await db.backups.list())[0]!;
  const { warnings, undo } = await db.backups.restore({ cluster });
  expect(warnings).toEqual([expect.stringContaining('(2)')]);
  expect((await db.backups.restore(undo!)).warnings).toEqual([]);
});
