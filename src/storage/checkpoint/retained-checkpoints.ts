/**
 * Tracks the two retained checkpoints. Startup uses the newest, and falls back to the previous one
 * if that is corrupt. Only installing its manifest makes a checkpoint the newest (rules S4, S5).
 */
import { FileError } from '../../platform/files.ts';
import { QuorliteError } from '../../util/error.ts';
import { corrupt } from '../../wire/entry.ts';
import type { CheckpointContent, CheckpointMeta, SnapshotStore } from '../contract.ts';
import { settle, storageFailed } from '../file-io.ts';
import { SyncRunner, type SyncSteps } from '../syncs.ts';
import type { CheckpointFiles } from './checkpoint-files.ts';
import { encodeManifest, type GenerationFile, type Manifest } from './manifest.ts';

export class RetainedCheckpoints {
  newest: Manifest | null = null;
  previous: Manifest | null = null;
  /** Set when it is unknown which checkpoint a restart would find: the node must stop (rule D3). */
  error: QuorliteError | null = null;
  readonly #files: CheckpointFiles;
  readonly #isReceived: (part: string) => boolean;
  readonly #isSlow: () => boolean;
  readonly #switches = new SyncRunner((error) => {
    this.error ??= storageFailed(this.#files.label, error, 'unknown');
  });
  #lastSequence = 0;

  /** `isReceived` identifies the partial files of a snapshot that is being received. */
  constructor(
    files: CheckpointFiles,
    isReceived: (part: string) => boolean,
    isSlow: () => boolean,
  ) {
    this.#isSlow = isSlow;
    this.#files = files;
    this.#isReceived = isReceived;
  }

  /** The files of the newest checkpoint, oldest first. */
  get files(): readonly GenerationFile[] {
    return this.newest?.files ?? [];
  }

  /** Total size of the files of both checkpoints. */
  get bytes(): number {
    const sizes = new Map<string, number>();
    for (const manifest of [this.newest, this.previous]) {
      for (const file of manifest?.files ?? []) sizes.set(file.name, file.bytes);
    }
    return [...sizes.values()].reduce((sum, bytes) => sum + bytes, 0);
  }

  /** Performs the checks of `open` incrementally. Corruption is left for `open` to report. */
  *prepare(): Generator<void, void> {
    const valid = this.#files.manifests().flatMap(({ manifest }) => manifest ?? []);
    const [newest] = valid.sort((a, b) => b.sequence - a.sequence);
    try {
      if (newest !== undefined) yield* this.#files.prepare(newest);
    } catch (error) {
      if (!(error instanceof FileError || error instanceof QuorliteError)) throw error;
    }
  }

  /** Implements `SnapshotStore.open`. Throws `CORRUPT` or `FileError`. */
  open(): ReturnType<SnapshotStore['open']> {
    const found = this.#files.manifests();
    const valid: Manifest[] = [];
    for (const { manifest, number } of found) {
      this.#lastSequence = Math.max(this.#lastSequence, number, manifest?.sequence ?? 0);
      if (manifest !== null) valid.push(manifest);
    }
    valid.sort((a, b) => b.sequence - a.sequence);
    // An unreadable manifest may be the newest one. Only the number in its name shows that.
    const unreadable = found.filter(({ manifest }) => manifest === null);
    const [suspect] = unreadable.sort((a, b) => b.number - a.number);
    let damage = '';
    for (let i = 0; i < valid.length; i++) {
      const manifest = valid[i]!;
      const content = this.#tryContent(manifest, (error) => {
        damage ||= error.message;
      });
      if (content === null) continue;
      this.newest = manifest;
      this.previous = valid[i + 1] ?? null;
      if (suspect !== undefined && suspect.number > manifest.sequence) {
        damage ||= this.#files.damagedManifest(suspect.number).message;
      }
      const fellBack = damage !== '';
      if (!fellBack) {
        this.#removeUnused(true);
        this.#files.setSuspectsCorruption(false);
      }
      return { content, fellBack, ...(fellBack && { damage }) };
    }
    if (damage !== '') throw corrupt(damage);
    if (suspect !== undefined) throw this.#files.damagedManifest(suspect.number);
    this.#removeUnused(true);
    return null;
  }

  /** Returns the verified content, or null if any of it is corrupt, missing or unreadable. */
  #tryContent(manifest: Manifest, onDamage: (error: Error) => void): CheckpointContent | null {
    try {
      return this.#files.verified(manifest);
    } catch (error) {
      if (!(error instanceof FileError || error instanceof QuorliteError)) throw error;
      onDamage(error);
      return null;
    }
  }

  /** Runs steps that call `switchTo`, after any earlier ones. They block unless the disk is slow. */
  runSwitch(steps: SyncSteps, done: (error: QuorliteError | null) => void): void {
    this.#switches.run(steps, this.#isSlow(), (error) =>
      done(settle(this.#files.label, error, () => {})),
    );
  }

  /** Switches to a checkpoint without a fallback, and blocks on any disk. Throws `FileError`. */
  switchNow(meta: CheckpointMeta, files: readonly GenerationFile[]): void {
    this.#switches.run(this.switchTo(meta, files, null), false, (error) => {
      if (error !== null) throw error;
    });
  }

  /** A switch cannot be cancelled, because its manifest may already be in place. */
  finishSwitch(): void {
    this.#switches.finish();
  }

  /** Makes a checkpoint the newest, with `previous` to fall back to. Throws `FileError`. */
  *switchTo(
    meta: CheckpointMeta,
    files: readonly GenerationFile[],
    previous: Manifest | null,
  ): SyncSteps {
    const manifest = { sequence: ++this.#lastSequence, meta, files };
    yield* this.#files.putManifest(manifest.sequence, encodeManifest(manifest), (error) => {
      this.error = storageFailed(this.#files.label, error, 'unknown');
    });
    this.previous = previous;
    this.newest = manifest;
    this.#removeUnused(false);
    this.#files.setSuspectsCorruption(false);
  }

  /**
   * The fallback for the next checkpoint. Prefers the previous checkpoint while the newest is not
   * fully verified.
   */
  fallback(): Manifest | null {
    const { newest, previous } = this;
    if (newest === null || this.#files.partlyChecked(newest) === null) return newest;
    return previous ?? newest;
  }

  /** Removes files that neither checkpoint needs. After a failure, the next call tries again. */
  #removeUnused(keepParts: boolean): void {
    const kept = [this.newest, this.previous].filter((manifest) => manifest !== null);
    this.#files.keepOnly(kept, (part) => keepParts || this.#isReceived(part));
  }
}
