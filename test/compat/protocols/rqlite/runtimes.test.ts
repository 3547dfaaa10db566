/** rqlite's API on Deno, Bun and workerd. */
import { gunzipSync } from 'node:zlib';
import { expect, onTestFinished, test } from 'vitest';
import { ProcessCluster } from '../../../support/process-cluster.ts';
import { quorliteOn, serverRuntime } from '../../../support/runtimes.ts';
import { MISSING_WORKERD, WorkerdProcess } from '../../../support/workerd-kit.ts';
import { ask } from './kit.ts';

async function speaks(url: string): Promise<void> {
  await ask(`${url}/db/load`, 'CREATE TABLE t(a); INSERT INTO t VALUES(upper("b"))');
  const answer = await ask(`${url}/db/query`, ['SELECT a, hex(zeroblob(100000)) FROM t']);
  expect(await answer.json()).toMatchObject({
    results: [{ values: [['B', '0'.repeat(200_000)]] }],
  });
  const backup = await ask(`${url}/db/backup?fmt=sql&compress`);
  expect(String(gunzipSync(await backup.arrayBuffer()))).toContain("'B'");
}

for (const name of ['deno', 'bun'] as const) {
  const runtime = serverRuntime(name);
  test.skipIf(runtime.missing !== '')(
    `the rqlite API works on ${name}`,
    { timeout: 120_000 },
    async () => {
      const engine = name === 'bun' ? ['--engine', 'sqljs'] : [];
      const cluster = await ProcessCluster.create(1, engine, [quorliteOn(runtime)]);
      onTestFinished(() => cluster.dispose());
      await cluster.start();
      await speaks(cluster.urls[0]!);
    },
  );
}

test.skipIf(MISSING_WORKERD !== '')(
  'the rqlite API works in a Worker that calls enableRqlite()',
  { timeout: 120_000 },
  async () => {
    const worker = await WorkerdProcess.create({ entry: 'test/compat/protocols/rqlite/worker.ts' });
    onTestFinished(() => worker.destroy());
    await worker.start();
    await speaks(worker.url);
    expect(await (await fetch(`${worker.url}/client`)).text()).toBe('[{"a":"B"}]');
  },
);
