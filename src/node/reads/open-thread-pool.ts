/** Creates a node's pool of reader threads. */
import type { PartOptions } from '../part-options.ts';
import type { ThreadPool } from './thread-pool.ts';

export type ThreadsOwner = Pick<
  PartOptions,
  'openThreads' | 'engine' | 'limits' | 'logger' | 'platform'
>;

/** Returns undefined if the runtime or engine has no threads, or `readerThreads` is 0. */
export function openThreadPool(owner: ThreadsOwner): ThreadPool | undefined {
  const { openThreads, engine, limits, logger, platform } = owner;
  const { parts } = engine;
  if (parts === undefined || limits.readerThreads === 0) return undefined;
  const { clock } = platform;
  return openThreads?.({
    limits,
    engine: parts,
    logger,
    now: () => clock.monotonicMs(),
  });
}
