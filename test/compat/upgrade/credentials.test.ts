/** Tokens, tickets and webhook ids of releases that did not bind them to one database. */

import { once } from 'node:events';
import { copyFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { beforeAll, expect, onTestFinished, test } from 'vitest';
import { FEATURE_LEVELS } from '../../../src/wire/feature-level.ts';
import { ask, liveStatus, SECRET, ticketOf } from '../../support/access.ts';
import { ensureBuilt } from '../../support/build.ts';
import { ciOrCampaign } from '../../support/campaign.ts';
import { Provider } from '../../support/jwt-provider.ts';
import {
  eventually,
  OWN_RUNTIME,
  ProcessCluster,
  patientClient,
} from '../../support/process-cluster.ts';
import { releasedBuild, releasedCommand } from '../../support/released.ts';
import { ROOT } from '../../support/source.ts';
import { callWorker, tenantRoutes, tenantVariables } from '../../support/tenant-worker.ts';
import { bundleWorker, MISSING_WORKERD, WorkerdProcess } from '../../support/workerd-kit.ts';

const [RELEASE_0_2, RELEASE_0_3] = ['55af0e44', '3518af9e'];
const WITH_OLD_TICKETS = ciOrCampaign([RELEASE_0_3], [RELEASE_0_2, RELEASE_0_3]);
const SLOW = { timeout: 240_000 };

beforeAll(() => {
  ensureBuilt();
  for (const release of WITH_OLD_TICKETS) releasedBuild(release);
});

async function started(commands: (readonly string[])[], flags: readonly string[] = []) {
  const secrets = ['--secret-api', SECRET, '--secret-raft', `raft-${SECRET}`];
  const cluster = await ProcessCluster.create(commands.length, [...secrets, ...flags], commands);
  const db = patientClient(cluster.urls, { token: SECRET });
  onTestFinished(async () => {
    await db.close();
    await cluster.dispose();
  });
  await cluster.start();
  const url = cluster.urls[0]!;
  async function upgradeFirst(): Promise<void> {
    await cluster.nodes[0]!.stop();
    await cluster.nodes[0]!.start({ command: OWN_RUNTIME });
    await eventually(async () => {
      const { features } = await (await ask(url, SECRET, '/v1/cluster')).json();
      return features.level === FEATURE_LEVELS[1];
    });
  }
  return { db, url, urls: cluster.urls, upgradeFirst };
}

test.each(WITH_OLD_TICKETS)(
  'tickets work across a cluster with a node of %s, and its tickets end with the upgrade',
  SLOW,
  async (release) => {
    const provider = new Provider();
    onTestFinished(() => provider.close());
    const jwt = [
      '--jwt',
      Object.entries(await provider.listen())
        .map((pair) => pair.join('='))
        .join(),
    ];
    const alone = await started([OWN_RUNTIME], [...jwt, '--feature-level', '3']);
    const { db, url, urls, upgradeFirst } = await started(
      [releasedCommand(release), OWN_RUNTIME, OWN_RUNTIME],
      jwt,
    );
    const { token } = await db.tokens.create('app', { rights: ['read'] });
    const ticketsAt = (at: string) =>
      Promise.all([SECRET, provider.issue(), token].map((one) => ticketOf(at, one)));
    const statuses = (at: string, tickets: string[]) =>
      Promise.all(tickets.map((one) => liveStatus(at, one)));
    const [old, current] = [await ticketsAt(url), await ticketsAt(urls[1]!)];
    expect(await statuses(urls[1]!, old)).toEqual([200, 200, 200]);
    expect(await statuses(url, current)).toEqual([200, 200, 200]);
    expect(await statuses(alone.url, [...old, ...current])).toEqual(Array(6).fill(401));
    await upgradeFirst();
    expect(await statuses(url, old.slice(0, 2))).toEqual([401, 401]);
  },
);

test(
  'a webhook message that 0.3 sent is retried unchanged, and the next one names the cluster',
  SLOW,
  async () => {
    const messages: { readonly id: unknown; readonly body: string }[] = [];
    let status = 500;
    const server = createServer(async (request, response) => {
      const body = await text(request).catch(() => null);
      if (body !== null) messages.push({ id: request.headers['webhook-id'], body });
      response.writeHead(status).end();
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => server.close().closeAllConnections());
    const { db, upgradeFirst } = await started([releasedCommand(RELEASE_0_3)]);
    await db.settings.set({ changeMs: 600_000 });
    await db.execute('CREATE TABLE t (a)');
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
    await db.webhooks.set('w', { url, secret: SECRET });
    await db.execute('INSERT INTO t VALUES (1)');
    await eventually(() => messages.length > 0);
    await upgradeFirst();
    const [first] = messages.splice(0);
    const position = async () => (await db.webhooks.list())[0]!.after;
    const before = await position();
    await db.webhooks.update('w');
    status = 200;
    await expect.poll(position).not.toBe(before);
    expect(messages.at(-1)).toEqual(first);
    await db.execute('INSERT INTO t VALUES (2)');
    const { clusterId } = await db.cluster.status();
    await expect.poll(() => messages.at(-1)!.id).toContain(clusterId);
  },
);

test.skipIf(MISSING_WORKERD)(
  `a token that 0.3 issued opens its database until that is deleted ${MISSING_WORKERD}`,
  SLOW,
  async () => {
    const old = join(releasedBuild(RELEASE_0_3), 'src/exports/worker.ts');
    const current = 'quorlite/worker';
    const worker = await WorkerdProcess.create({ variables: tenantVariables });
    onTestFinished(() => worker.destroy());
    async function deploy(routes: string, objects: string): Promise<void> {
      await worker.kill();
      const entry = join(worker.folder, `${crypto.randomUUID()}.js`);
      writeFileSync(
        entry,
        `${tenantRoutes(routes)} export { QuorliteNode } from ${JSON.stringify(objects)};`,
      );
      await bundleWorker(worker.folder, { entry, strict: false });
      const home = objects === old ? releasedBuild(RELEASE_0_3) : ROOT;
      copyFileSync(
        join(home, 'wasm/sqlite/trampolines.wasm'),
        join(worker.folder, 'trampolines.wasm'),
      );
      await worker.start();
    }
    const login = (name: string) => callWorker(worker.url, 'login', name);
    const statusOf = async (name: string, token: string) =>
      (await worker.get(`/db/${name}/v1/whoami`, token)).status;

    await deploy(old, old);
    const [kept, deleted] = [await login('kept'), await login('deleted')];
    await callWorker(worker.url, 'drop', 'deleted');
    // During a deployment, the Worker and its objects may run different releases.
    await deploy(current, old);
    const mixed = await login('kept');
    const ticket = await ticketOf(`${worker.url}/db/kept`, kept);
    await deploy(old, current);
    await login('kept');

    await deploy(current, current);
    await login('deleted');
    expect(await statusOf('deleted', deleted)).toBe(401);
    expect(await liveStatus(`${worker.url}/db/deleted`, ticket)).toBe(401);
    const tokens = [kept, mixed, await login('kept')];
    for (const token of tokens) expect(await statusOf('kept', token)).toBe(200);
    await callWorker(worker.url, 'drop', 'kept');
    await login('kept');
    for (const token of tokens) expect(await statusOf('kept', token)).toBe(401);
  },
);
