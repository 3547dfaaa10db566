/** One binding, many databases: an object for each name. */

import { afterEach, describe, expect, test } from 'vitest';
import { ciOrCampaign } from '../support/campaign.ts';
import { WORKER_HOSTS } from './worker-hosts.ts';

const TOKEN = 'a token of sixteen';

const undo: (() => Promise<unknown>)[] = [];
afterEach(async () => {
  for (const step of undo.splice(0).reverse()) await step();
});

// miniflare runs the same runtime.
for (const { column, missing, create } of ciOrCampaign(WORKER_HOSTS.slice(0, 1), WORKER_HOSTS)) {
  describe.skipIf(missing !== '')(`${column} ${missing}`, () => {
    test('each name has its own database, which persists and can be deleted', async () => {
      const worker = await create({
        entry: 'test/runtimes/databases-worker.ts',
        // Named databases must ignore the cluster that the Worker is configured for.
        variables: (url) => ({
          QUORLITE_NODES: `1=${url}/nodes/1,2=http://127.0.0.1:9/nodes/2`,
          QUORLITE_SECRET_API: TOKEN,
          QUORLITE_SECRET_RAFT: TOKEN,
        }),
      });
      undo.push(() => worker.destroy());
      await worker.start();
      const ask = async (path: string, init?: RequestInit): Promise<string> => {
        return await (await fetch(worker.url + path, init)).text();
      };
      expect(await ask('/ada')).toBe('{"n":1}');
      expect(await ask('/ada')).toBe('{"n":2}');
      expect(await ask('/grace%20%2F%20h')).toBe('{"n":1}');
      expect(await ask('/stub/ada')).toBe('{"n":3}');
      await worker.kill();
      await worker.start();
      expect(await ask('/ada')).toBe('{"n":4}');
      expect(await ask('/ada', { method: 'DELETE', headers: { 'x-token': 'wrong' } })).toContain(
        'UNAUTHENTICATED',
      );
      const headers = { 'x-token': await ask('/ada', { method: 'POST' }) };
      expect(await ask('/ada', { method: 'DELETE', headers })).toContain('FORBIDDEN');
      expect(await ask('/ada', { headers })).toBe('{"n":5}');
      // A request during the deletion uses the old or the new database, never one that is deleted
      // afterwards.
      const [deleted, meanwhile] = await Promise.all([
        ask('/ada', { method: 'DELETE' }),
        ask('/ada'),
      ]);
      expect(deleted).toBe('deleted');
      const before = meanwhile === '{"n":1}' ? 1 : 0;
      expect(await ask('/ada')).toBe(`{"n":${before + 1}}`);
      expect(await ask('/grace%20%2F%20h')).toBe('{"n":2}');
      expect(await ask('/node-1')).toMatch(/BAD_REQUEST.*reserved for cluster nodes/);
      // This node's cluster has no quorum. A call through a stub must not turn it into a standalone
      // database.
      await ask('/member');
      expect(await ask('/stub/node-1')).toMatch(/"code":"(NOT_READY|NO_QUORUM|TIMEOUT)"/);
      await worker.kill();
      await worker.start();
      expect(await ask('/stub/node-1')).toMatch(/"code":"(NOT_READY|NO_QUORUM|TIMEOUT)"/);
    }, 120_000);
  });
}
