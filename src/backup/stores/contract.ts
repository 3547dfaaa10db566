/** What backups need of the place where they are kept: whole objects under keys such as `chain/log/0001`. */

/** Bytes that the web's own functions take. */
export type Bytes = Uint8Array<ArrayBuffer>;

/** A folder, a path in a bucket, or a binding. Failures are `STORAGE_FAILED`, after the retries that make sense. */
export interface BackupStore {
  /** Where it is, for messages; holds no secret. */
  readonly label: string;
  /** SHA-256 of a body in hexadecimal digits, where WebCrypto's will not do: that takes real time. */
  readonly sha256?: ((bytes: Bytes) => Promise<string>) | undefined;
  /** Writes an object as a whole or not at all, durably. */
  put(key: string, bytes: Bytes): Promise<void>;
  /** The same unless the key is taken: false then, perhaps by an earlier attempt of this call. */
  create(key: string, bytes: Bytes): Promise<boolean>;
  /** An object, or its first `maxBytes`; null when there is none. */
  get(key: string, maxBytes?: number): Promise<Bytes | null>;
  /** Keys below `folder` that sort behind `after`, ascending. What was just written may be missing. */
  list(folder: string, after?: string): AsyncIterable<string>;
  /** Names of the folders at the top, ascending. */
  folders(): Promise<string[]>;
  /** Nothing happens when there is no such object. */
  delete(key: string): Promise<void>;
}
