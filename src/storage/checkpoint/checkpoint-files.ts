/**
 * Manages the files in a checkpoint directory: naming, pinning, verification, free space and
 * deletion.
 */
import { FileError, type FileFolder } from '../../platform/files.ts';
import { assert } from '../../util/assert.ts';
import { QuorliteError } from '../../util/error.ts';
import type { CheckpointContent } from '../contract.ts';
import {
  CorruptFile,
  corruptFile,
  discardFile,
  readWhole,
  replaceFile,
  unlessFileError,
  writeSynced,
} from '../file-io.ts';
import { CHECKPOINT_RESERVE_BYTES, MANIFEST_BYTES_MAX } from '../limits.ts';
import { entriesOf, type SyncSteps } from '../syncs.ts';
import { LayeredContent } from './content.ts';
import { GenerationReader, openGenerations } from './generation.ts';
import { decodeManifest, type GenerationFile, type Manifest } from './manifest.ts';

/** `manifest` is null if the file is corrupt. */
export interface FoundManifest {
  readonly number: number;
  readonly manifest: Manifest | null;
}

const DOUBT_BYTES_MAX = 1024;

export class CheckpointFiles {
  readonly folder: FileFolder;
  readonly #prefix: string;
  #nextNumber = 1;
  /** Number of readers of each file. */
  readonly #pins = new Map<string, number>();
  /** Obsolete files that are deleted when their last pin is released. */
  readonly #obsolete = new Set<string>();
  /** Data files that no manifest references yet. */
  readonly #unreferenced = new Set<string>();
  /** Data files that this process has fully verified. */
  readonly #checked = new Set<string>();
  /** Data files of which only the metadata was verified, to shorten the startup. */
  readonly #partlyChecked = new Set<string>();
  /** Size of the page images of each data file, read on demand. */
  readonly #imageBytes = new Map<string, number>();
  /**
   * Bytes of the newest files that `verified` checks fully. Of older files it skips the page
   * images.
   */
  readonly #checkBytes: number;
  /** See `SnapshotStoreOptions.checksOnRead`. */
  readonly checksOnRead: boolean;

  constructor(
    folder: FileFolder,
    prefix: string,
    checkBytes: number = Number.POSITIVE_INFINITY,
    checksOnRead: boolean = false,
  ) {
    this.checksOnRead = checksOnRead;
    this.folder = folder;
    this.#prefix = prefix;
    this.#checkBytes = checkBytes;
  }

  get label(): string {
    return this.folder.label;
  }

  /** Reads and decodes all manifests. A read error counts as corruption. */
  manifests(): FoundManifest[] {
    const found: FoundManifest[] = [];
    for (const name of this.folder.list()) {
      const number = this.#numberOf(name, '.manifest');
      if (number !== null) found.push({ number, manifest: this.#readManifest(name) });
      this.#nextNumber = Math.max(this.#nextNumber, (this.#numberOf(name, '.data') ?? 0) + 1);
    }
    return found;
  }

  #readManifest(name: string): Manifest | null {
    const bytes = unlessFileError(() => readWhole(this.folder, name, MANIFEST_BYTES_MAX));
    return bytes === null ? null : decodeManifest(bytes);
  }

  damagedManifest(number: number): QuorliteError {
    return corruptFile(`${this.label}/${this.#manifestName(number)}`, 0, 'the manifest is damaged');
  }

  #manifestName(number: number): string {
    return `${this.#prefix}-${number}.manifest`;
  }

  /** Reserves an unused name for a new data file. */
  newName(): string {
    const name = `${this.#prefix}-${this.#nextNumber++}.data`;
    this.#unreferenced.add(name);
    return name;
  }

  /** Temporary name of file number `file` of snapshot `id` while it is being received. */
  partName(id: string, file: number): string {
    return `${this.#prefix}-${id}-${file}.part`;
  }

  /**
   * Throws `STORAGE_FAILED` if writing `bytes` is known to use up the space that the log needs. A
   * failed checkpoint can be retried, but a failed log write stops the node.
   */
  requireFreeSpace(bytes: number): void {
    const free = this.folder.freeBytes?.() ?? null;
    const needed = bytes + CHECKPOINT_RESERVE_BYTES;
    if (free === null || needed <= free) return;
    const what = `needs ${megabytes(needed)}, ${megabytes(free)} free`;
    throw new QuorliteError('STORAGE_FAILED', `${this.label}: ${what}`);
  }

