/** SHA-256 of the official `sqlite3.wasm` of this release. It identifies the engine. */
export const SQLITE_HASH = 'b8a92a19f441a90ff2339fe988fbe317c4adf3ed844096f12aee04aa72d58257';

/** SHA-256 of its instrumented copy, which the package ships. */
export const INSTRUMENTED_HASH = '7dbfbfee6c938f25b9ff79a5bd678bfbfa1acbe6ae3584d4f9fadc85db2737b2';

/** The same for release 0.4, whose copy has no rowid hook. */
export const RELEASE_4_HASH = '7fd54455f5e78c94124040d3edd0479cba59acb15d4a5d81c74eba32ab065d76';

/** The hash that identifies the engine in a file with this SHA-256. */
export function engineHash(fileHash: string): string {
  return fileHash === INSTRUMENTED_HASH || fileHash === RELEASE_4_HASH ? SQLITE_HASH : fileHash;
}
