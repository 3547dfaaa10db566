/** Public types of libsql. */

/** Options of the constructor. As in the original, others have no effect on a local database. */
export interface DatabaseOptions {
  /** The busy timeout in milliseconds. Default: 0. */
  timeout?: number | undefined;
  /** Makes the original package open the file, which must not be declared. */
  encryptionKey?: string | undefined;
  /** Makes the file an embedded replica, which the original package opens. */
  syncUrl?: string | undefined;
  /** Options of remote databases and embedded replicas, such as `authToken`. */
  [option: string]: unknown;
}

/** The result of `run()`. */
export interface RunResult {
  /** The number of rows that the statement itself inserted, updated or deleted. */
  changes: number;
  /** The time that it took, in seconds. */
  duration: number;
  /** The rowid of the connection's last insert. */
  lastInsertRowid: number;
}

/** The values of the rules of `authorizer()`. */
export const Authorization: { readonly ALLOW: 0; readonly DENY: 1 } = { ALLOW: 0, DENY: 1 };
