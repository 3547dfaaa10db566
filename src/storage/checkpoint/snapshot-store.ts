/**
 * The `SnapshotStore` on files. Data files are immutable once a manifest references them. A
 * manifest is installed by temp file, sync, rename and directory sync (rule S1), and only that
 * makes a checkpoint the newest (rules S4, S5).
 */
import { type OpenPageImages, PAGE_SIZE } from '../../../wasm/page-store.ts';
import { FileError, type FileFolder, type FileHandle } from '../../platform/files.ts';
import { assert, must } from '../../util/assert.ts';
import { badRequest, QuorliteError } from '../../util/error.ts';
import type {
  CheckpointCut,
  CheckpointImages,
  CheckpointMeta,
  Done,
  Reclaimable,
  SnapshotReader,
  SnapshotReceiver,
  SnapshotStore,
} from '../contract.ts';
import { guardFiles, readFully, settle, storageFailed, unlessFileError } from '../file-io.ts';
import { CHECKPOINT_LEVEL_BYTES, RECLAIM_MIN_BYTES } from '../limits.ts';
import type { SyncSteps } from '../syncs.ts';
import { BlockReader } from './block-file.ts';
import { CheckpointFiles } from './checkpoint-files.ts';
import { GenerationReader } from './generation.ts';
import {
  bytesOf,
  decodeManifest,
  encodeManifest,
  type GenerationFile,
  type Manifest,
} from './manifest.ts';
import { firstToMerge } from './merge-plan.ts';
import { Merger } from './merger.ts';
import { Receiver } from './receiver.ts';
import { RetainedCheckpoints } from './retained-checkpoints.ts';
import { runInSlices, type Slice } from './slices.ts';
import { writeDataFile } from './write-data-file.ts';

