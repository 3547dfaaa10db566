/** The long-polling loop of the change feed. It resumes after failures. */

import type { QuorliteError } from '../../../util/error.ts';
import { afterId, logIndexOf, positionArgs } from '../../../wire/modules/positions.ts';
import type { Driver } from '../../driver.ts';
import type { IntegerMode } from '../../statements.ts';
import { notStarted, waitToRetry } from '../retry-wait.ts';
import type { ChangeEvent, ChangeOptions, ReadPage } from './contract.ts';
import { decodePage } from './decode.ts';

/** Duration of one long poll. */
const WAIT_MS = 20_000;
/**
 * An embedded client gets result pages synchronously, so it yields to the event loop after this
 * long.
 */
const YIELD_MS = 10;

interface Following extends ChangeOptions {
  readonly page: ReadPage;
  readonly clock: Pick<Driver, 'pause' | 'monotonicMs'>;
  readonly integers: IntegerMode;
}

/**
 * Yields all events after `from`, or only new ones if it is null. `first` is the pending first
 * result page.
 */
export async function* follow<T>(
  { page, clock, signal, tables, integers, progress }: Following,
  from: string | null,
  first: ReturnType<ReadPage>,
): AsyncGenerator<ChangeEvent<T>, void, undefined> {
  let after = from;
  let yieldedAt = clock.monotonicMs();
  for (let pending = first; ; pending = page(after, WAIT_MS)) {
    const sentAt = clock.monotonicMs();
    const rows = await confirmed(pending, page, after).catch((error) => {
      if (after === null) throw notStarted(error);
      return waitToRetry(error, sentAt, clock, signal);
    });
    if (!rows) continue;
    const { events, reached } = decodePage(rows, tables, integers);
    yield* events as readonly ChangeEvent<T>[];
    if (progress && events.length === 0 && reached !== positionArgs(after)[0]) {
      const index = logIndexOf(Number.parseInt(reached, 10), rows.at(-1)!.slice(1));
      yield { id: reached, index, time: 0, changes: [] };
    }
    after = afterId(reached);
    // The position has no fraction if the result page reached the end of the log.
    if (!reached.includes('.') || clock.monotonicMs() - yieldedAt < YIELD_MS) continue;
    await clock.pause(0, signal);
    yieldedAt = clock.monotonicMs();
  }
}

/**
 * A lagging node may report the feed as disabled just after it was enabled. This retries
 * linearizably, and everything in the feed then counts as new.
 */
export function confirmed(
  pending: ReturnType<ReadPage>,
  page: ReadPage,
  after: string | null,
): ReturnType<ReadPage> {
  return pending.catch((error: QuorliteError) => {
    if (error.code !== 'NOT_SUPPORTED') throw error;
    return page(after ?? '0', 0, 'linearizable');
  });
}
