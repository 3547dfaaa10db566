/** The local side of one transaction on a cluster's database: runs its statements, and records them for a commit or a replay. */
import { createHash, type Hash, randomFillSync } from 'node:crypto';
import type { LocalDatabase } from '../../wasm/local/database.ts';
import { SqliteFailure } from '../../wasm/local/errors.ts';
import { SQLITE } from '../../wasm/sqlite/codes.ts';
import { CommandEntropy } from '../state-machine/database/entropy.ts';
import { SEED_BYTES } from '../wire/command.ts';
import {
  type ConnectionCounters,
  type LoggedOutcome,
  type LoggedStatement,
  Setting,
} from '../wire/connection-log.ts';
import { type BoundValue, narrow, type SqlValue } from '../wire/value.ts';
import type { Compiled, Compiler } from './compiler.ts';
import {
  callsApplication,
  copyTempObjects,
  refuseLocalObjects,
  type TempCopies,
} from './local-objects.ts';
import { changeSettings, readSettings } from './pragmas.ts';

/** A transaction with more reads is not replayed. They would take unbounded memory. */
const READS_MAX = 1_000_000;
const CONSTRAINT = 19;
const COUNTER_FUNCTIONS = ['last_insert_rowid', 'changes', 'total_changes'];
const DEFER_OFF = 'PRAGMA defer_foreign_keys = OFF';
/** A small integer, which keeps a step compact. */
const ALL_ROWS = -1;
const NOT_RUN = 0;
const ONE_CHANGE: LoggedOutcome = { errorCode: 0, changes: 1, rows: [] };
const NO_COPIES: TempCopies = new Map();

/** One statement as the application ran it. A write is logged as the same object, because a bulk load has very many. */
export interface StatementRun extends LoggedStatement {
  counters: LoggedStatement['counters'];
  outcome: LoggedStatement['outcome'];
  /** The number of rows that the application has read, `ALL_ROWS` or `NOT_RUN`. */
  rows: number;
}

interface Savepoint {
  readonly name: string;
  readonly logLength: number;
  readonly copies: TempCopies;
  readonly areCopiesStale: boolean;
}

export class LocalTransaction {
  readonly seed: Uint8Array = randomFillSync(new Uint8Array(SEED_BYTES));
  readonly entropy: CommandEntropy = new CommandEntropy();
  /** The time of the running statement. */
  wallMs = 0;
  /** The writes that a commit sends. Those that were rolled back to a savepoint are gone. */
  log: LoggedStatement[] = [];
  /** Whether it has run anything but row changes and reads, so that the connection's schema may differ from the cluster's. */
  hasChangedSchema = false;
  /** Whether the connection must load the schema again after a rollback, because replicas will lack a statement's effect. */
  outlivesRollback = false;
  /** The number of statements that were not reads. */
  changes = 0;
  /** Whether the application has received a result that depends on the snapshot. */
  hasResults = false;
  readonly #local: LocalDatabase;
  readonly #compiler: Compiler;
  readonly #counters: ConnectionCounters;
  /** Null if the transaction cannot be replayed. */
  #steps: StatementRun[] | null = [];
  #position = 0;
  #isOpenedByBegin = true;
  #savepoints: Savepoint[] = [];
  #copies = NO_COPIES;
  #areCopiesStale = false;

  constructor(local: LocalDatabase, compiler: Compiler) {
    this.#local = local;
    this.#compiler = compiler;
    this.#counters = countersOf(local);
    this.entropy.seed(this.seed);
  }

  get canReplay(): boolean {
    return this.#steps !== null;
  }

  /** Called when the application learns something about the snapshot that a replay would not compare. */
  forbidReplay(): void {
    this.#steps = null;
  }

