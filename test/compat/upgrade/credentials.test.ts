/** The webhook ids and tokens that release 0.3 stored, which it did not bind to one database. */
import { cpSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { startNode } from '../../../src/exports/index.ts';
import { unpackForTest } from '../../support/stored-archives.ts';
import { callWorker, TENANT_ROUTES, tenantVariables } from '../../support/tenant-worker.ts';
import { MISSING_WORKERD, WorkerdProcess } from '../../support/workerd-kit.ts';
import { OPENED_AT, shiftClock } from './clock.ts';

const ARCHIVE = '3518af9e-credentials';

interface Message {
  readonly id: string | null;
  readonly body: string;
}

interface Expected {
  /** The webhook's receiver has refused it. */
  readonly message: Message;
  /** The tokens of the two objects. */
  readonly kept: string;
  readonly deleted: string;
}

vi.setConfig({ testTimeout: 240_000 });

test('a webhook message that 0.3 sent is retried unchanged, and the next one names the cluster', async () => {
  const [folder, { message }] = unpackForTest<Expected>(ARCHIVE);
  onTestFinished(shiftClock(OPENED_AT));
  const messages: Message[] = [];
  // The receiver's URL is stored, so no server of this test can have it.
  const receiver = vi.spyOn(globalThis, 'fetch').mockImplementation(async (url, init) => {
    const request = new Request(url, init);
    const id = request.headers.get('webhook-id');
    // Test files share their process, so the request may be from an earlier one.
    if (id === null) return new Response(null, { status: 503 });
    messages.push({ id, body: await request.text() });
    return new Response();
  });
  onTestFinished(() => receiver.mockRestore());
  const { client: db, shutdown } = await startNode({
    dataDir: join(folder, 'node'),
    log: 'silent',
  });
  onTestFinished(shutdown);
  await expect.poll(() => messages[0]).toEqual(message);
  await db.execute('INSERT INTO t VALUES (2)');
  const { clusterId } = await db.cluster.status();
  await expect.poll(() => messages.at(-1)!.id).toContain(clusterId);
});

test.skipIf(MISSING_WORKERD)(
  `a token that 0.3 issued opens its database until that is deleted ${MISSING_WORKERD}`,
  async () => {
    const [folder, { kept, deleted }] = unpackForTest<Expected>(ARCHIVE);
    const entry = join(folder, 'worker.js');
    writeFileSync(entry, `${TENANT_ROUTES} export { QuorliteNode } from 'quorlite/worker';`);
    const worker = await WorkerdProcess.create({ entry, variables: tenantVariables });
    onTestFinished(() => worker.destroy());
    cpSync(join(folder, 'objects'), join(worker.folder, 'data'), { recursive: true });
    await worker.start();
    const login = (name: string) => callWorker(worker.url, 'login', name);
    const statusOf = async (name: string, token: string) =>
      (await worker.get(`/db/${name}/v1/whoami`, token)).status;

    await login('deleted');
    expect(await statusOf('deleted', deleted)).toBe(401);
    const tokens = [kept, await login('kept')];
    for (const token of tokens) expect(await statusOf('kept', token)).toBe(200);
    await callWorker(worker.url, 'drop', 'kept');
    await login('kept');
    for (const token of tokens) expect(await statusOf('kept', token)).toBe(401);
  },
);
