/**
 * What client, node, API and state machine share of a module's operation. It is asked like a statement of SQL, with a list of
 * values, and answers like one, with rows: so everything that carries statements carries it, too.
 */
import type { SqlInput } from './value.ts';

/** The permission level that an operation requires. */
export type Role = 'read' | 'write' | 'admin';

/** An operation of a module. */
export interface ModuleOperation {
  /** First byte of the operation in the log, from `FIRST_MODULE_CODE` on. Append only. */
  readonly code: number;
  /** Begins with the module's: `counters.add`. Stands for the text of a statement in transactions and reads. */
  readonly name: string;
  /** Feature level that it needs. */
  readonly since: number;
  readonly role: Role;
  /** A read that waits for news, as thousands may: it gives way to other work, and any node serves it as well as the leader. */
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

/** An operation with its arguments. */
export interface ModuleCall {
  readonly operation: ModuleOperation;
  readonly params: readonly SqlInput[];
}
