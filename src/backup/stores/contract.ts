/** The interface of a backup store: whole objects under keys such as `chain/log/0001`. */

/** Bytes that web APIs accept. */
export type Bytes = Uint8Array<ArrayBuffer>;

/** Reports a problem that does not stop backups, and its remedy. */
export type Warn = (problem: string, hint: string) => void;

/** A directory, bucket path or binding. Methods throw `STORAGE_FAILED` after any retries. */
export interface BackupStore {
  /** The location, for messages. Contains no secret. */
  readonly label: string;
  /** Whether a transfer fails when it stops progressing. */
  readonly detectsStalls?: boolean;
  /** Whether the store can look empty for a while and still accept writes, as a mount point does. */
  readonly canBeUnmounted?: boolean;
  /** Hexadecimal SHA-256 for virtual time, where WebCrypto's cannot be used. */
  readonly sha256?: ((bytes: Bytes) => Promise<string>) | undefined;
  /** Writes an object atomically and durably. */
  put(key: string, bytes: Bytes): Promise<void>;
  /** Returns false if the key exists, possibly from an earlier attempt of this call. */
  create(key: string, bytes: Bytes): Promise<boolean>;
  /** Reads an object or its first `maxBytes`. Returns null if it does not exist. */
  get(key: string, maxBytes?: number): Promise<Bytes | null>;
  /** Lists keys in `folder` after `after`, ascending. Recent writes may be missing. */
  list(folder: string, after?: string): AsyncIterable<string>;
  /** Lists the top-level folders, ascending. */
  folders(): Promise<string[]>;
  /** Does nothing if the object does not exist. */
  delete(key: string): Promise<void>;
  /** Warns about service settings that harm backups. Call it after a `put`. */
  checkSettings?(): Promise<void>;
}