export interface SnapshotStoreOptions {
  /** The folder; the caller holds its lock. */
  readonly folder: FileFolder;
  /** File name prefix. Stores that share a folder need different ones. Default `checkpoint`. */
  readonly prefix?: string | undefined;
  readonly levelBytes?: number | undefined;
  /**
   * Bytes of the newest files that `open` verifies fully. Of older files it verifies all but the
   * page images, and leaves those to `checkRest`. This is safe if readers of pages check their
   * hashes. Default: everything.
   */
  readonly checkBytes?: number | undefined;
  /**
   * `open` verifies only metadata, and nothing is verified in the background. The page index is
   * read and verified in parts, when they are needed. Readers of pages must check their hashes.
   */
  readonly checksOnRead?: boolean | undefined;
  /** `doubt` syncs the folder. It is needed where even a clean restart loses unsynced names, as in OPFS. */
  readonly syncsDoubt?: boolean | undefined;
  /** Whether the syncs of a manifest must not block. Default: never. */
  readonly isSlow?: (() => boolean) | undefined;
}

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
  readonly #retained: RetainedCheckpoints;
  readonly #merger: Merger;
  readonly #levelBytes: number;
  readonly #syncsDoubt: boolean;
  #receiver: Receiver | null = null;
  #busy = false;
  #waiting: (() => void)[] = [];

  constructor(options: SnapshotStoreOptions) {
    const { folder, prefix = 'checkpoint', checkBytes, checksOnRead } = options;
    this.#files = new CheckpointFiles(folder, prefix, checkBytes, checksOnRead);
    this.#retained = new RetainedCheckpoints(
      this.#files,
      (part) => this.#receiver?.owns(part) === true,
      options.isSlow ?? (() => false),
    );
    this.#levelBytes = options.levelBytes ?? CHECKPOINT_LEVEL_BYTES;
    this.#syncsDoubt = options.syncsDoubt === true;
    this.#merger = new Merger(this.#files, this.#retained, this.#levelBytes);
  }

  get newest(): CheckpointMeta | null {
    return this.#retained.newest?.meta ?? null;
  }

  get previousIndex(): number {
    return this.#retained.previous?.meta.index ?? 0;
  }

  get failure(): QuorliteError | null {
    return this.#retained.error;
  }

  get bytes(): number {
    return this.#retained.bytes;
  }

  reclaimable(liveBytes: number): Reclaimable {
    const { files, bytes } = this.#retained;
    return {
      superseded: this.#files.supersededBytes(files, liveBytes),
      fallback: bytes - bytesOf(files),
    };
  }

  prepare(slice: Slice, done: Done): void {
    runInSlices(this.#retained.prepare(), slice, (error) => {
      done(settle(this.#files.label, error, () => {}));
    });
  }

  open(): ReturnType<SnapshotStore['open']> {
    return guardFiles(this.#files.label, () => this.#retained.open());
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
        this.#retained.error ??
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
    /**
     * The files that the new checkpoint reuses. A background merge may replace some of them
     * meanwhile.
     */
    const older = (): readonly GenerationFile[] => {
      const { files } = this.#retained;
      return cut.since === 0 ? [] : files.slice(0, files.length - merged.length);
    };
    const name = this.#files.newName();
    const work = writeDataFile(this.#files, name, { cut, merged, whole: older().length === 0 });
    const retained = this.#retained;
    function* install(error: unknown, file: GenerationFile | null): SyncSteps {
      if (error !== null) throw error;
      yield* retained.switchTo(cut.meta, [...older(), must(file)], retained.fallback());
    }
    const finish = (failure: QuorliteError | null): void => {
      // After an ambiguous failure, a manifest may reference the file.
      if (failure !== null && this.#retained.error === null) this.#files.forget(name);
      // Nothing else may ever read the damaged block, and every later checkpoint would fail on it.
      if (this.#files.checksOnRead && failure?.code === 'CORRUPT') this.#retained.error ??= failure;
      this.#release();
      done(failure);
    };
    const stop = runInSlices(work, slice, (error, file) =>
      retained.runSwitch(install(error, file), finish),
    );
    return (reason) => {
      stop(reason);
      retained.finishSwitch();
    };
  }

  /**
   * The newest files to merge with `cut`: at most `mostBytes`, and none that the background merge
   * is using.
   */
  #toMerge({ since, pages, meta }: CheckpointCut, mostBytes: number): readonly GenerationFile[] {
    if (since === 0) return [];
    const { files } = this.#retained;
    const { taken } = this.#merger;
    if (taken === 0 && this.#hasShrunk(meta.pageCount * PAGE_SIZE, mostBytes)) return files;
    const sizes = files.slice(taken).map(({ bytes }) => bytes);
    // An infinite base represents those files, so that the plan never includes it.
    if (taken > 0) sizes.unshift(Number.POSITIVE_INFINITY);
    const from = firstToMerge(sizes, pages.length * PAGE_SIZE, this.#levelBytes, mostBytes);
    return files.slice(files.length - sizes.length + from);
  }

  /** Whether the database is now much smaller than its files, and a new base is at most `mostBytes`. */
  #hasShrunk(databaseBytes: number, mostBytes: number): boolean {
    const { files } = this.#retained;
    const bytes = bytesOf(files);
    if (bytes < 2 * databaseBytes + RECLAIM_MIN_BYTES) return false;
    const freed = this.#files.supersededBytes(files, databaseBytes);
    return freed > bytes / 2 && bytes - freed <= mostBytes;
  }

  merge(slice: Slice, done: Done, liveBytes?: number): ((reason: QuorliteError) => void) | null {
    // A checkpoint in progress may be merging the same files.
    return this.#busy ? null : this.#merger.start(slice, done, liveBytes);
  }

  checkRest(slice: Slice, done: Done): (reason: QuorliteError) => void {
    return runInSlices(
      checkRest(this.#files, () => this.#retained.newest),
      slice,
      (error) => done(settle(this.#files.label, error, () => {})),
    );
  }

  doubt(): void {
    this.#files.setSuspectsCorruption(true);
    if (this.#syncsDoubt) unlessFileError(() => this.#files.folder.syncFolder());
  }

  read(check: boolean = false): SnapshotReader | null {
    const manifest = this.#retained.newest;
    return manifest && openReader(this.#files, manifest, check || this.#files.checksOnRead);
  }

  images(): CheckpointImages | null {
    const manifest = this.#retained.newest;
    if (manifest === null) return null;
    const files = manifest.files.map((file) => ({
      name: file.name,
      open: () => openImages(this.#files, file),
    }));
    return { meta: manifest.meta, files, isLazy: this.#files.checksOnRead };
  }

  receive(bytes: Uint8Array): SnapshotReceiver | null {
    const manifest = decodeManifest(bytes);
    if (manifest === null) {
      throw badRequest('the manifest of this snapshot is damaged');
    }
    if (manifest.meta.index < (this.newest?.index ?? 0)) return null;
    if (this.#receiver?.takes(bytes)) return this.#receiver;
    this.#receiver?.leave();
    return guardFiles(this.#files.label, () => {
      const receiver = new Receiver(this.#files, bytes, manifest, (whole, done) => {
        this.#exclusively(() => this.#install(whole, done));
      });
      this.#receiver = receiver;
      this.#files.removeParts((part) => receiver.owns(part));
      receiver.requireFreeSpace();
      return receiver;
    });
  }

  /**
   * Everything that can fail precedes the switch (rule S4). Older checkpoints are dropped, because
   * the log no longer connects to them.
   */
  #install(receiver: Receiver, done: Done): void {
    runInSlices(
      receiver.prepare(),
      (work) => work(),
      (error, files) => {
        this.#retained.finishSwitch();
        const failure = settle(this.#files.label, error ?? this.#retained.error, () => {
          const { meta } = receiver;
          const newest = this.newest?.index ?? 0;
          if (meta.index < newest) throw stale(receiver, newest);
          this.#retained.switchNow(meta, must(files));
          this.#merger.drop(stale(receiver, meta.index));
        });
        this.#receiver = null;
        if (failure !== null) receiver.abort();
        this.#release();
        done(failure);
      },
    );
  }

  /** Serialises changes to the set of checkpoints (rule S11). */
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

/**
 * Pins a checkpoint for streaming (rule S8). `read` throws `STORAGE_FAILED` on an I/O error, and
 * with `check` `CORRUPT` on a bad checksum.
 */
function openReader(files: CheckpointFiles, manifest: Manifest, check: boolean): SnapshotReader {
  const unpin = files.pin(manifest);
  const handles: (FileHandle | undefined)[] = [];
  const checked: (BlockReader | undefined)[] = [];
  return {
    meta: manifest.meta,
    files: manifest.files.map(({ name, bytes }) => ({ name, bytes })),
    manifest: encodeManifest(manifest),
    read(file, offset, length) {
      const { name, bytes } = manifest.files[file]!;
      assert(offset + length <= bytes, () => `${name} has ${bytes} bytes`);
      const out = new Uint8Array(length);
      try {
        handles[file] ??= files.folder.open(name, { create: false });
        if (check) {
          checked[file] ??= new BlockReader(
            handles[file],
            manifest.files[file]!,
            `${files.label}/${name}`,
            true,
          );
          checked[file].read(out, offset);
          return out;
        }
        const count = readFully(handles[file], out, offset);
        if (count < length) throw new FileError('io', `${name} is truncated`);
        return out;
      } catch (error) {
        throw failed(files, error);
      }
    },
    close() {
      for (const handle of handles) handle?.close();
      handles.length = 0;
      unpin();
    },
  };
}

/** Gives a page store access to a checkpoint's file, which is pinned while it is open. */
function openImages(files: CheckpointFiles, file: GenerationFile): OpenPageImages {
  const unpin = files.pinNames([file.name]);
  let reader: GenerationReader;
  try {
    reader = new GenerationReader(files.folder, file, false);
  } catch (error) {
    unpin();
    throw failed(files, error);
  }
  return {
    pageCount: reader.pageCount,
    index: (pages) => guarded(files, () => (pages ? reader.indexOf(...pages) : reader.index())),
    suspect: (image) => files.suspect(file.name, image * PAGE_SIZE),
    read: (image, out) => guarded(files, () => reader.readImageInPlace(image, out)),
    close: () => {
      try {
        guarded(files, () => reader.close());
      } finally {
        unpin();
      }
    },
  };
}

function guarded<T>(files: CheckpointFiles, work: () => T): T {
  try {
    return work();
  } catch (error) {
    throw failed(files, error);
  }
}

function failed(files: CheckpointFiles, error: unknown): unknown {
  files.suspectCause(error);
  return error instanceof FileError ? storageFailed(files.label, error, 'unknown') : error;
}

/**
 * Verifies the partly checked files of `current()`, which may change meanwhile. Throws `CORRUPT` or
 * `FileError`.
 */
function* checkRest(files: CheckpointFiles, current: () => Manifest | null): Generator<void, void> {
  for (;;) {
    const manifest = current();
    const file = manifest && files.partlyChecked(manifest);
    if (!file) return;
    try {
      yield* checkFile(files, file);
    } catch (error) {
      const damaged = error instanceof FileError || error instanceof QuorliteError;
      const isNeeded = current()?.files.some(({ name }) => name === file.name) === true;
      if (!damaged || isNeeded) throw error;
    }
  }
}

function* checkFile(files: CheckpointFiles, file: GenerationFile): Generator<void, void> {
  const unpin = files.pinNames([file.name]);
  try {
    const reader = new GenerationReader(files.folder, file, false);
    try {
      yield* reader.checks();
      files.checked(file.name);
    } finally {
      reader.close();
    }
  } finally {
    unpin();
  }
}
