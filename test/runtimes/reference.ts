/** The result of the runtime suite's workload on the Node.js that runs the tests. */
import { startNode } from '../../src/runtime/node/start-node.ts';
import { runWorkload, type WorkloadResult } from '../support/conformance/runtime.ts';

let known: Promise<WorkloadResult> | null = null;

/** Runs the workload once for all test files of this process. */
export function reference(): Promise<WorkloadResult> {
  known ??= measure();
  return known;
}

async function measure(): Promise<WorkloadResult> {
  const node = await startNode({ storage: 'memory', log: 'silent' });
  try {
    return await runWorkload(node.client);
  } finally {
    await node.shutdown();
  }
}
