/**
 * The description of a module operation, shared by client, node, API and state machine. Like a SQL
 * statement, an operation takes a list of values and returns rows, so all code that carries
 * statements carries it too.
 */
import type { SqlInput } from './value.ts';

/** The permission level that an operation requires. */
export type Role = 'read' | 'write' | 'admin';

export interface ModuleOperation {
  /** First byte of the operation in the log, from `FIRST_MODULE_CODE` on. Append only. */
  readonly code: number;
  /**
   * Prefixed with the module, as in `counters.add`. It takes the place of the SQL in transactions
   * and reads.
   */
  readonly name: string;
  /** The minimum feature level. */
  readonly since: number;
  readonly role: Role;
  /** A long-polling read. Thousands may wait, so it has low priority, and any node may serve it. */
  readonly listens?: true;
}

/** Filter and pagination for a list of names or keys. Lists are sorted by UTF-16 code units. */
export interface ListOptions {
  /** Returns only names that start with this prefix. */
  readonly prefix?: string | undefined;
  /** Returns only names after this one. Pass the last name of the previous result page. */
  readonly after?: string | undefined;
  /** Maximum number of results, up to 1,000. Default: 100. */
  readonly limit?: number | undefined;
}

export interface ModuleCall {
  readonly operation: ModuleOperation;
  readonly params: readonly SqlInput[];
}
