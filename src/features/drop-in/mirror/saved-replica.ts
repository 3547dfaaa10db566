/**
 * Saves an observer's checkpoint in the sidecar of its mirror, so that the next observer copies nothing.
 *
 * It is a cache without a lock. Its data files never change and have unique names, so a race between processes can only
 * leave a record whose files are missing. A running observer has its own links or descriptors, and writes elsewhere.
 */
import { randomUUID } from 'node:crypto';
import {
  constants,
  existsSync,
  linkSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { copyFile, open } from 'node:fs/promises';
import { join } from 'node:path';
import { ERASURE_FILE, type Erasure } from '../../../node/erasure/eraser.ts';
import { observedDatabase } from '../../../node/recovery/observer-marker.ts';
import { formatId } from '../../../node/reports/format-id.ts';
import { loadRun, saveRun } from '../../../node/space/last-run.ts';
import type { FileFolder } from '../../../platform/files.ts';
import { renameEntry } from '../../../runtime/servers/directory-entries.ts';
import { inheritOwner } from '../../../runtime/servers/file-owner.ts';
import { diskSpace } from '../../../runtime/servers/system.ts';
import { VERSION } from '../../../runtime/version.ts';
import { decodeManifest } from '../../../storage/checkpoint/manifest.ts';
import type { Identity, SnapshotReader } from '../../../storage/contract.ts';
import { SealingFolder } from '../../../storage/encryption/folder.ts';
import type { DataKeys } from '../../../storage/encryption/keyring.ts';
import { replaceFile } from '../../../storage/file-io.ts';
import type { LogIndex } from '../../../wire/entry.ts';
import { isSameOrigin } from '../../../wire/position.ts';
import { removeQuietly } from '../thread/worker/replica-directory.ts';
import { BorrowingFolder } from './borrowing-folder.ts';
import { SAVED_REPLICAS } from './file-names.ts';
import { syncData } from './page-io.ts';
import { copyPermissions, Sidecar } from './sidecar.ts';
import { inspect, shortClusterId } from './stamp.ts';

/** Copying a smaller database takes less time than starting its observer. */
export const MIN_SAVED_PAGES = 256;
/** The mirrors need the space more. Nothing is saved unless this much stays free, or a quarter of a small disk. */
const RESERVE_BYTES = 2 * 1024 ** 3;
const RECORD_FILE = 'record';
const PART_SUFFIX = '.part';

/** Stored as JSON, and sealed if there is a key. */
interface ReplicaRecord {
  /** Another release ignores the record. */
  readonly release: string;
  readonly identity: Identity;
  /** In Base64. */
  readonly manifest: string;
  readonly files: readonly (readonly [name: string, savedAs: string])[];
  readonly erasure: Erasure;
}

export interface Restored {
  readonly identity: Identity;
  readonly index: LogIndex;
}

/** The private folder of one observer. */
export interface ReplicaFolder {
  readonly raw: BorrowingFolder;
  /** Encrypts with `key`, if there is one. */
  readonly folder: FileFolder;
  readonly key: DataKeys | null;
}

export function openReplicaFolder(path: string, key: DataKeys | null): ReplicaFolder {
  const raw = new BorrowingFolder(path);
  return { raw, folder: key === null ? raw : new SealingFolder(raw, key), key };
}

function directoryOf(file: string, key: DataKeys | null): string {
  return new Sidecar(file).pathOf(key === null ? SAVED_REPLICAS.plain : SAVED_REPLICAS.encrypted);
}

export function hasSavedReplica(file: string, key: DataKeys | null): boolean {
  return existsSync(join(directoryOf(file, key), RECORD_FILE));
}

export class SavedReplica {
  readonly #file: string;
  readonly #own: ReplicaFolder;
  readonly #directory: string;
  /** The saved name of each data file that this observer has restored or saved. */
  #names = new Map<string, string>();

  constructor(file: string, own: ReplicaFolder) {
    this.#file = file;
    this.#own = own;
    this.#directory = directoryOf(file, own.key);
  }

  /** Puts the checkpoint into the observer's empty folder. Throws if it is unusable. */
  restore(): Restored {
    const { raw, folder, key } = this.#own;
    const stored = readFileSync(this.#pathOf(RECORD_FILE));
    const plain = key === null ? stored : key.open(RECORD_FILE, 0, stored);
    if (plain === null) throw new Error('it has another key');
    const record: ReplicaRecord = JSON.parse(Buffer.from(plain).toString());
    if (record.release !== VERSION) throw new Error('another release has saved it');
    if (!this.#isMirrorOf(record.identity)) throw new Error('it belongs to another database');
    const bytes = Buffer.from(record.manifest, 'base64');
    const manifest = decodeManifest(bytes);
    if (manifest === null) throw new Error('its manifest is damaged');
    this.#names = new Map(record.files);
    for (const [name, savedAs] of this.#names) raw.borrow(name, this.#pathOf(savedAs));
    replaceFile(folder, `checkpoint-${manifest.sequence}.manifest`, bytes);
    const { index } = manifest.meta;
    // A single file has no superseded pages to erase.
    const erasure = record.files.length === 1 ? { index, wallMs: Date.now() } : record.erasure;
    saveRun({ folder }, ERASURE_FILE, erasure);
    return { identity: record.identity, index };
  }

  /** Replaces what is saved. Calls must not overlap. Throws the system's error. */
  async save(checkpoint: SnapshotReader, identity: Identity): Promise<void> {
    if (!this.#isMirrorOf(identity)) return;
    const added = checkpoint.files.filter(({ name }) => !this.#names.has(name));
    const addedBytes = added.reduce((sum, { bytes }) => sum + bytes, 0);
    if (checkpoint.meta.pageCount < MIN_SAVED_PAGES || !this.#hasSpaceFor(addedBytes))
      return this.discard();
    const kept = checkpoint.files.flatMap(({ name }) => this.#names.get(name) ?? []);
    // Otherwise another process has saved its own files. Taking turns with it would copy the database each time.
    const isOwn = (): boolean => kept.every((name) => existsSync(this.#pathOf(name)));
    if (!isOwn()) return;
    const names = new Map<string, string>();
    for (const { name } of checkpoint.files) names.set(name, this.#names.get(name) ?? randomUUID());
    const record = this.#encode(checkpoint, identity, names);
    // It fails if the sidecar was removed.
    if (!existsSync(this.#directory)) {
      mkdirSync(this.#directory);
      inheritOwner(this.#directory);
    }
    this.#removeWhere((name) => name.endsWith(PART_SUFFIX));
    const parts = new Map<string, string>();
    const partFor = (target: string): string => {
      parts.set(target, this.#pathOf(randomUUID() + PART_SUFFIX));
      return parts.get(target)!;
    };
    try {
      for (const { name } of added) await this.#stage(name, partFor(names.get(name)!));
      if (!isOwn()) return;
      writeFileSync(partFor(RECORD_FILE), record, { mode: 0o600 });
      for (const [target, part] of parts) renameEntry(part, this.#pathOf(target));
    } finally {
      for (const part of parts.values()) removeQuietly(part);
    }
    this.#names = names;
    const needed = [RECORD_FILE, ...names.values()];
    this.#removeWhere((name) => !needed.includes(name) && !name.endsWith(PART_SUFFIX));
    // A backup job that can read the mirror must not fail on these files.
    const permissions = statSync(this.#file);
    permissions.mode |= 0o600;
    for (const name of needed) copyPermissions(permissions, this.#pathOf(name));
  }

  discard(): void {
    removeQuietly(this.#directory);
  }

  #encode(checkpoint: SnapshotReader, identity: Identity, names: Map<string, string>): Uint8Array {
    const { folder, key } = this.#own;
    const record: ReplicaRecord = {
      release: VERSION,
      identity,
      manifest: Buffer.from(checkpoint.manifest).toString('base64'),
      files: [...names],
      erasure: loadRun({ folder }, ERASURE_FILE, { index: 0, wallMs: Date.now() }),
    };
    const plain = Buffer.from(JSON.stringify(record));
    return key === null ? plain : key.seal(RECORD_FILE, 0, plain);
  }

  /** The observer does not sync its files, and a record must not outlast their content in a power cut. */
  async #stage(name: string, part: string): Promise<void> {
    const source = join(this.#own.raw.label, name);
    try {
      linkSync(source, part);
    } catch {
      await copyFile(source, part, constants.COPYFILE_FICLONE);
    }
    const handle = await open(part, 'r+');
    await syncData(handle.fd).finally(() => handle.close());
  }

  /** A process without a key must leave nothing beside a file that another one has encrypted. */
  #isMirrorOf({ cluster, promise }: Identity): boolean {
    const found = inspect(this.#file);
    if (found.kind === 'marker' && found.isEncrypted && this.#own.key === null) return false;
    const database = observedDatabase(promise)!.id;
    return isSameOrigin(found.stamp, { cluster: shortClusterId(formatId(cluster)), database });
  }

  #hasSpaceFor(bytes: number): boolean {
    const space = diskSpace(this.#file);
    return !space?.size || space.free - bytes >= Math.min(RESERVE_BYTES, space.size / 4);
  }

  #removeWhere(matches: (name: string) => boolean): void {
    for (const name of readdirSync(this.#directory))
      if (matches(name)) removeQuietly(this.#pathOf(name));
  }

  #pathOf(name: string): string {
    return join(this.#directory, name);
  }
}