  /**
   * The bytes that merging a base and its deltas would free, if `liveBytes` of pages are in use.
   * An unreadable file counts as empty, and is reported when its content is needed.
   */
  supersededBytes(files: readonly GenerationFile[], liveBytes: number): number {
    let images = 0;
    for (const file of files) {
      try {
        images += this.#imageBytes.get(file.name) ?? this.#readImageBytes(file);
      } catch (error) {
        if (!(error instanceof FileError || error instanceof QuorliteError)) throw error;
      }
    }
    return Math.max(0, images - liveBytes);
  }

  #readImageBytes(file: GenerationFile): number {
    const reader = new GenerationReader(this.folder, file, false);
    reader.close();
    this.#imageBytes.set(file.name, reader.imageBytes);
    return reader.imageBytes;
  }

  /** Opens a checkpoint, pins its files, and verifies them as far as the startup requires. */
  verified(manifest: Manifest): CheckpointContent {
    const unpin = this.pin(manifest);
    try {
      const content = new LayeredContent(this.folder, manifest, { onClose: unpin });
      try {
        for (const _ of this.#checks(content.layers));
        if (this.#checkBytes === Number.POSITIVE_INFINITY && !this.checksOnRead) content.mapPages();
        return content;
      } catch (error) {
        content.close();
        throw error;
      }
    } catch (error) {
      unpin();
      throw error;
    }
  }

  /** Performs the checks of `verified` incrementally. */
  *prepare({ files }: Manifest): Generator<void, void> {
    const layers = openGenerations(this.folder, files, false);
    try {
      yield* this.#checks(layers);
    } finally {
      for (const layer of layers) layer.close();
    }
  }

  /**
   * Checks the newest files first. The previous checkpoint does not share them, so they decide
   * whether to fall back to it.
   */
  *#checks(layers: readonly GenerationReader[]): Generator<void, void> {
    if (this.checksOnRead) return yield* this.#checksOfMetadata(layers);
    let left = this.suspectsCorruption ? Number.POSITIVE_INFINITY : this.#checkBytes;
    for (const layer of layers.toReversed()) {
      const { name, bytes } = layer.file;
      left -= bytes;
      const isWhole = left >= 0;
      if (this.#checked.has(name) || (!isWhole && this.#partlyChecked.has(name))) continue;
      yield* isWhole ? layer.checks() : layer.checksOfIndex();
      (isWhole ? this.#checked : this.#partlyChecked).add(name);
    }
  }

  /**
   * Verifies what the startup itself reads, and the block in which a reader last found corruption.
   * Verifying everything instead could take longer than a startup may.
   */
  *#checksOfMetadata(layers: readonly GenerationReader[]): Generator<void, void> {
    const marker = this.suspectsCorruption
      ? readWhole(this.folder, this.#doubtName, DOUBT_BYTES_MAX)
      : null;
    const [, name, offset] =
      /^(\S+) (\d+)$/.exec(new TextDecoder().decode(marker ?? undefined)) ?? [];
    for (const layer of layers) {
      if (layer.file.name === name) layer.checkAt(Number(offset));
      yield* layer.checksOfMetadata();
    }
  }

  /** With `checksOnRead`, makes the next startup verify this position. Failures are ignored. */
  suspect(name: string, offset: number): void {
    if (!this.checksOnRead) return;
    const marker = new TextEncoder().encode(`${name} ${offset}`);
    unlessFileError(() => replaceFile(this.folder, this.#doubtName, marker));
  }

  /** Calls `suspect` if `error` locates corruption in a data file. */
  suspectCause(error: unknown): void {
    if (!(error instanceof CorruptFile)) return;
    const { file, offset } = error.position;
    this.suspect(file.slice(this.label.length + 1), offset);
  }

  /** Returns a file of the checkpoint that is only partly verified, or null. */
  partlyChecked({ files }: Manifest): GenerationFile | null {
    return files.find(({ name }) => this.#partlyChecked.has(name)) ?? null;
  }

  /** Whether corruption was seen since the last full check. If so, no check is deferred. */
  get suspectsCorruption(): boolean {
    return this.folder.exists(this.#doubtName);
  }

  /** Creates or removes the marker file for suspected corruption. Failures are ignored. */
  setSuspectsCorruption(doubted: boolean): void {
    if (doubted) unlessFileError(() => this.folder.open(this.#doubtName, { create: true }).close());
    else discardFile(this.folder, this.#doubtName);
  }

  get #doubtName(): string {
    return `${this.#prefix}.doubted`;
  }

  /** Protects a checkpoint's files from deletion until the returned function is called. */
  pin(manifest: Manifest): () => void {
    return this.pinNames(manifest.files.map(({ name }) => name));
  }

  pinNames(names: readonly string[]): () => void {
    for (const name of names) this.#pins.set(name, (this.#pins.get(name) ?? 0) + 1);
    let pinned = true;
    return () => {
      if (!pinned) return;
      pinned = false;
      for (const name of names) this.#unpin(name);
    };
  }

  #unpin(name: string): void {
    const left = (this.#pins.get(name) ?? 0) - 1;
    assert(left >= 0, 'a pin is released once');
    if (left > 0) {
      this.#pins.set(name, left);
      return;
    }
    this.#pins.delete(name);
    if (this.#obsolete.delete(name)) this.forget(name);
  }

  /**
   * Installs a manifest durably. Throws `FileError`, after calling `onUnknown` if the new manifest
   * may have taken effect.
   */
  *putManifest(
    number: number,
    bytes: Uint8Array,
    onUnknown: (error: FileError) => void,
  ): SyncSteps {
    const name = this.#manifestName(number);
    const temp = `${name}.tmp`;
    yield* writeSynced(this.folder, temp, bytes);
    // The data files' directory entries must be durable before the manifest that references them.
    yield entriesOf(this.folder);
    try {
      this.folder.rename(temp, name);
      yield entriesOf(this.folder);
    } catch (error) {
      if (error instanceof FileError) onUnknown(error);
      throw error;
    }
  }

  /**
   * Removes all files except those of `kept`, those being written, and the partial snapshot files
   * that `keepPart` accepts.
   */
  keepOnly(kept: readonly Manifest[], keepPart: (name: string) => boolean): void {
    const names = new Set<string>();
    for (const { sequence, files } of kept) {
      names.add(this.#manifestName(sequence));
      for (const { name } of files) {
        names.add(name);
        this.#unreferenced.delete(name);
      }
    }
    const listed = unlessFileError(() => this.folder.list()) ?? [];
    // Remove manifests first, because a manifest without its files looks like corruption.
    const ours = listed.filter((name) => this.#isOurs(name) && !names.has(name));
    ours.sort((a, b) => Number(b.endsWith('.manifest')) - Number(a.endsWith('.manifest')));
    for (const name of ours) {
      if (this.#unreferenced.has(name) || (name.endsWith('.part') && keepPart(name))) continue;
      if (this.#pins.has(name)) this.#obsolete.add(name);
      else this.forget(name);
    }
  }

  /** Removes partial snapshot files, except those that `keep` accepts. */
  removeParts(keep: (name: string) => boolean): void {
    for (const name of this.folder.list()) {
      if (this.#isOurs(name) && name.endsWith('.part') && !keep(name)) this.forget(name);
    }
  }

  /** Removes a file if it exists. A failure only wastes space and is ignored. */
  forget(name: string): void {
    this.#checked.delete(name);
    this.#partlyChecked.delete(name);
    this.#unreferenced.delete(name);
    this.#imageBytes.delete(name);
    discardFile(this.folder, name);
  }

  /** Marks a file as fully verified. */
  checked(name: string): void {
    this.#checked.add(name);
    this.#partlyChecked.delete(name);
  }

  #isOurs(name: string): boolean {
    return name.startsWith(`${this.#prefix}-`) && /\.(data|manifest|part|tmp)$/.test(name);
  }

  #numberOf(name: string, ending: string): number | null {
    if (!name.startsWith(`${this.#prefix}-`) || !name.endsWith(ending)) return null;
    const digits = name.slice(this.#prefix.length + 1, -ending.length);
    return /^[0-9]{1,15}$/.test(digits) ? Number(digits) : null;
  }
}

function megabytes(bytes: number): string {
  return `${(bytes / 1e6).toFixed(bytes < 1e7 ? 1 : 0)} MB`;
}
