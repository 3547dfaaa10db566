/** Simulates shared data for one seed: a run of whole nodes with three voters and one workload. */

import { MAIN } from '../../../wire/databases.ts';
import * as Since from '../../../wire/since.ts';
import { TENANT } from '../contract.ts';
import type { RunResult } from '../result.ts';
import { type NodeRunOptions, simulateNodes } from '../simulate-nodes.ts';
import { createRandom } from '../virtual/random.ts';
import { createSharing, type OpenWriter } from './workload.ts';

export async function simulateSharing(
  seed: number,
  options: NodeRunOptions,
  openWriter?: OpenWriter,
): Promise<RunResult> {
  const random = createRandom(seed).split('sharing');
  const result = await simulateNodes(seed, {
    ...options,
    workloads: [],
    clusterWorkload: (cluster) => ({
      name: 'sharing',
      level: Since.fencedReads,
      create: (context) => createSharing(context, cluster, openWriter),
    }),
    swarm: {
      voters: 3,
      backups: random.chance(0.3),
      database: random.chance(0.25) ? TENANT : MAIN,
      // These phases would run without devices.
      upgrade: false,
      slowLinks: false,
      slowDisks: false,
      recovery: false,
      ...options.swarm,
    },
  });
  return { ...result, kind: 'sharing' };
}
