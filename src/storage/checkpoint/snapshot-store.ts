/**
 * Writes checkpoints into files, and makes each the newest one in a single step. Data files never change once a
 * manifest names them; a manifest is put in place by temp → sync → rename → folder sync (rule S1), and nothing else
 * makes a checkpoint the newest (rules S4, S5).
 */
import { PAGE_SIZE } from '../../../wasm/page-store.ts';
import { FileError, type FileFolder } from '../../platform/files.ts';
import { assert, must } from '../../wire/assert.ts';
import { QuorliteError } from '../../wire/error.ts';
import type {
  CheckpointCut,
  CheckpointImages,
  CheckpointMeta,
  SnapshotReader,
  SnapshotReceiver,
  SnapshotStore,
} from '../contract.ts';
import { settle, storageFailed } from '../file-io.ts';
import { CHECKPOINT_LEVEL_BYTES } from '../limits.ts';
import { checkRest } from './check-rest.ts';
import { CheckpointFiles } from './checkpoint-files.ts';
import { checkpointImages } from './images.ts';
import { KeptCheckpoints } from './kept-checkpoints.ts';
import { decodeManifest, type GenerationFile } from './manifest.ts';
import { firstToMerge } from './merge-plan.ts';
import { Merger } from './merger.ts';
import { openReader } from './reader.ts';
import { Receiver } from './receiver.ts';
import { runInSlices, type Slice } from './slices.ts';
import { writeDataFile } from './write-data-file.ts';

/** What a snapshot store is made of. */
export interface SnapshotStoreOptions {
  /** The folder; the caller holds its lock. */
  readonly folder: FileFolder;
  /** First part of the files' names; stores that share a folder need different ones. Default `checkpoint`. */
  readonly prefix?: string | undefined;
  readonly levelBytes?: number | undefined;
  /**
   * Whoever reads pages checks their hashes, so `open` need not read them all: it checks so many bytes of the newest files,
   * what leads to the pages of the others, and leaves the rest to `checkRest`. Default: everything.
   */
  readonly checkBytes?: number | undefined;
}

type Done = (error: Error | null) => void;

/**
 * Checkpoints in `options.folder`.
 *
 * @example
 * const snapshots = createSnapshotStore({ folder });
 * const found = snapshots.open();
 */
export function createSnapshotStore(options: SnapshotStoreOptions): SnapshotStore {
  return new FileSnapshotStore(options);
}

class FileSnapshotStore implements SnapshotStore {
  readonly #files: CheckpointFiles;
  readonly #kept: KeptCheckpoints;
  readonly #merger: Merger;
  readonly #levelBytes: number;
  #receiver: Receiver | null = null;
  #busy = false;
  #waiting: (() => void)[] = [];

  constructor(options: SnapshotStoreOptions) {
    const { folder, prefix = 'checkpoint', checkBytes } = options;
    this.#files = new CheckpointFiles(folder, prefix, checkBytes);
    this.#kept = new KeptCheckpoints(this.#files, (part) => this.#receiver?.owns(part) === true);
    this.#levelBytes = options.levelBytes ?? CHECKPOINT_LEVEL_BYTES;
    this.#merger = new Merger(this.#files, this.#kept, this.#levelBytes);
  }

  get newest(): CheckpointMeta | null {
    return this.#kept.newest?.meta ?? null;
  }

  get previousIndex(): number {
    return this.#kept.previous?.meta.index ?? 0;
  }

  get failure(): QuorliteError | null {
    return this.#kept.error;
  }

  get bytes(): number {
    return this.#kept.bytes;
  }

