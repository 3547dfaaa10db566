/**
 * The threads for trials in a cluster with several databases, where the apply thread must stay free for the entries of
 * the others.
 */
import type { Platform } from '../../platform/contract.ts';
import type { DatabaseId } from '../../wire/databases.ts';
import type { EntryThread } from './offload.ts';
import { type ThreadTask, ThreadTurns } from './thread-turns.ts';

export type TrialThread = Pick<EntryThread, 'isUsable' | 'run' | 'cancel'>;

export interface TrialThreadOptions {
  readonly platform: Pick<Platform, 'clock' | 'timers'>;
  open(): EntryThread;
}

export class TrialThreads {
  readonly #options: TrialThreadOptions;
  readonly #turns: ThreadTurns;
  readonly #all: EntryThread[] = [];
  readonly #free: EntryThread[] = [];

  constructor(options: TrialThreadOptions) {
    this.#options = options;
    this.#turns = new ThreadTurns(options.platform);
  }

  get isUsable(): boolean {
    return this.#all.every(({ isUsable }) => isUsable);
  }

  /** A handle for one trial. It occupies a thread only while the trial runs. */
  lease(database: DatabaseId): TrialThread {
    let task: ThreadTask | undefined;
    let held: EntryThread | undefined;
    const release = (): void => {
      if (held) this.#free.push(held);
      held = undefined;
    };
    function stop(): void {
      held?.cancel();
      release();
    }
    const lease: { -readonly [K in keyof TrialThread]: TrialThread[K] } = {
      isUsable: true,
      run: (work, store, done, progress) => {
        const start = (): void => {
          const thread = (held = this.#take());
          const ran: typeof done = (...end) => {
            lease.isUsable = thread.isUsable;
            done(...end);
            release();
            this.#turns.remove(task!);
          };
          progress?.({ steps: 0 });
          // The thread takes over the buffer, and the trial may have to start again.
          thread.run({ ...work, bytes: work.bytes.slice() }, store, ran, progress);
        };
        task = { database, start, stop };
        this.#turns.add(task);
      },
      cancel: () => {
        stop();
        if (task) this.#turns.remove(task);
      },
    };
    return lease;
  }

  #take(): EntryThread {
    if (this.#free.length > 0) return this.#free.pop()!;
    this.#all.push(this.#options.open());
    return this.#all.at(-1)!;
  }

  /** Starts no further trial. The running ones must be discarded. */
  close(): void {
    this.#turns.close();
    for (const thread of this.#free) thread.close();
  }
}
