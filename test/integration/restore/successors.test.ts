/** Recoveries and restores never issue a number of the lost history again. */

import { cpSync, rmSync } from 'node:fs';
import { expect, test, vi } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import { IssuedNumbers } from '../../../src/tools/simulator/checkers/issued-numbers.ts';
import { FEATURE_LEVELS } from '../../../src/wire/feature-level.ts';
import { runHere } from '../../support/cli.ts';
import { execute } from '../../support/entries.ts';
import { writeOldDirectory } from '../../support/old-log.ts';
import { insert, Site } from '../../support/restores.ts';

const WRITE = 'INSERT INTO t (n) VALUES (1)';

async function issue(client: Client, numbers: IssuedNumbers): Promise<void> {
  await expect.poll(async () => (await client.status()).features?.level).toBe(FEATURE_LEVELS[1]);
  await client.databases.create('late');
  for (const name of ['main', 'late']) {
    const db = client.database(name);
    const lock = await db.lock('l');
    await lock.release();
    numbers.add(`${name} token`, lock.token);
    numbers.add(`${name} version`, (await db.cache('c').set('k', 1)).version);
    numbers.add('volatile', (await db.cache('v', { volatile: true }).set('k', 1)).version);
    numbers.add('index', (await db.notify('news', 1)).index);
  }
}

async function atDate<T>(year: number | null, run: () => Promise<T>): Promise<T> {
  if (year === null) return run();
  const spy = vi.spyOn(Date, 'now').mockReturnValue(Date.UTC(year, 0));
  return run().finally(() => spy.mockRestore());
}

test.for([
  ['recover', 1, null],
  ['recover', 5, 1970],
  ['salvage', 3, 2400],
  ['restore', 7, 1970],
  ['restore', 7, 2400],
] as const)('%s twice, from level %i, in the year %s', async ([how, featureLevel, year]) => {
  const site = new Site();
  if (how === 'restore') {
    const early = await site.begin({}, { featureLevel });
    await early.shutdown();
  } else {
    const commands = [execute('CREATE TABLE t (n)')];
    await writeOldDirectory(site.path('old'), { level: featureLevel, commands });
  }
  cpSync(site.path('old'), site.path('survivor'), { recursive: true });
  if (how === 'salvage') rmSync(site.path('survivor', 'identity'));
  const { client: old } = await site.start('old');
  const lost = new IssuedNumbers();
  await issue(old, lost);
  const guard = { index: (await old.execute(WRITE)).index, tables: ['t'] };
  for (const name of ['first', 'second']) {
    const { warnings } = await atDate(year, async () => {
      if (how === 'restore') return site.restored(name);
      cpSync(site.path('survivor'), site.path(name), { recursive: true });
      const command = ['cluster', 'recover', '--data-dir', site.path(name), '--yes', '--json'];
      return JSON.parse((await runHere(command)).stdout);
    });
    expect(warnings).toEqual(year === null ? [] : [expect.stringContaining('check the clock')]);
    const { client: db } = await site.start(name);
    await issue(db, new IssuedNumbers(lost));
    await expect(db.txn([{ sql: WRITE }], { guard })).rejects.toMatchObject({ code: 'CONFLICT' });
    // The stamp of a mirror has 48 bits for it.
    expect((await db.execute(WRITE)).index).toBeLessThan(2 ** 48);
  }
});

test('a restore exceeds an earlier one whose clock was ahead, if the store has its backups', async () => {
  const site = new Site();
  const index = await insert((await site.begin()).client, 1);
  const { cluster } = await atDate(2049, () => site.restored('first'));
  const { client: first } = await site.start('first', {});
  const numbers = new IssuedNumbers();
  await issue(first, numbers);
  await first.backups.flush();
  await site.restored('second', '--cluster', cluster, '--index', index);
  await issue((await site.start('second')).client, numbers);
});

test('in a successor, forks and recreated databases exceed the earlier fencing tokens', async () => {
  const site = new Site();
  await site.begin();
  await site.restored('new');
  const { client: db } = await site.start('new', {});
  await db.databases.create('a');
  // This raises the tokens above those that a new database starts with.
  const { client: foreign } = await site.startBeside('foreign');
  await foreign.databases.create('a');
  await foreign.backups.flush();
  await db.database('a').backups.restore({ cluster: (await foreign.status()).clusterId });
  const { token } = await db.database('a').lock('l');
  const { index } = await db.backups.flush();
  await db.databases.fork('a', 'past', { index });
  expect((await db.database('past').lock('l')).token).toBeGreaterThan(token);
  await db.databases.delete('a');
  await db.databases.create('a');
  expect((await db.database('a').lock('l')).token).toBeGreaterThan(token);
});
