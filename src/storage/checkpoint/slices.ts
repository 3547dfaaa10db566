/** Runs a generator in time slices, so that long storage work does not block the event loop. */
import type { FileHandle } from '../../platform/files.ts';

/** Schedules the next slice. */
export type Slice = (work: () => void) => void;

/**
 * Runs `work`, one step per slice. A yielded handle is synced asynchronously before the next step.
 * Calls `done` once with the result or error. Returns a cancel function, which throws its reason
 * into the generator immediately.
 */
export function runInSlices<T>(
  work: Generator<FileHandle | void, T>,
  slice: Slice,
  done: (error: unknown, result: T | null) => void,
): (reason: Error) => void {
  let ended = false;
  function end(error: unknown, result: T | null): void {
    ended = true;
    done(error, result);
  }
  function step(failure: Error | null): void {
    if (ended) return;
    let next: IteratorResult<FileHandle | void, T>;
    try {
      next = failure === null ? work.next() : work.throw(failure);
    } catch (error) {
      end(error, null);
      return;
    }
    if (next.done === true) end(null, next.value);
    else if (next.value === undefined) slice(() => step(null));
    else next.value.syncAsync(step);
  }
  step(null);
  return step;
}
