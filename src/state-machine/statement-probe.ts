/** How a state machine reports the time that statements take. It only reports: nothing that it does may depend on a probe. */
import type { DatabaseId } from '../wire/databases.ts';
import type { CommandOutcome } from '../wire/result.ts';
import type { AdmittedEntry } from './sessions/admission.ts';

/** The totals of one statement shape in one database. */
export interface Tally {
  /** The node has evicted it, so a cache must ask for a new one. */
  readonly isDropped: boolean;
  /** Starts a synchronous read. Returns a value for `end`. */
  begin(): number;
  end(begun: number, rows: number, code?: string): void;
  /** Counts a run that the caller has timed. `op` and the error `code` are for the slow query log. */
  add(op: string, ms: number, rows: number, code?: string): void;
}

export interface StatementProbe {
  tallyOf(database: DatabaseId, sql: string, isCompiled: boolean): Tally;
  /** Counts the commands of an entry that have a `runMs`, and clears that. */
  applied(entry: AdmittedEntry, database: DatabaseId): void;
  /** Counts an operation that has run outside the log. */
  wrote(database: DatabaseId, operation: Uint8Array, ms: number, outcome: CommandOutcome): void;
}

/** `statements` is set once the node has opened, and only on servers. */
export interface ProbeSource {
  readonly statements?: StatementProbe | undefined;
}
