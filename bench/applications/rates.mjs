/**
 * Measures published applications on a file, and as a member of three nodes. Four clients create records, or list 50.
 *
 *     npm run build && npx vitest run --config bench/applications/vitest.config.mjs [-t strapi]
 */
import { test } from 'vitest';
import { DRIVERS, Instance, install } from '../../test/campaigns/applications/application.ts';
import { directus } from '../../test/campaigns/applications/directus.ts';
import { strapi } from '../../test/campaigns/applications/strapi.ts';
import { realSqlite3 } from '../../test/support/native-sqlite3.ts';
import { ProcessCluster, patientClient } from '../../test/support/process-cluster.ts';
import { report } from '../network/kit.mjs';
import { median } from '../support/closed-loop.mjs';

const [CLIENTS, ROUNDS, MS] = [4, 5, 2000];

async function rate(call) {
  const start = performance.now();
  let calls = 0;
  async function client() {
    for (; performance.now() - start < MS; calls++) await call();
  }
  await Promise.all(Array.from({ length: CLIENTS }, client));
  return (1000 * calls) / (performance.now() - start);
}

/** The first two rounds warm up. */
async function compare(name, what, min, sides, call) {
  const rounds = [];
  for (let round = -2; round < ROUNDS; round++) {
    const rates = [await rate(() => call(sides[0])), await rate(() => call(sides[1]))];
    if (round >= 0) rounds.push(rates);
  }
  const ratios = rounds.map(([file, cluster]) => cluster / file);
  const range = `${Math.min(...ratios).toFixed(2)} to ${Math.max(...ratios).toFixed(2)}`;
  const detail = `${range}; ${Math.round(median(rounds.map(([file]) => file)))} per second on a file`;
  report(name, `${what} / on a file`, median(ratios), { min, detail });
}

for (const application of [strapi, directus]) {
  test(application.name, async ({ onTestFinished }) => {
    realSqlite3();
    install(application);
    const cluster = await ProcessCluster.create(3);
    onTestFinished(() => cluster.dispose());
    await cluster.start();
    // The application takes the place of this node.
    const [{ dataDir }] = cluster.nodes;
    await cluster.nodes[0].stop();
    const admin = patientClient(cluster.urls.slice(1));
    await admin.settings.set({ readLeaseMs: 1000 });
    await admin.close();
    const member = {
      QUORLITE_NODE_ID: '1',
      QUORLITE_NODES: cluster.nodesFlag,
      QUORLITE_DATA_DIR: dataDir,
    };
    const sides = [];
    for (const [driver, env] of [[DRIVERS.original], [DRIVERS.quorlite, member]]) {
      const instance = new Instance(application);
      await instance.firstStart(driver, env);
      const records = await instance.logIn();
      for (let at = 0; at < 50; at++) await records.create(`record ${at}`);
      sides.push(records);
    }
    await compare(application.name, 'reads', 0.8, sides, (records) => records.titles());
    await compare(application.name, 'creates', 0.5, sides, (records) => records.create('record'));
  });
}
