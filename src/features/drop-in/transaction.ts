/** The local side of one transaction on the cluster's databases: runs its statements, and records them for a replay. */

import type { CommandEntropy } from '../../state-machine/database/entropy.ts';
import { isSqliteCode } from '../../util/sqlite-codes.ts';
import { SEED_BYTES } from '../../wire/command.ts';
import type { ConnectionCounters } from '../../wire/connection-log.ts';
import { Digest } from '../../wire/digest.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { type BoundValue, narrow, type SqlValue } from '../../wire/value.ts';
import type { Compiled, Compiler } from './compiler.ts';
import type { ConnectedFile } from './connected-file.ts';
import type { LocalDatabase } from './engine/database.ts';
import { SqliteFailure } from './engine/errors.ts';
import { changeSettings, readSettings } from './pragmas.ts';
import type { Task } from './task.ts';

/** A transaction whose statements and values take more memory is not replayed. A step counts as `STEP_BYTES`. */
const REPLAY_BYTES_MAX = 64 * 1024 * 1024;
const STEP_BYTES = 128;
export const CONSTRAINT = 19;
/** A small integer, which keeps a step compact. */
const ALL_ROWS = -1;
const NOT_RUN = 0;

/** One statement as the application ran it. */
export interface Step {
  readonly sql: string;
  readonly values: readonly BoundValue[];
  /** Seeds its random numbers. */
  readonly position: number;
  readonly wallMs: number;
  readonly settings: number;
  /** The number of rows that the application has read, `ALL_ROWS` or `NOT_RUN`. */
  rows: number;
}

/** The connection, as its transactions use it. */
export interface TransactionOwner {
  readonly local: LocalDatabase;
  readonly compiler: Compiler;
  readonly files: readonly ConnectedFile[];
  /** Each transaction seeds it again. */
  readonly entropy: CommandEntropy;
  /** Reads the open cursors into memory, unless a statement is calling the application. */
  drainCursors(): void;
}

/** Sends one part of a file's commit, and returns its index. */
export type Send = (file: ConnectedFile, operation: Uint8Array, isLast: boolean) => Task<LogIndex>;

/** `PageTransaction` commits its pages, and `StatementTransaction` its statements. */
export abstract class LocalTransaction {
  readonly seed: Uint8Array = new Uint8Array(SEED_BYTES);
  readonly entropy: CommandEntropy;
  /** The time of the running statement. */
  wallMs = 0;
  /** Whether it has run anything but row changes and reads, so that the connection's schema may differ from the cluster's. */
  hasChangedSchema = false;
  /** Whether the connection must load the schema again after a rollback, because it would keep a statement's effect. */
  outlivesRollback = false;
  /** The number of statements that were not reads. */
  changes = 0;
  /** Whether the application has received a result that depends on the snapshot. */
  hasResults = false;
  /** The files whose commits the cluster has applied, with their indexes. */
  readonly applied: Map<ConnectedFile, LogIndex> = new Map();
  protected readonly owner: TransactionOwner;
  readonly #counters: ConnectionCounters;
  readonly #interventions: number;
  /** Null if the transaction cannot be replayed. */
  #steps: Step[] | null = [];
  #stepBytes = 0;
  #position = 0;
  #isOpenedByBegin = true;
  #savepoints: { readonly name: string; readonly undo: () => void }[] = [];

  constructor(owner: TransactionOwner) {
    const { local } = owner;
    this.owner = owner;
    this.#counters = countersOf(local);
    this.#interventions = local.interventions;
    local.linked.host.random(this.seed);
    this.entropy = owner.entropy;
    this.entropy.seed(this.seed);
    this.entropy.start(0);
  }

  /** Runs a statement that writes to a file. */
  protected abstract write(compiled: Compiled, step: Step): SqlValue[][];

  /** Returns a function that forgets the writes from now on. */
  protected abstract mark(): () => void;

  /** Forgets all writes. */
  protected abstract forget(): void;

