/** The files of a local connection, as its VFS uses them. */

/** An exception of a method fails the running statement. */
export interface LocalFile {
  readonly size: number;
  readonly isReadOnly?: boolean;
  /** Bytes that were never written are zero. */
  read(offset: number, out: Uint8Array): void;
  write(offset: number, bytes: Uint8Array): void;
  truncate(size: number): void;
  sync?(): void;
  /** Called when a commit or rollback has written all its pages. After false, COMMIT is busy and the transaction stays open. */
  mayFinish?(): boolean;
  /** The value of a PRAGMA that the file emulates. */
  pragma?(name: string): string | undefined;
  close(): void;
}

export interface FileSystem {
  /** The absolute form of a path. */
  resolve(path: string): string;
  /** An ordinary file, which is created if it is missing. Null if it cannot be written. */
  open(path: string): LocalFile | null;
  /** An empty file that disappears when it is closed. Null if there is no place for one. */
  openTemporary(): LocalFile | null;
}
