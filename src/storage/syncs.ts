/** Runs a sequence of file operations whose syncs block on a fast disk, and leave the event loop on a slow one (rule P10). */
import { FileError, type FileFolder, type FileHandle } from '../platform/files.ts';
import type { LogStore } from './contract.ts';
import { SLOW_DISK_MS } from './limits.ts';

export interface Syncable extends Pick<FileHandle, 'sync'> {
  readonly syncAsync?: FileHandle['syncAsync'] | undefined;
}

/** Yields each file or folder that must be durable before it continues. */
export type SyncSteps = Generator<Syncable, void>;

/** The log syncs most often, so it measures the disk for the other stores. */
export function isSlowDisk(log: LogStore): boolean {
  return log.slowSyncMs !== undefined && Math.max(log.slowSyncMs, log.stalledMs()) > SLOW_DISK_MS;
}

export function entriesOf(folder: FileFolder): Syncable {
  return { sync: () => folder.syncFolder(), syncAsync: folder.syncFolderAsync?.bind(folder) };
}

/** Runs one sequence at a time. */
export class SyncRunner {
  /** Continues the sequence that waits for a background sync. */
  #resume: ((failure?: Error) => void) | null = null;
  readonly #queued: (() => void)[] = [];
  readonly #failedLate: (error: FileError) => void;

  /**
   * `failedLate` receives the error of a background sync that `finish` has repeated. The operating system may report an
   * error only once, so the sequence has continued without durable data, and the node must stop (rule D3).
   */
  constructor(failedLate: (error: FileError) => void) {
    this.#failedLate = failedLate;
  }

  get isRunning(): boolean {
    return this.#resume !== null;
  }

  /** `done` receives what `steps` throws, or null. Without `inBackground`, it is called before this returns. */
  run(steps: SyncSteps, inBackground: boolean, done: (error: unknown) => void): void {
    if (inBackground && this.isRunning) {
      this.#queued.push(() => this.run(steps, true, done));
      return;
    }
    this.finish();
    const end = (error: unknown): void => {
      done(error);
      this.#queued.shift()?.();
    };
    const advance = (failure: unknown, mayWait: boolean): void => {
      this.#resume = null;
      let next: IteratorResult<Syncable, void>;
      try {
        next = failure === null ? steps.next() : steps.throw(failure);
      } catch (error) {
        end(error);
        return;
      }
      const target = next.value;
      if (!target) end(null);
      else if (mayWait && target.syncAsync) {
        let isRepeated = false;
        const resume = (reason?: Error): void => {
          isRepeated = reason === undefined;
          advance(reason ?? trySync(target), false);
        };
        this.#resume = resume;
        target.syncAsync((error) => {
          if (this.#resume === resume) advance(error, true);
          else if (isRepeated && error !== null) this.#failedLate(error);
        });
      } else advance(trySync(target), mayWait);
    };
    advance(null, inBackground);
  }

  /** Completes all sequences with blocking syncs. */
  finish(): void {
    while (this.#resume !== null) this.#resume();
  }

  /** Ends the running sequence as if its sync had failed. */
  cancel(): void {
    this.#resume?.(new FileError('closed', 'the node has stopped'));
  }
}

function trySync(target: Syncable): unknown {
  try {
    target.sync();
    return null;
  } catch (error) {
    return error;
  }
}