  /**
   * Sends the writes, and then commits the connection. After an error of the cluster, the transaction is still open. An
   * exclusive lock may guard other work, so with `checksLock` it is checked even if there is no write.
   */
  abstract commit(send: Send, checksLock: boolean): Task<void>;

  /** Two runs need not agree with the first one if the application has taken part in it. */
  get canReplay(): boolean {
    const isUndisturbed = this.owner.local.interventions === this.#interventions;
    return this.#steps !== null && (isUndisturbed || !this.hasResults);
  }

  /** Called when the application learns something about the snapshot that a replay would not compare. */
  forbidReplay(): void {
    this.#steps = null;
  }

  /** Records a statement that did not compile. The application may have asked whether a table exists. */
  addRejected(sql: string, settings: number): void {
    const { wallMs } = this;
    this.#record({ sql, values: [], position: this.#position++, wallMs, settings, rows: NOT_RUN });
    this.hasResults = true;
  }

  /** Whether the statement would commit this transaction. */
  isEndedBy({ kind, facts }: Compiled): boolean {
    if (kind !== 'release') return kind === 'commit';
    return !this.#isOpenedByBegin && this.#depthOf(facts.savepoint) === 0;
  }

  #depthOf(savepoint: string): number {
    return this.#savepoints.findLastIndex(({ name }) => name === savepoint);
  }

  /** Records a statement that is about to run, and fixes its time and random numbers. */
  add(compiled: Compiled, given: readonly BoundValue[], wallMs: number, settings: number): Step {
    const { sql, kind, facts, statement } = compiled;
    const isPlain = given.length <= statement.parameterCount && given.every(isPlainValue);
    const values = isPlain ? given : given.slice(0, statement.parameterCount).map(asBound);
    const step = { sql, values, position: this.#position++, wallMs, settings, rows: ALL_ROWS };
    if (kind !== 'read') this.changes++;
    this.#record(step);
    this.hasResults ||= facts.control === null;
    this.enter(step);
    return step;
  }

  #record(step: Step): void {
    const steps = this.#steps;
    if (steps === null) return;
    let bytes = STEP_BYTES + (step.sql === steps.at(-1)?.sql ? 0 : step.sql.length);
    for (const value of step.values)
      bytes += typeof value === 'string' || isBlob(value) ? value.length : 8;
    steps.push(step);
    this.#stepBytes += bytes;
    if (this.#stepBytes > REPLAY_BYTES_MAX) this.forbidReplay();
  }

  protected enter({ position, wallMs }: Step): void {
    const { linked, instance } = this.owner.local;
    this.wallMs = wallMs;
    this.entropy.start(position);
    linked.command++;
    linked.position = position;
    instance.forgetRandomness();
  }

  /** Runs a recorded statement other than a read to its end. Every INTEGER of its rows is a `bigint`. */
  run(compiled: Compiled, step: Step): SqlValue[][] {
    const { local, compiler } = this.owner;
    const { kind, facts } = compiled;
    if (kind === 'write' || kind === 'vacuum') {
      this.outlivesRollback ||= compiled.outlivesRollback;
      return this.write(compiled, step);
    }
    const wasOpen = !local.isAutocommit;
    const rows = allRows(compiled, step.values);
    if (kind === 'savepoint') {
      this.#isOpenedByBegin &&= wasOpen;
      this.#savepoints.push({ name: facts.savepoint, undo: this.mark() });
    } else if (kind === 'release') this.#savepoints.length = this.#depthOf(facts.savepoint);
    else if (kind === 'rollbackTo') {
      this.#savepoints.length = this.#depthOf(facts.savepoint) + 1;
      this.#savepoints.at(-1)!.undo();
      if (this.outlivesRollback) local.reloadSchema();
      if (this.hasChangedSchema || this.outlivesRollback) compiler.epoch++;
    }
    if (kind === 'local' && !compiled.changesRows) compiler.epoch++;
    return rows;
  }

  protected noteSchemaChange(): void {
    this.hasChangedSchema = true;
    this.owner.compiler.epoch++;
  }

  /** Forgets the statements' effects, also on the counters. The caller has rolled them back. */
  restart(): void {
    this.owner.local.setCounters(this.#counters);
    this.#savepoints = [];
    this.forget();
  }

  /**
   * Runs all statements again after a rollback, up to one that ends the transaction. Returns a digest of what the
   * application would have seen.
   */
  replay(finalSettings: number): number {
    const { local, compiler, files } = this.owner;
    const digest = new Digest(this.seed);
    let settings = readSettings(local);
    let compiled = null as Compiled | null;
    this.restart();
    for (const step of this.#steps!) {
      changeSettings(local, settings, step.settings);
      try {
        const isValid = compiled?.sql === step.sql && compiled.epoch === compiler.epoch;
        if (!isValid || settings !== step.settings) {
          compiled?.statement.finalize();
          compiled = null;
          compiled = compiler.compile(step.sql).compiled;
        }
        this.enter(step);
        if (step.rows !== NOT_RUN) this.#digest(compiled!, step, digest);
      } catch (error) {
        if (files.some(({ pages }) => pages.hasFailed)) throw error;
        digest.add(['error', step.position, `${(error as Error | null)?.message}`]);
      }
      settings = compiled?.facts.pragma ? readSettings(local) : step.settings;
      if (local.isAutocommit) break;
    }
    compiled?.statement.finalize();
    changeSettings(local, settings, finalSettings);
    return digest.value;
  }

  #digest(compiled: Compiled, step: Step, digest: Digest): void {
    const { local } = this.owner;
    const { statement, kind, changesRows } = compiled;
    if (kind === 'read') {
      statement.bind(step.values);
      for (let left = step.rows; left !== 0 && statement.step(); left--)
        digest.add(statement.row(true));
      statement.reset();
    } else {
      for (const row of this.run(compiled, step)) digest.add(row);
      if (changesRows) digest.add([local.changes, local.lastInsertRowid]);
    }
    digest.add(['end', ...statement.columnNames()]);
  }
}

