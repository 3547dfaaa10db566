/** The long-polling loop of a topic subscription. It resumes after failures. */
import { afterId, logIndexOf } from '../../../wire/modules/positions.ts';
import type { Driver } from '../../driver.ts';
import { notStarted, waitToRetry } from '../retry-wait.ts';

/** Duration of one long poll. The response advances the position even if nothing was published. */
const WAIT_MS = 20_000;

/** An event that was published to a topic. */
export interface TopicEvent<T = unknown> {
  /** The event's position in the topic. Pass it as `after` to resume on any node. */
  readonly id: string;
  /** The log index of the event. A read with this `minIndex` sees the writes that were committed with the event. */
  readonly index: number;
  /** The published value. */
  readonly value: T;
}

/** One result page of the `EVENTS` operation. */
export type Page = readonly (readonly unknown[])[];

type EventRow = readonly [id: string, value: string | Uint8Array | null, ...series: unknown[]];

export interface Following {
  /**
   * Returns the events after a position. If none arrives within `waitMs`, it returns the position
   * reached.
   */
  page(after: string | null, waitMs: number): Promise<Page>;
  readonly clock: Pick<Driver, 'pause' | 'monotonicMs'>;
  readonly signal: AbortSignal | undefined;
  /** Decodes a stored value. */
  readContent<T>(content: string | Uint8Array): T;
}

/**
 * Yields all events after `from`, or only new ones if it is null. `first` is the pending first
 * result page. A slow subscriber delays only itself.
 */
export async function* follow<T>(
  { page, clock, signal, readContent }: Following,
  from: string | null,
  first: Promise<Page>,
): AsyncGenerator<TopicEvent<T>, void, undefined> {
  let after = from;
  for (let pending = first; ; pending = page(after, WAIT_MS)) {
    const sentAt = clock.monotonicMs();
    let rows: Page = [];
    try {
      rows = await pending;
    } catch (error) {
      if (after === null) throw notStarted(error);
      await waitToRetry(error, sentAt, clock, signal);
    }
    for (const [id, value, ...series] of rows as readonly EventRow[]) {
      after = afterId(id);
      if (value !== null)
        yield {
          id,
          index: logIndexOf(Number.parseInt(id, 10), series),
          value: readContent<T>(value),
        };
    }
  }
}
