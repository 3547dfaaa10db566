/** What happens to checkpoints beside writing them: the checks that a start has left for later, and merges. */
import type { QuorliteError } from '../../wire/error.ts';
import type { NodeInside } from '../inside.ts';

/** Pause between two blocks that are checked. */
const CHECK_PAUSE_MS = 1;

/** One check and one merge at a time. */
export class CheckpointUpkeep {
  readonly #node: NodeInside;
  readonly #slice: (work: () => void) => void;
  /** Ends the checks; null before they begin. */
  #stopChecking: ((reason: QuorliteError) => void) | null = null;
  /** Ends a merge; null while there is none. */
  #stopMerging: ((reason: QuorliteError) => void) | null = null;
  #stopped = false;
  /** Why the last merge failed, in a sentence, or ''. */
  problem = '';

  /** `slice` schedules the next piece of a merge. */
  constructor(node: NodeInside, slice: (work: () => void) => void) {
    this.#node = node;
    this.#slice = slice;
  }

  /** Reads once what the start did not, with pauses. A damaged page would be served to nobody, but end the node one day. */
  check(): void {
    if (this.#stopChecking !== null) return;
    const { storage, platform } = this.#node.options;
    const check = storage.snapshots.checkRest?.(
      (work) => void platform.timers.after(CHECK_PAUSE_MS, work),
      (error) => {
        if (error !== null && !this.#stopped) this.#node.replica.fail(error);
      },
    );
    this.#stopChecking = check ?? (() => {});
  }

  /** Merges what a checkpoint has left, while the next ones are written. */
  merge(): void {
    if (this.#stopMerging !== null || this.#stopped) return;
    const { storage, logger } = this.#node.options;
    const stop = storage.snapshots.merge?.(this.#slice, (error) => {
      this.#stopMerging = null;
      if (this.#stopped) return;
      this.problem = error === null ? '' : `merging checkpoints failed: ${error.message}`;
      if (error === null) return;
      logger.error('merging checkpoints failed', { error: error.message });
      if ((error as QuorliteError).code === 'CORRUPT') this.#node.replica.fail(error);
    });
    this.#stopMerging = stop ?? null;
  }

  /** Ends both for good. */
  stop(error: QuorliteError): void {
    this.#stopped = true;
    this.#stopMerging?.(error);
    this.#stopChecking?.(error);
  }
}
