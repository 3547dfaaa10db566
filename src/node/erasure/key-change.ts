/**
 * Follows a change of a replica's encryption key, which includes turning encryption on or off. The
 * storage begins the change when it opens, and the `Eraser` rewrites the old files.
 */
import type { FolderEncryption } from '../../storage/encryption/contract.ts';
import { encryptionOf } from '../../storage/encryption/detect.ts';
import { unlessFileError } from '../../storage/file-io.ts';
import type { PartOptions } from '../part-options.ts';
import type { NodeStorage } from '../recovery/recover.ts';
import type { Numbers } from '../reports/machine-metrics.ts';
import type { EncryptionStatus } from '../space/contract.ts';

/** Many requests read the status, and measuring opens every file. */
const MEASURE_MS = 2000;
/** A node that has just started catches up first. */
const REWRITE_AFTER_MS = 60_000;

type Options = Pick<PartOptions, 'logger' | 'platform'> & {
  readonly storage: Pick<NodeStorage, 'asides' | 'files' | 'folder'>;
};

export class KeyChange {
  readonly #options: Options;
  readonly #encryption: FolderEncryption | undefined;
  #bytes = { plainBytes: 0, oldKeyBytes: 0 };
  #setAside = 0;
  #measuredAt = -Infinity;
  #finishAt = 0;
  #rewriteAt: number;

  constructor(options: Options) {
    this.#options = options;
    this.#encryption = encryptionOf(options.storage.folder ?? options.storage.files);
    this.#rewriteAt = this.#now() + REWRITE_AFTER_MS;
  }

  get isPending(): boolean {
    return this.#encryption?.isChanging === true;
  }

  /** Returns true once, when the node should rewrite its files. Called periodically. */
  consider(): boolean {
    if (this.isPending && this.#now() >= this.#finishAt) this.finish();
    if (!this.isPending || this.#now() < this.#rewriteAt) return false;
    this.#rewriteAt = Infinity;
    return true;
  }

  /** Completes the change, unless a file still needs it. */
  finish(): void {
    this.#measuredAt = -Infinity;
    this.#finishAt = this.#now() + MEASURE_MS;
    if (this.isPending && unlessFileError(() => this.#encryption!.finishChange()))
      this.#options.logger.info('change of encryption finished');
  }

  /** Undefined if the storage is not encrypted. */
  status(): EncryptionStatus | undefined {
    const encryption = this.#encryption;
    if (encryption === undefined) return undefined;
    const enabled = encryption.keyring.current !== 0;
    const changing = encryption.isChanging;
    if (!enabled && !changing) return undefined;
    if (this.#now() - this.#measuredAt >= MEASURE_MS) this.#measure(encryption);
    return { enabled, changing, ...this.#bytes, setAsideDirectories: this.#setAside };
  }

  numbers(): Numbers {
    const status = this.status();
    if (status === undefined) return { encryption_enabled: 0 };
    return {
      encryption_enabled: Number(status.enabled),
      encryption_changing: Number(status.changing),
      encryption_plain_bytes: status.plainBytes,
      encryption_old_key_bytes: status.oldKeyBytes,
    };
  }

  #measure(encryption: FolderEncryption): void {
    this.#measuredAt = this.#now();
    try {
      const usage = encryption.isChanging ? encryption.usage() : null;
      this.#bytes = { plainBytes: usage?.plainBytes ?? 0, oldKeyBytes: usage?.oldKeyBytes ?? 0 };
      this.#setAside = this.#options.storage.asides?.().length ?? 0;
    } catch {
      // A failing disk must not fail the status. It keeps the last figures.
    }
  }

  #now(): number {
    return this.#options.platform.clock.monotonicMs();
  }
}
