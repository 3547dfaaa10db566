/**
 * How long a listener waits at a node, and how it goes on after failures. Loaded with the first `listen`; what the client has anyway
 * comes as `Following`, since bundlers would make a third file of what both import.
 */
import type { Driver } from '../../client/driver.ts';
import { outlast } from '../outlast.ts';

/** A node is asked again after so long, milliseconds; its answer says how far the listener is, also where nothing is published. */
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

/** A page of events, as `EVENTS` answers it. */
export type Page = readonly (readonly unknown[])[];

/** How the cluster is asked for events. */
export interface Following {
  /** Events behind a position; where there are none, after `waitMs`, the position that was reached. */
  page(after: string | null, waitMs: number): Promise<Page>;
  readonly clock: Pick<Driver, 'pause' | 'monotonicMs'>;
  readonly signal: AbortSignal | undefined;
  /** What somebody published, from what is kept. */
  readContent<T>(kept: string | Uint8Array): T;
}

/** All events behind a position, without one those that come from here on; `first` is the page there. Whoever is slow gets them later, and nobody else is. */
export async function* follow<T>(
  { page, clock, signal, readContent }: Following,
  from: string | null,
  first: Promise<Page>,
): AsyncGenerator<TopicEvent<T>, void, undefined> {
  let after = from;
  for (let asked = first; ; asked = page(after, after === null ? 0 : WAIT_MS)) {
    const askedAt = clock.monotonicMs();
    let rows: Page = [];
    try {
      rows = await asked;
    } catch (error) {
      await outlast(error, askedAt, clock, signal);
    }
    for (const [id, value] of rows as readonly (readonly [string, string | Uint8Array | null])[]) {
      after = id;
      if (value !== null)
        yield { id, index: Number.parseInt(id, 10), value: readContent<T>(value) };
    }
  }
}
