/**
 * Merges older files of the newest checkpoint in the background. Rewriting a base of many gigabytes
 * takes minutes, so checkpoints continue meanwhile to bound the log replay at startup. Their files
 * come after the merged range, so a manifest can swap in the result at any time.
 */
import { PAGE_SIZE } from '../../../wasm/page-store.ts';
import type { QuorliteError } from '../../util/error.ts';
import type { SyncSteps } from '../syncs.ts';
import type { CheckpointFiles } from './checkpoint-files.ts';
import { bytesOf, type GenerationFile } from './manifest.ts';
import { firstOfDue } from './merge-plan.ts';
import type { RetainedCheckpoints } from './retained-checkpoints.ts';
import { runInSlices, type Slice } from './slices.ts';
import { type FileContent, writeDataFile } from './write-data-file.ts';

type Done = (error: QuorliteError | null) => void;

/** Runs one merge at a time. */
export class Merger {
  readonly #files: CheckpointFiles;
  readonly #retained: RetainedCheckpoints;
  readonly #levelBytes: number;
  /** The files being merged, oldest first; empty when idle. */
  #merged: readonly GenerationFile[] = [];
  #stop: (reason: Error) => void = () => {};
  /** Checkpoints that wait for the merge to finish. */
  #waiting: (() => void)[] = [];

  constructor(files: CheckpointFiles, kept: RetainedCheckpoints, levelBytes: number) {
    this.#files = files;
    this.#retained = kept;
    this.#levelBytes = levelBytes;
  }

  /**
   * Starts a merge and returns a function that cancels it. Returns null if none is due or one is
   * running. See `SnapshotStore.merge` for `liveBytes`.
   */
  start(slice: Slice, done: Done, liveBytes?: number): ((reason: QuorliteError) => void) | null {
    const { files, newest } = this.#retained;
    if (newest === null) return null;
    const sizes = files.map(({ bytes }) => bytes);
    const first = liveBytes === undefined ? firstOfDue(sizes, this.#levelBytes) : 0;
    if (first === null || this.#merged.length > 0 || this.#retained.error !== null) return null;
    const merged = files.slice(first);
    const unpin = this.#files.pinNames(merged.map(({ name }) => name));
    const name = this.#files.newName();
    this.#merged = merged;
    const content = { cut: null, merged, whole: first === 0 };
    const work = this.#write(name, content, liveBytes ?? newest.meta.pageCount * PAGE_SIZE);
    const finish: Done = (failure) => {
      this.#merged = [];
      const isNamed = this.#retained.files.some((kept) => kept.name === name);
      // After an ambiguous failure, a manifest may reference the file.
      if (!isNamed && this.#retained.error === null) this.#files.forget(name);
      unpin();
      for (const run of this.#waiting.splice(0)) run();
      done(failure);
    };
    const stop = runInSlices(work, slice, (error, file) =>
      this.#retained.runSwitch(this.#replace(merged, error, file), finish),
    );
    this.#stop = (reason) => {
      stop(reason);
      this.#retained.finishSwitch();
    };
    return this.#stop;
  }

  /** Yields first, so that `start` returns before any work can complete. */
  *#write(name: string, content: FileContent, liveBytes: number): ReturnType<typeof writeDataFile> {
    yield;
    const { merged } = content;
    const bytes = bytesOf(merged);
    const freed = bytes > liveBytes ? this.#files.supersededBytes(merged, liveBytes) : 0;
    this.#files.requireFreeSpace(bytes - freed);
    return yield* writeDataFile(this.#files, name, content);
  }

  /** Replaces the merged files with `file` in a new manifest. */
  *#replace(
    merged: readonly GenerationFile[],
    error: unknown,
    file: GenerationFile | null,
  ): SyncSteps {
    const { files, newest, previous } = this.#retained;
    const at = files.findIndex(({ name }) => name === merged[0]!.name);
    const areThere = merged.every(({ name }, i) => files[at + i]?.name === name);
    // A snapshot has replaced the merged files.
    if (newest === null || !areThere) return;
    if (error !== null) throw error;
    const replaced = [...files.slice(0, at), file!, ...files.slice(at + merged.length)];
    yield* this.#retained.switchTo(newest.meta, replaced, previous ?? newest);
  }

  /** Number of files of the newest checkpoint, up to and including those being merged. */
  get taken(): number {
    const last = this.#merged.at(-1)?.name;
    return this.#retained.files.findIndex(({ name }) => name === last) + 1;
  }

  /**
   * Calls `run` immediately, unless the files added during the merge exceed all older ones. Then it
   * waits for the merge, to bound disk usage.
   */
  whenBounded(run: () => void): void {
    const { taken } = this;
    const { files } = this.#retained;
    const isBounded = bytesOf(files.slice(taken)) <= bytesOf(files.slice(0, taken));
    if (taken === 0 || isBounded) run();
    else this.#waiting.push(run);
  }

  /** Cancels the merge, because a snapshot has replaced its input. */
  drop(reason: QuorliteError): void {
    this.#stop(reason);
  }
}
