/** When work on a request to rqlite's API is done at once, and when in turns. */
import type { Steps } from '../../wire/long-result.ts';
import { type Clock, Slice, workInTurns } from '../turns.ts';

/** Steps that are taken without a look at the clock. */
const FEW_STEPS = 32;

/** The result of `work`. */
export function finish<T>(work: Steps<T>, clock: Clock): T | Promise<T> {
  for (let step = 0; step < FEW_STEPS; step++) {
    const { done, value } = work.next();
    if (done) return value;
  }
  return workInTurns(work, new Slice(clock));
}
