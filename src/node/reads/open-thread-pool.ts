/** Creates a node's pool of reader threads. */

import type { Engine } from '../../../wasm/engine.ts';
import { runsInThreads } from '../../state-machine/database/engines.ts';
import type { PartOptions } from '../part-options.ts';
import type { ThreadPool } from './thread-pool.ts';

export type ThreadsOwner = Pick<
  PartOptions,
  'openThreads' | 'engine' | 'extraEngines' | 'limits' | 'logger' | 'platform'
>;

/** Returns undefined if the runtime or engine has no threads, or `readerThreads` is 0. */
export function openThreadPool(owner: ThreadsOwner, inForce: () => Engine): ThreadPool | undefined {
  const { openThreads, limits, logger, platform } = owner;
  if (!runsInThreads(owner) || limits.readerThreads === 0) return undefined;
  const { clock } = platform;
  return openThreads?.({
    limits,
    get engine() {
      return inForce().parts!;
    },
    logger,
    now: () => clock.monotonicMs(),
  });
}
