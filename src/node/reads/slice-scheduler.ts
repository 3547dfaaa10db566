/**
 * Schedules the slices of long reads and streams in FIFO order. It yields to the event loop after
 * each time slice, however many reads there are.
 */
import type { LongReadDeps } from './read-deps.ts';

type SchedulerDeps = Pick<LongReadDeps, 'now' | 'soon' | 'sliceMs'>;

export class SliceScheduler {
  readonly #deps: SchedulerDeps;
  #jobs: (() => void)[] = [];
  #scheduled = false;

  constructor(deps: SchedulerDeps) {
    this.#deps = deps;
  }

  get idle(): boolean {
    return this.#jobs.length === 0;
  }

  /** Queues `job`, which never runs synchronously and must not throw. */
  after(job: () => void): void {
    this.#jobs.push(job);
    this.#schedule();
  }

  #schedule(): void {
    if (this.#scheduled) return;
    this.#scheduled = true;
    this.#deps.soon(this.#runJobs);
  }

  readonly #runJobs = (): void => {
    this.#scheduled = false;
    const jobs = this.#jobs;
    this.#jobs = [];
    const end = this.#deps.now() + this.#deps.sliceMs();
    let at = 0;
    do jobs[at++]!();
    while (at < jobs.length && this.#deps.now() < end);
    if (at < jobs.length) this.#jobs = [...jobs.slice(at), ...this.#jobs];
    if (this.#jobs.length > 0) this.#schedule();
  };
}
