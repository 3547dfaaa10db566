/** Waits for the lock of a local file without blocking the thread, on which its holder may be running. */
import { setTimeout } from 'node:timers/promises';
import type { LocalDatabase } from '../../../wasm/local/database.ts';
import { SqliteFailure } from '../../../wasm/local/errors.ts';
import { SQLITE } from '../../../wasm/sqlite/codes.ts';

const MAX_PAUSE_MS = 25;

/**
 * Repeats `attempt` until the busy timeout, where SQLite would have slept. A busy statement has no effect. `attempt` must
 * not yield before it has called SQLite.
 */
export async function retryWhileBusy<T>(
  local: LocalDatabase,
  attempt: () => Promise<T>,
): Promise<T> {
  const start = performance.now();
  for (let count = 0; ; count++) {
    const { result, hasSlept } = local.vfs.withoutSleeping(attempt);
    try {
      return await result;
    } catch (error) {
      const isBusy = hasSlept && error instanceof SqliteFailure && error.code === SQLITE.BUSY;
      if (!isBusy) throw error;
      const leftMs = start + Number(local.rows('PRAGMA busy_timeout')[0]![0]) - performance.now();
      if (leftMs <= 0) throw error;
      await setTimeout(Math.min(2 ** count, MAX_PAUSE_MS, leftMs));
    }
  }
}
