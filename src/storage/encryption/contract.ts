/**
 * Encryption at rest, below the log and the checkpoints. `docs/reference/encryption-format.md`
 * specifies the stored bytes.
 *
 * A runtime locks its directory, finishes any pending move of files, and then either calls
 * `refuseEncrypted` (detect.ts, without a key) or `openEncryptedFolder` (folder.ts). It passes the
 * result to the stores, which need no options of their own. Only this file and detect.ts may be
 * imported by code that must not grow without a key.
 *
 * The folder encrypts the file `outbox` by itself. Values outside a folder use
 * `encryptionOf(folder).keyring`, and threads use `ephemeralFolder`. The key files belong to the
 * data: move them with `FolderEncryption.raw`, and open the directory again afterwards.
 */
import type { Entropy } from '../../platform/contract.ts';
import type { FileFolder } from '../../platform/files.ts';

/** Synchronous AES-256-GCM with nonces of 12 bytes and tags of 16. */
export type Cipher = (key: Uint8Array) => CipherKey;

/** `CipherKey.encrypt` with a fixed nonce. It must be called at most once. */
export type EncryptOnce = (associated: Uint8Array, plain: Uint8Array, out: Uint8Array) => void;

export interface CipherKey {
  /** Writes the ciphertext and then the tag to `out`, which is 16 bytes longer than `plain`. */
  encrypt(nonce: Uint8Array, associated: Uint8Array, plain: Uint8Array, out: Uint8Array): void;
  /** Does the part of `encrypt` that needs only the nonce. */
  prepare?(nonce: Uint8Array): EncryptOnce;
  /** `sealed` is the ciphertext and the tag. Returns new bytes, or null if the tag is wrong. */
  decrypt(nonce: Uint8Array, associated: Uint8Array, sealed: Uint8Array): Uint8Array | null;
}

export interface CipherOptions {
  readonly cipher: Cipher;
  readonly entropy: Entropy;
}

export interface EncryptionOptions extends CipherOptions {
  /** 64 hex digits, or `none` to turn encryption off. */
  readonly encryptionKey: string;
  /** Keys that the directory may have had before. They are only used to read its key file. */
  readonly previousEncryptionKeys?: readonly string[] | undefined;
  /**
   * Set this if the keys also protect values outside the folder. An empty folder then does not
   * prove that nothing is plain, and `finishChange` needs the usage of those values.
   */
  readonly hasOtherValues?: boolean | undefined;
}

/** Stored bytes by their protection. While encryption is turned off, all keys are old. */
export interface EncryptionUsage {
  readonly plainBytes: number;
  readonly oldKeyBytes: number;
  readonly currentKeyBytes: number;
}

/** The data keys of one directory. */
export interface Keyring {
  /** The id of the data key for new data. It is 0 if new data is plain, and `seal` is then an error. */
  readonly current: number;
  /** Whether plain data is legitimate. Otherwise a reader must treat it as corruption. */
  readonly acceptsPlain: boolean;
  /** Returns `SEAL_BYTES` more bytes, which only open with the same `name` and `position`. */
  seal(name: string, position: number, plain: Uint8Array): Uint8Array;
  /** Returns null if the value was modified or moved, or is not a sealed value. */
  open(name: string, position: number, sealed: Uint8Array): Uint8Array | null;
  /** The id of the data key that a sealed value names. It is not verified. */
  keyOf(sealed: Uint8Array): number;
}

/**
 * How the file log stores its records. A segment has one key, or is plain (key 0). A sealed record
 * is `overhead` bytes longer than a plain one.
 */
export interface SegmentCodec {
  readonly current: number;
  readonly overhead: number;
  /** Whether unused segments may hold bytes that are not under the current key. */
  readonly isChanging: boolean;
  /** The stored form of whole records that start at `position`. */
  encode(name: string, position: number, records: Uint8Array, key: number): Uint8Array;
  /**
   * A segment with each authentic record decrypted at its offset. Returns null for a plain segment
   * in a directory that has none.
   */
  decode(name: string, stored: Uint8Array): { content: Uint8Array; key: number } | null;
}

export interface FolderEncryption {
  /** The directory itself, with its key files. Use it to move, link or delete all files. */
  readonly raw: FileFolder;
  readonly keyring: Keyring;
  readonly segments: SegmentCodec;
  /** True from a start with a changed key until `finishChange` succeeds. */
  readonly isChanging: boolean;
  /** Reads the start of every file. Throws `FileError`. */
  usage(): EncryptionUsage;
  /**
   * If all data is in its final form, deletes the old data keys and stops accepting plain data, or
   * deletes the key files if encryption is turned off. Returns whether no change remains.
   *
   * Call it after the stores are open, and again when files were rewritten. Opening converts the
   * small files and the outbox, and starts a new log segment. The rest takes a new base checkpoint,
   * a second checkpoint, and a compaction of the log. Throws `FileError`.
   */
  finishChange(otherValues?: EncryptionUsage): boolean;
}

/**
 * Files are encrypted according to their names, and the key files are hidden. A read of a modified
 * block throws `CORRUPT`.
 */
export interface EncryptedFolder extends FileFolder {
  readonly encryption: FolderEncryption;
}
