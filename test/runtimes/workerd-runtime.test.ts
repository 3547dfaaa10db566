/** The suite of every runtime on Durable Objects: on plain workerd with its disk, and through miniflare. */
import { describe } from 'vitest';
import { startNode } from '../../src/runtime/node/start-node.ts';
import { ciOrCampaign } from '../support/campaign.ts';
import {
  type RuntimeNode,
  runWorkload,
  testRuntime,
  type WorkloadResult,
} from '../support/conformance/runtime.ts';
import { patientClient } from '../support/process-cluster.ts';
import { WORKER_HOSTS } from './worker-hosts.ts';

const TIMEOUT_MS = 120_000;

let known: Promise<WorkloadResult> | null = null;

/** The workload's result on the Node.js that runs the tests. */
function reference(): Promise<WorkloadResult> {
  known ??= measureReference();
  return known;
}

async function measureReference(): Promise<WorkloadResult> {
  const node = await startNode({ storage: 'memory', log: 'silent' });
  try {
    return await runWorkload(node.client);
  } finally {
    await node.shutdown();
  }
}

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
