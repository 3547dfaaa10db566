/** Background work on checkpoints: the verification that startup deferred, and merges. */
import type { QuorliteError } from '../../wire/error.ts';
import type { NodeInside } from '../inside.ts';

/** Pause between two verified blocks. */
const CHECK_PAUSE_MS = 1;

/** Runs at most one verification and one merge. */
export class CheckpointUpkeep {
  readonly #node: NodeInside;
  readonly #slice: (work: () => void) => void;
  /** Null until the verification starts. */
  #stopChecking: ((reason: QuorliteError) => void) | null = null;
  /** Null while no merge runs. */
  #stopMerging: ((reason: QuorliteError) => void) | null = null;
  #stopped = false;
  /** Why the last merge failed, or ''. */
  problem = '';

  /** `slice` schedules the next slice of a merge. */
  constructor(node: NodeInside, slice: (work: () => void) => void) {
    this.#node = node;
    this.#slice = slice;
  }

  /**
   * Verifies the blocks that startup did not read. A damaged page is never served, but would stop
   * the node at some later time.
   */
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

  /** Merges checkpoint files, concurrently with later checkpoints. */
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

  stop(error: QuorliteError): void {
    this.#stopped = true;
    this.#stopMerging?.(error);
    this.#stopChecking?.(error);
  }
}
