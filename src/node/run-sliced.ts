/** Runs long work, such as encoding a large write, in time slices that yield to the event loop. */
import type { Platform } from '../platform/contract.ts';
import { type Sliced, TimeSlicer } from '../state-machine/time-slicing.ts';
import type { Steps } from '../wire/long-result.ts';

/**
 * The first slice runs synchronously. `done` receives the value that `work` returns, or the error
 * that it throws.
 */
export function runSliced<T>(
  { clock, timers }: Pick<Platform, 'clock' | 'timers'>,
  work: Steps<T>,
  done: (error: unknown, value?: T) => void,
): void {
  const slicer = new TimeSlicer({
    now: () => clock.monotonicMs(),
    soon: (run) => timers.soon(run),
  });
  let value: T | undefined;
  function* steps(): Sliced<void> {
    for (;;) {
      const step = work.next();
      if (step.done) {
        value = step.value;
        return;
      }
      if (slicer.due()) yield;
    }
  }
  slicer.run(steps(), (error) => done(error, value));
}