  /** Records a statement that did not compile. The application may have asked whether a table exists. */
  addRejected(sql: string, settings: number): void {
    const inputs = { sql, values: [], position: this.#position++, wallMs: this.wallMs, settings };
    this.#steps?.push({ ...inputs, counters: null, outcome: null, rows: NOT_RUN });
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
  add(
    compiled: Compiled,
    given: readonly BoundValue[],
    wallMs: number,
    settings: number,
  ): StatementRun {
    const { sql, kind, facts, statement } = compiled;
    const isPlain = given.length <= statement.parameterCount && given.every(isPlainValue);
    const values = isPlain ? given : given.slice(0, statement.parameterCount).map(asBound);
    const position = this.#position++;
    const step = {
      sql,
      values,
      position,
      wallMs,
      settings,
      counters: null,
      outcome: null,
      rows: ALL_ROWS,
    };
    if (kind !== 'read') this.changes++;
    else if (this.#position - this.changes > READS_MAX) this.forbidReplay();
    // What a callback sees is in no result.
    if (kind !== 'write' && callsApplication(this.#local, compiled)) this.forbidReplay();
    this.#steps?.push(step);
    this.hasResults ||= facts.control === null;
    this.#enter(step);
    return step;
  }

  #enter({ position, wallMs }: StatementRun): void {
    const { linked, instance } = this.#local;
    this.wallMs = wallMs;
    this.entropy.start(position);
    linked.command++;
    linked.position = position;
    instance.forgetRandomness();
  }

  /** Runs a recorded statement other than a read to its end. Every INTEGER of its rows is a `bigint`. */
  run(compiled: Compiled, step: StatementRun): SqlValue[][] {
    const { kind, facts } = compiled;
    if (kind === 'write') return this.#write(compiled, step);
    const wasOpen = !this.#local.isAutocommit;
    const rows = allRows(compiled, step.values);
    // Switching it off discards the pending violations.
    if (facts.pragma?.name === 'defer_foreign_keys') {
      const isOff = !(step.settings & Setting.deferForeignKeys);
      if (isOff && this.log.length > 0) this.#logOwn(step, DEFER_OFF);
    } else if (kind === 'local') this.#areCopiesStale = true;
    else if (kind === 'savepoint') {
      this.#isOpenedByBegin &&= wasOpen;
      this.#savepoints.push({
        name: facts.savepoint,
        logLength: this.log.length,
        copies: this.#copies,
        areCopiesStale: this.#areCopiesStale,
      });
    } else if (kind === 'release') this.#savepoints.length = this.#depthOf(facts.savepoint);
    else if (kind === 'rollbackTo') {
      this.#savepoints.length = this.#depthOf(facts.savepoint) + 1;
      const { logLength, copies, areCopiesStale } = this.#savepoints.at(-1)!;
      this.log.length = logLength;
      this.#copies = copies;
      this.#areCopiesStale = areCopiesStale;
      if (this.outlivesRollback) this.#local.reloadSchema();
      if (this.hasChangedSchema || this.outlivesRollback) this.#compiler.epoch++;
    }
    if (kind === 'local' && !compiled.changesRows) this.#compiler.epoch++;
    return rows;
  }

  #write(compiled: Compiled, step: StatementRun): SqlValue[][] {
    const local = this.#local;
    const { changesRows, facts } = compiled;
    if (compiled.checkedNames !== local.applicationNames.size) {
      refuseLocalObjects(local, compiled);
      compiled.checkedNames = local.applicationNames.size;
    }
    if (this.#compiler.hasLocalSchemas) this.#copyTempObjects(step);
    const { functions } = facts;
    const usesCounters = functions.size > 0 && COUNTER_FUNCTIONS.some((one) => functions.has(one));
    const counters = (step.counters = usesCounters ? countersOf(local) : null);
    if (counters !== null) {
      // As on the replicas, FTS5 must not write its pending rows inside this statement.
      local.rows('SAVEPOINT quorlite_flush');
      local.rows('RELEASE quorlite_flush');
      local.setCounters(counters);
    }
    this.outlivesRollback ||= compiled.outlivesRollback;
    const before = local.totalChanges;
    let rows: SqlValue[][];
    try {
      rows = allRows(compiled, step.values);
    } catch (error) {
      if (changesRows && mayKeepChanges(error)) {
        step.outcome = { errorCode: error.code, changes: null, rows: [] };
        this.log.push(step);
      }
      throw error;
    }
    // Replicas load an edited schema immediately.
    const isEdit = changesRows && facts.writesSchema && step.settings & Setting.writableSchema;
    if (isEdit) local.reloadSchema();
    if (!changesRows || isEdit) {
      this.hasChangedSchema = true;
      this.#compiler.epoch++;
    }
    // An INSERT that is ignored can still advance AUTOINCREMENT.
    const isIdle = changesRows && !facts.inserts && local.totalChanges === before;
    if (isIdle || !(changesRows || local.isWriting)) return rows;
    const changes = changesRows ? local.changes : null;
    step.outcome =
      changes === 1 && rows.length === 0 ? ONE_CHANGE : { errorCode: 0, changes, rows: [...rows] };
    this.log.push(step);
    return rows;
  }

  /** Logs a statement of the driver's own before or in place of `step`. */
  #logOwn(step: StatementRun, sql: string, values: readonly BoundValue[] = []): void {
    this.log.push({ ...step, sql, values, counters: null, outcome: null });
  }

  #copyTempObjects(step: StatementRun): void {
    // The rows have passed their constraints here, or were exempt from them.
    const settings = (step.settings & ~Setting.foreignKeys) | Setting.ignoreCheckConstraints;
    const copying = { ...step, settings };
    if (this.#areCopiesStale) {
      for (const sql of this.#copies.values()) this.#logOwn(copying, sql);
      this.#copies = NO_COPIES;
      this.#areCopiesStale = false;
    }
    const { statements, copies } = copyTempObjects(
      this.#local,
      step.sql,
      this.#copies,
      this.#compiler.hasChangedLike,
    );
    for (const { sql, values } of statements) this.#logOwn(copying, sql, values);
    this.#copies = copies;
    this.#enter(step);
  }

  /** Forgets the statements and their effects on the counters. The caller has rolled them back. */
  restart(): void {
    this.#local.setCounters(this.#counters);
    this.log = [];
    this.#savepoints = [];
    this.#copies = NO_COPIES;
    this.#areCopiesStale = false;
  }

  /**
   * Runs all statements again after a rollback, up to one that ends the transaction. Returns a digest of what the
   * application would have seen.
   */
  replay(finalSettings: number): string {
    const local = this.#local;
    const digest = createHash('sha256');
    let settings = readSettings(local);
    let compiled = null as Compiled | null;
    this.restart();
    for (const step of this.#steps!) {
      changeSettings(local, settings, step.settings);
      try {
        const isValid = compiled?.sql === step.sql && compiled.epoch === this.#compiler.epoch;
        if (!isValid || settings !== step.settings) {
          compiled?.statement.finalize();
          compiled = null;
          compiled = this.#compiler.compile(step.sql).compiled;
        }
        this.#enter(step);
        if (step.rows !== NOT_RUN) this.#digest(compiled!, step, digest);
      } catch (error) {
        if (local.pages.failure !== null) throw error;
        digest.update(`error ${step.position} ${(error as Error | null)?.message}`);
      }
      settings = compiled?.facts.pragma ? readSettings(local) : step.settings;
      if (local.isAutocommit) break;
    }
    compiled?.statement.finalize();
    changeSettings(local, settings, finalSettings);
    return digest.digest('hex');
  }

  #digest(compiled: Compiled, step: StatementRun, digest: Hash): void {
    const { statement, kind, changesRows } = compiled;
    if (kind === 'read') {
      statement.bind(step.values);
      for (let left = step.rows; left !== 0 && statement.step(); left--)
        digestRow(digest, statement.row(true));
      statement.reset();
    } else {
      for (const row of this.run(compiled, step)) digestRow(digest, row);
      if (changesRows) digest.update(`${this.#local.changes} ${this.#local.lastInsertRowid}`);
    }
    digest.update(`end ${JSON.stringify(statement.columnNames())}`);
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

/** Besides `OR FAIL`, SQLite keeps the earlier rows after some errors for which it opens no statement journal. */
function mayKeepChanges(error: unknown): error is SqliteFailure {
  const code = error instanceof SqliteFailure ? error.code & 0xff : 0;
  return code === CONSTRAINT || code === SQLITE.MISMATCH || code === SQLITE.ERROR;
}

/** Whether `OR FAIL` or `RAISE(FAIL)` can have caused the error. */
export function mayBeFail(error: unknown): boolean {
  if (!(error instanceof SqliteFailure) || (error.code & 0xff) !== CONSTRAINT) return false;
  return !/_(?:FOREIGNKEY|DATATYPE)$/.test(error.codeName);
}

function countersOf({ lastInsertRowid, changes, totalChanges }: LocalDatabase): ConnectionCounters {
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

function digestRow(digest: Hash, row: readonly SqlValue[]): void {
  for (const value of row) {
    const content = isBlob(value) ? value : String(value);
    digest.update(`${value === null ? 'null' : typeof value} ${content.length} `).update(content);
  }
}
