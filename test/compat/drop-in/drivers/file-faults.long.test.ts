/** Database files while the disk or the cluster fails, and in large numbers. */

import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { mirroredMark } from '../../../../src/features/import-export/import/sqlite/file-marks.ts';
import { ciOrCampaign } from '../../../support/campaign.ts';
import { scratchDirectory } from '../../../support/driver-process.ts';
import {
  describeFiles,
  runOnce,
  startApplication,
  startCluster,
} from '../../../support/file-application.ts';
import { eventually, ProcessCluster } from '../../../support/process-cluster.ts';
import { NODE } from '../../../support/runtimes.ts';
import { canMount, mountSmallDisk } from '../../../support/small-disk.ts';

describeFiles('database files', () => {
  test.skipIf(!canMount())(
    'fail a copy on a full or read-only disk, and keep commits',
    async () => {
      const { env, node } = await startCluster();
      const cwd = scratchDirectory();
      const disk = await mountSmallDisk(join(cwd, 'd'), 1);
      onTestFinished(() => disk.close());
      const command = [...disk.through, `--wdns=${cwd}`, process.execPath];
      let app = startApplication(cwd, env, { ...NODE, command });
      const copy = `fs.copyFileSync('d/a.db', 'copy'); return fs.statSync('copy').size`;
      await app.run(`add('d/a.db', 1); add('d/a.db', 'x'.repeat(2e6))`);
      expect(await app.failure(copy)).toMatchObject({ code: expect.stringMatching(/EIO|ENOSPC/) });
      await eventually(() => app.stderr.includes('d/a.db cannot be updated'));

      disk.resize(8);
      expect(await app.run(copy)).toBeGreaterThan(2e6);

      // The descriptors that the driver keeps open would prevent the remount.
      await app.end();
      disk.setReadOnly(true);
      app = startApplication(cwd, env, { ...NODE, command });
      await node.client.database('d@a.db').execute('DELETE FROM t WHERE value <> 1');
      for (const call of [copy, `fs.rmSync('d/a.db')`, `fs.renameSync('d/a.db', 'd/b.db')`])
        expect(await app.failure(call), call).toMatchObject({ code: 'EROFS' });
      expect(await app.run(`return values('d/a.db')`)).toEqual([1]);
    },
  );

  test('keep the effect of each call through failovers', async () => {
    const cluster = await ProcessCluster.create(3);
    onTestFinished(() => cluster.dispose());
    await cluster.start();
    const env = { QUORLITE_URL: cluster.urls.join() };
    const app = startApplication(scratchDirectory(), env);
    await app.run(`add('0.db', 0)`);
    const rounds = ciOrCampaign(1, 12);
    for (let round = 1; round <= rounds; round++) {
      const [from, to] = [`'${round - 1}.db'`, `'${round}.db'`];
      const leader = await cluster.leader();
      const calls = app.run(`fs.copyFileSync(${from}, 'saved'); add(${from}, 'discarded');
        fs.copyFileSync('saved', ${from}); fs.renameSync(${from}, ${to}); add(${to}, ${round});
        add('other.db', 1); fs.rmSync('other.db')`);
      // The pause only spreads the failovers over the calls.
      await new Promise((done) => setTimeout(done, (500 + round * 370) % 2000));
      await leader.stop('SIGKILL');
      await calls;
      await cluster.start();
    }
    const state = `return fs.readdirSync('.').filter((name) => name.endsWith('.db')).map((name) => [name, values(name)])`;
    expect(await runOnce(scratchDirectory(), env, state)).toEqual([
      [`${rounds}.db`, Array.from({ length: rounds + 1 }, (_, round) => round)],
    ]);
  });

  test('are all listed on a new machine', { timeout: ciOrCampaign(180_000, 900_000) }, async () => {
    const { env, node } = await startCluster();
    const count = ciOrCampaign(1001, 6000);
    await node.client.databases.create('template');
    await mirroredMark(node.client.database('template')).set(1);
    const names = [...Array.from({ length: count }, (_, at) => `t@${at}.db`), 'u@last.db'];
    for (let at = 0; at < names.length; at += 200)
      await Promise.all(
        names.slice(at, at + 200).map((name) => node.client.databases.fork('template', name)),
      );
    expect(await runOnce(scratchDirectory(), env, `return fs.readdirSync('u').length`)).toBe(1);
    expect(await runOnce(scratchDirectory(), env, `return fs.readdirSync('t').length`)).toBe(count);
  });
});