  prepare(slice: Slice, done: Done): void {
    runInSlices(this.#kept.prepare(), slice, (error) => {
      done(settle(this.#files.label, error, () => {}));
    });
  }

  open(): ReturnType<SnapshotStore['open']> {
    try {
      return this.#kept.open();
    } catch (error) {
      if (error instanceof FileError) throw storageFailed(this.#files.label, error, 'unknown');
      throw error;
    }
  }

  write(
    cut: CheckpointCut,
    slice: Slice,
    done: Done,
    mergeBytes: number = Number.POSITIVE_INFINITY,
  ): (reason: QuorliteError) => void {
    let stopped: QuorliteError | null = null;
    let stop = (reason: QuorliteError): void => {
      stopped = reason;
    };
    const begin = (): void => {
      const since = this.newest?.index ?? 0;
      const refusal =
        stopped ??
        this.#kept.error ??
        (cut.since === 0 || cut.since === since ? null : stale(cut, since));
      if (refusal === null) stop = this.#write(cut, slice, done, mergeBytes);
      else {
        cut.release();
        this.#release();
        done(refusal);
      }
    };
    this.#exclusively(() => this.#merger.whenBounded(begin));
    return (reason) => stop(reason);
  }

  #write(
    cut: CheckpointCut,
    slice: Slice,
    done: Done,
    mergeBytes: number,
  ): (reason: Error) => void {
    const merged = this.#toMerge(cut, mergeBytes);
    /** What stays as it is; some of it may be merged meanwhile. */
    const older = (): readonly GenerationFile[] => {
      const { files } = this.#kept;
      return cut.since === 0 ? [] : files.slice(0, files.length - merged.length);
    };
    const name = this.#files.newName();
    const work = writeDataFile(this.#files, name, { cut, merged, whole: older().length === 0 });
    return runInSlices(work, slice, (error, file) => {
      const failure = settle(this.#files.label, error, () => {
        this.#kept.switchTo(cut.meta, [...older(), must(file)], this.#kept.fallback());
      });
      // Unless its manifest may be in force.
      if (failure !== null && this.#kept.error === null) this.#files.forget(name);
      this.#release();
      done(failure);
    });
  }

  /** The newest files, which `cut` takes along: at most `mostBytes`, and none that is being merged already. */
  #toMerge({ since, pages }: CheckpointCut, mostBytes: number): readonly GenerationFile[] {
    if (since === 0) return [];
    const { files } = this.#kept;
    const { taken } = this.#merger;
    const sizes = files.slice(taken).map(({ bytes }) => bytes);
    // In the place of those stands a base that nothing outgrows.
    if (taken > 0) sizes.unshift(Number.POSITIVE_INFINITY);
    const from = firstToMerge(sizes, pages.length * PAGE_SIZE, this.#levelBytes, mostBytes);
    return files.slice(files.length - sizes.length + from);
  }

  merge(slice: Slice, done: Done): ((reason: QuorliteError) => void) | null {
    // A checkpoint that is being written may take files along itself.
    return this.#busy ? null : this.#merger.start(slice, done);
  }

  checkRest(slice: Slice, done: Done): (reason: QuorliteError) => void {
    return runInSlices(
      checkRest(this.#files, () => this.#kept.newest),
      slice,
      (error) => done(settle(this.#files.label, error, () => {})),
    );
  }

  doubt(): void {
    this.#files.setDoubted(true);
  }

  read(check: boolean = false): SnapshotReader | null {
    const manifest = this.#kept.newest;
    return manifest === null ? null : openReader(this.#files, manifest, check);
  }

  images(): CheckpointImages | null {
    const manifest = this.#kept.newest;
    if (manifest === null) return null;
    return { meta: manifest.meta, files: checkpointImages(this.#files, manifest) };
  }

  receive(bytes: Uint8Array): SnapshotReceiver | null {
    const manifest = decodeManifest(bytes);
    if (manifest === null) {
      throw new QuorliteError('BAD_REQUEST', 'the manifest of this snapshot is damaged');
    }
    if (manifest.meta.index < (this.newest?.index ?? 0)) return null;
    if (this.#receiver?.takes(bytes)) return this.#receiver;
    this.#receiver?.leave();
    try {
      const receiver = new Receiver(this.#files, bytes, manifest, (whole, done) => {
        this.#exclusively(() => this.#install(whole, done));
      });
      this.#receiver = receiver;
      this.#files.forgetParts((part) => receiver.owns(part));
      receiver.findRoom();
      return receiver;
    } catch (error) {
      if (error instanceof FileError) throw storageFailed(this.#files.label, error, 'unknown');
      throw error;
    }
  }

  /** Rule S4: all that can fail first, then the one switch. Older checkpoints do not reach the log that follows. */
  #install(receiver: Receiver, done: Done): void {
    runInSlices(
      receiver.prepare(),
      (work) => work(),
      (error, files) => {
        const failure = settle(this.#files.label, error ?? this.#kept.error, () => {
          const { meta } = receiver;
          const newest = this.newest?.index ?? 0;
          if (meta.index < newest) throw stale(receiver, newest);
          this.#kept.switchTo(meta, must(files), null);
          this.#merger.drop(stale(receiver, meta.index));
        });
        this.#receiver = null;
        if (failure !== null) receiver.abort();
        this.#release();
        done(failure);
      },
    );
  }

  /** One change of the set of checkpoints at a time (rule S11). */
  #exclusively(work: () => void): void {
    if (this.#busy) {
      this.#waiting.push(work);
      return;
    }
    this.#busy = true;
    work();
  }

  #release(): void {
    assert(this.#busy, 'released what is held');
    this.#busy = false;
    const next = this.#waiting.shift();
    if (next !== undefined) this.#exclusively(next);
  }
}

function stale(what: { readonly meta: CheckpointMeta }, newest: number): QuorliteError {
  return new QuorliteError(
    'CONFLICT',
    `a checkpoint of index ${what.meta.index} does not follow the newest one, of index ${newest}`,
  );
}
