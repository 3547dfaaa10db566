/** The interface to the web console's assets, which come from a directory or a bundled module. */

/** An asset of the web console. */
export interface ConsoleFile {
  /** Media type. */
  readonly type: string;
}

/** The built web console. File names contain a content hash, and all content is compressed with gzip. */
export interface ConsoleFiles {
  /** The HTML page, which refers to the files by relative URLs. */
  readonly page: string;
  /** The console's assets, by file name. */
  readonly files: { readonly [name: string]: ConsoleFile };
  /** Returns the gzip-compressed content of one of `files`. */
  read(name: string): Promise<Uint8Array>;
}
