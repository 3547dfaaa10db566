/** The hosts that run Durable Objects on this machine. */

import {
  MISSING_WORKERD,
  WorkerdProcess,
  type WorkerHost,
  type WorkerOptions,
} from '../support/workerd-kit.ts';
import { MISSING_MINIFLARE, MiniflareWorker } from './miniflare-kit.ts';

export interface WorkerHosting {
  /** Its column of the support table. */
  readonly column: 'workerd' | 'miniflare';
  /** Why it cannot run here, or ''. */
  readonly missing: string;
  create(options?: WorkerOptions): Promise<WorkerHost>;
}

/** workerd with the configuration that people copy, and miniflare, which is what `wrangler dev` runs. */
export const WORKER_HOSTS: readonly WorkerHosting[] = [
  {
    column: 'workerd',
    missing: MISSING_WORKERD,
    create: (options) => WorkerdProcess.create(options),
  },
  {
    column: 'miniflare',
    missing: MISSING_MINIFLARE,
    create: (options) => MiniflareWorker.create(options),
  },
];
