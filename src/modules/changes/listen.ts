/** How long a listener of the change feed waits at a node, and how it goes on after failures. Loaded with the first `changes`. */

import type { Driver } from '../../client/driver.ts';
import type { IntegerMode } from '../../client/statements.ts';
import type { QuorliteError } from '../../wire/error.ts';
import { outlast } from '../outlast.ts';
import type { ChangeEvent, ChangeOptions, ReadPage } from './contract.ts';
import { decodePage } from './decode.ts';

/** A node is asked again after so long, milliseconds. */
const WAIT_MS = 20_000;
/** A listener inside a node gets its pages at once: after so long it leaves the loop to others. */
const TURN_MS = 10;

/** How the cluster is asked for changes. */
interface Following extends ChangeOptions {
  readonly page: ReadPage;
  readonly clock: Pick<Driver, 'pause' | 'monotonicMs'>;
  readonly integers: IntegerMode;
}

/** All events behind a position, without one those that come from here on; `first` is the page there. */
export async function* follow<T>(
  { page, clock, signal, tables, integers, progress }: Following,
  from: string | null,
  first: ReturnType<ReadPage>,
): AsyncGenerator<ChangeEvent<T>, void, undefined> {
  let after = from;
  let turnAt = clock.monotonicMs();
  for (let asked = first; ; asked = page(after, WAIT_MS)) {
    const askedAt = clock.monotonicMs();
    const rows = await confirmed(asked, page, after).catch((error) =>
      outlast(error, askedAt, clock, signal),
    );
    if (!rows) continue;
    const { events, reached } = decodePage(rows, tables, integers);
    yield* events as readonly ChangeEvent<T>[];
    if (progress && events.length === 0 && reached !== after) {
      yield { id: reached, index: Number.parseInt(reached, 10), time: 0, changes: [] };
    }
    after = reached;
    // A page that reaches the end of the log names a whole entry.
    if (!reached.includes('.') || clock.monotonicMs() - turnAt < TURN_MS) continue;
    await clock.pause(0, signal);
    turnAt = clock.monotonicMs();
  }
}

/** A node that says that the feed is off may not have heard yet that it is on: all that is in it then is news. */
export function confirmed(
  asked: ReturnType<ReadPage>,
  page: ReadPage,
  after: string | null,
): ReturnType<ReadPage> {
  return asked.catch((error: QuorliteError) => {
    if (error.code !== 'NOT_SUPPORTED') throw error;
    return page(after ?? '0', 0, 'linearizable');
  });
}