export function allRows({ statement }: Compiled, values: readonly BoundValue[]): SqlValue[][] {
  const rows: SqlValue[][] = [];
  statement.bind(values);
  while (statement.step()) rows.push(statement.row(true));
  return rows;
}

/** Converts the safe integers of a row to numbers. */
export function narrowRow(row: readonly SqlValue[]): SqlValue[] {
  return row.map((value) => (typeof value === 'bigint' ? narrow(value) : value));
}

/** Whether `OR FAIL` or `RAISE(FAIL)` can have caused the error. */
export function mayBeFail(error: unknown): boolean {
  if (!(error instanceof SqliteFailure) || (error.code & 0xff) !== CONSTRAINT) return false;
  return !isSqliteCode(error.codeName, [
    'SQLITE_CONSTRAINT_FOREIGNKEY',
    'SQLITE_CONSTRAINT_DATATYPE',
  ]);
}

export function countersOf({
  lastInsertRowid,
  changes,
  totalChanges,
}: LocalDatabase): ConnectionCounters {
  return { lastInsertRowid, changes, totalChanges };
}

function isBlob(value: BoundValue): value is Uint8Array {
  return value instanceof Uint8Array;
}

function isPlainValue(value: BoundValue): boolean {
  if (typeof value === 'string') return value.isWellFormed();
  if (typeof value !== 'object') return value !== undefined && !Number.isNaN(value);
  return value === null || ('$real' in value && !Number.isNaN(value.$real));
}

/** A value as SQLite stores it, which the application can no longer change. */
function asBound(value: BoundValue): BoundValue {
  if (isBlob(value)) return new Uint8Array(value);
  if (typeof value === 'string') return value.toWellFormed();
  return isPlainValue(value) ? value : null;
}
