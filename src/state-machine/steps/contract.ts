/**
 * A step is a feature that takes part in applying log entries. The kernel calls its hooks around admission and SQL, in
 * the order of `list.ts`, and knows no step by name.
 *
 * A hook that changes an outcome or replicated state must do the same on every replica, including observers, which have
 * only the `OBSERVED_SECTIONS`. Such a change also needs a feature level (`wire/since.ts`). The fields of a step are not
 * in checkpoints, so replicated state belongs in the records of a module.
 *
 * The hooks run for every ordinary write, so they must allocate nothing unless they have work.
 */

import type { QuorliteError } from '../../util/error.ts';
import type { IdempotencyKey } from '../../wire/command.ts';
import type { Entry, LogIndex } from '../../wire/entry.ts';
import type { Catalog } from '../catalog/catalog.ts';
import type { Checkpoints } from '../checkpoint.ts';
import type { StateMachine } from '../contract.ts';
import type { DatabaseHost, DatabaseState } from '../database-state.ts';
import type { AdmittedEntry } from '../sessions/admission.ts';
import type { Sliced } from '../time-slicing.ts';

export interface Step {
  // During admission, for each command. The first error wins.

  /**
   * Temporarily refuses a kind of operation, by its op code. The command's idempotency key stays free for another attempt.
   * The leader also asks before the trial run of a long write.
   */
  refuseOperation?(database: DatabaseState, code: number): QuorliteError | undefined;
  /** Throws a `QuorliteError` to refuse an idempotency key that the cluster has no record of. */
  checkKey?(database: DatabaseState, key: IdempotencyKey): void;
  /** Fails a new command before it runs. Its retries get the same error. */
  rejectCommand?(
    database: DatabaseState,
    entry: AdmittedEntry,
    ordinal: number,
  ): QuorliteError | undefined;

  // Before SQL.

  /** The commands have their verdicts, and the database is still unchanged. `logged` has the entry's index and term. */
  beforeCommands?(database: DatabaseState, entry: AdmittedEntry, logged: Entry): void;

  // After SQL. These return their work as a generator, or undefined if none is left. An exception stops the node.

  /** The entry's SQL has committed, but the records of its modules have not. A step may still replace an outcome. */
  afterCommands?(
    database: DatabaseState,
    entry: AdmittedEntry,
    index: LogIndex,
  ): Sliced<void> | undefined;
  /** Settings are about to take effect in the database. Its clock has advanced, so records may have expired. */
  beforeConfigure?(database: DatabaseState, index: LogIndex): Sliced<void> | undefined;

  // Between commands.

  /** Another engine is in force. `from` is null when the level reaches `Since.engineChanges`, because earlier switches are unknown. */
  afterEngineChange?(from: string | null, index: LogIndex): void;

  // At any time.

  /** Whether the database awaits the check of its indexes: it runs only maintenance statements. Writes are postponed and reads wait until it is released. */
  holdsSql?(database: DatabaseState): boolean;
  /** The size of the database, while this step stores pages of its own after the last one. */
  pageCount?(database: DatabaseState): number | undefined;
  /** Serves a module read that belongs to this step. Returns undefined for any other name. */
  read?(name: string, args: unknown): StepRead | undefined;
}

export type StepRead = ReturnType<StateMachine['readModule']>;

/** A state machine constructs each step once, after it has loaded the databases of its checkpoint. */
export type StepClass = new (host: StepHost) => Step;

/** The state machine, as a step sees it. */
export interface StepHost extends DatabaseHost {
  readonly catalog: Catalog;
  readonly checkpoints: Checkpoints;
  readonly engineName: string;
  /** The replicated time of the last applied entry. */
  readonly appliedAt: number;
  /** Puts settings and limits in force in a database, whose observers then need a snapshot. */
  configure(database: DatabaseState, index: LogIndex): void;
}
