/** Records a webhook message and tokens of release 0.3, which did not bind them to one database. */
import { copyFileSync, cpSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { SECRET } from '../../../support/access.ts';
import { eventually } from '../../../support/process-cluster.ts';
import { RELEASED_LEVELS, releasedBuild, releasedPackage } from '../../../support/released.ts';
import { callWorker, tenantRoutes, tenantVariables } from '../../../support/tenant-worker.ts';
import { bundleWorker, WorkerdProcess } from '../../../support/workerd-kit.ts';
import { recordArchive } from './archive.ts';

const CENTURY_MS = 100 * 365 * 24 * 3600 * 1000;

/** Returns the message that the node has sent, and that its receiver has refused. */
async function recordWebhook(release: string, dataDir: string): Promise<object> {
  const messages: object[] = [];
  const { fetch } = globalThis;
  globalThis.fetch = async (url, init) => {
    const request = new Request(url, init);
    messages.push({ id: request.headers.get('webhook-id'), body: await request.text() });
    return new Response(null, { status: 500 });
  };
  const { startNode } = await releasedPackage(release);
  const node = await startNode({ dataDir, log: 'silent' });
  await node.client.settings.set({ changeMs: 365 * 24 * 3600 * 1000 });
  await node.client.execute('CREATE TABLE t (a)');
  await node.client.webhooks.set('w', { url: 'http://127.0.0.1:10101/', secret: SECRET });
  await node.client.execute('INSERT INTO t VALUES (1)');
  await eventually(() => messages.length > 0);
  await node.shutdown();
  globalThis.fetch = fetch;
  return messages[0]!;
}

/** Returns the tokens of a database that is kept, and of one that is deleted. */
async function recordTokens(release: string, folder: string): Promise<object> {
  const build = releasedBuild(release);
  const module = join(build, 'src/exports/worker.ts');
  const worker = await WorkerdProcess.create({ variables: tenantVariables }, 10_101);
  const entry = join(worker.folder, 'released.js');
  const routes = tenantRoutes(module).replace("user: 'user',", `$& ttlMs: ${CENTURY_MS},`);
  writeFileSync(entry, `${routes} export { QuorliteNode } from ${JSON.stringify(module)};`);
  await bundleWorker(worker.folder, { entry, strict: false });
  copyFileSync(
    join(build, 'wasm/sqlite/trampolines.wasm'),
    join(worker.folder, 'trampolines.wasm'),
  );
  await worker.start();
  const kept = await callWorker(worker.url, 'login', 'kept');
  const deleted = await callWorker(worker.url, 'login', 'deleted');
  await callWorker(worker.url, 'drop', 'deleted');
  await worker.kill();
  cpSync(join(worker.folder, 'data'), folder, { recursive: true });
  await worker.destroy();
  return { kept, deleted };
}

export async function recordCredentials(release: string): Promise<void> {
  if (RELEASED_LEVELS[release] !== 3) return;
  await recordArchive(`${release}-credentials`, async (folder) => ({
    message: await recordWebhook(release, join(folder, 'node')),
    ...(await recordTokens(release, join(folder, 'objects'))),
  }));
}
