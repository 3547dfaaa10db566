/** SHA-256 of the official `sqlite3.wasm` of this release after `patch`. It identifies the engine. */
export const SQLITE_HASH = '9caf4c681085c5bfa0b402325f4195911bad5f8822e5901720158f3f169ef306';

/** SHA-256 of its instrumented and pruned copy, which the package ships. */
export const INSTRUMENTED_HASH = '04edcb55e8c37e0da9fed4351e951f960dc5ab13548a481b956441283f800c82';

/** SHA-256 of the smaller copy for browsers and Workers. */
export const WEB_HASH = '5c09eed573d3c496e11ba3ceaf8709ccefd26dd48fd5c34fc26e0e25c6df09fe';

/** The official file and the copy of the previous engine, that of releases 0.1 to 0.5. */
export const PREVIOUS_HASH = 'b8a92a19f441a90ff2339fe988fbe317c4adf3ed844096f12aee04aa72d58257';
export const PREVIOUS_COPY_HASH =
  '39e0d72a1d42bf04de6d56d75aeaa66e7db2b853d942a6bb18908ab832686186';

/** The hash that identifies the engine in a file with this SHA-256. */
export function engineHash(fileHash: string): string {
  if (fileHash === INSTRUMENTED_HASH || fileHash === WEB_HASH) return SQLITE_HASH;
  return fileHash === PREVIOUS_COPY_HASH ? PREVIOUS_HASH : fileHash;
}

/** Whether an engine's name, or an error message, names the previous engine. */
export function namesPrevious(text: string): boolean {
  return text.includes(PREVIOUS_HASH);
}
