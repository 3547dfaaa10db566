/** The suite of every runtime on Durable Objects: on plain workerd with its disk, and through miniflare. */

import { describe } from 'vitest';
import { ciOrCampaign } from '../support/campaign.ts';
import { type RuntimeNode, testRuntime } from '../support/conformance/runtime.ts';
import { patientClient } from '../support/process-cluster.ts';
import { reference } from './reference.ts';
import { WORKER_HOSTS } from './worker-hosts.ts';

const TIMEOUT_MS = 120_000;

for (const { column, missing, create } of WORKER_HOSTS) {
  describe.skipIf(missing !== '')(`${column} ${missing}`, () => {
    async function created(): Promise<RuntimeNode> {
      const worker = await create();
      return {
        start: () => worker.start(),
        kill: () => worker.kill(),
        connect: () => patientClient(worker.url),
        url: () => worker.url,
        dispose: () => worker.destroy(),
      };
    }
    const runtime = { create: created, column, serves: true, stops: false, timeoutMs: TIMEOUT_MS };
    const isBrief = ciOrCampaign(column === 'miniflare', false);
    testRuntime(column, { ...runtime, isBrief }, reference);
  });
}
