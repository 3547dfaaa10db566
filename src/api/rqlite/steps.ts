import type { Steps } from '../../wire/long-result.ts';
import { type Clock, Slice, workInTurns } from '../turns.ts';

/** Steps that run without checking the clock. */
const FEW_STEPS = 32;

/** Runs `work` synchronously if it is short, otherwise in time slices. */
export function finish<T>(work: Steps<T>, clock: Clock): T | Promise<T> {
  for (let step = 0; step < FEW_STEPS; step++) {
    const { done, value } = work.next();
    if (done) return value;
  }
  return workInTurns(work, new Slice(clock));
}
