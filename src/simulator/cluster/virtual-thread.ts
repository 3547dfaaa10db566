/**
 * An apply thread in virtual time. The work itself runs in process, in one event. Random delays before and after it
 * let faults, cancellations and other entries arrive before a trial has written its pages, and while it holds them.
 */
import type { Engine } from '../../../wasm/engine.ts';
import type { OpenApplyThread } from '../../node/replica/apply-thread.ts';
import type { Random } from '../../runtime/virtual/random.ts';
import { inProcessThread } from '../../state-machine/database/offload-worker.ts';

/** From no delay to about an election timeout. */
const DELAYS_MS = [0, 1, 5, 30, 120, 400];

export function virtualThreads(engine: Engine, random: Random): OpenApplyThread {
  return ({ timers }) => {
    const thread = inProcessThread(engine, null);
    let stop: (() => void) | null = null;

    function later(run: () => void, discard?: () => void): void {
      const timer = timers.after(random.pick(DELAYS_MS), () => {
        stop = null;
        run();
      });
      stop = () => {
        stop = null;
        timers.cancel(timer);
        discard?.();
      };
    }

    return {
      ...thread,
      run(work, store, done, progress) {
        const ran: typeof done = (...result) =>
          later(
            () => done(...result),
            () => store.abort(),
          );
        later(() => thread.run(work, store, ran, progress));
      },
      cancel: () => stop?.(),
      close: () => stop?.(),
    };
  };
}
