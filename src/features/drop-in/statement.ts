/** A prepared statement of a driver's connection. */

import type { BoundValue, SqlValue } from '../../wire/value.ts';
import type { AbortedTransaction } from './aborted-transaction.ts';
import type { Compiled, Compiler } from './compiler.ts';
import type { Statement } from './contract.ts';
import type { ColumnOrigin } from './engine/statement.ts';
import { asFailure } from './errors.ts';
import type { Cursor, Replicator } from './replicator.ts';
import { runAsync, runBlocking, type Task } from './task.ts';
import { allRows, narrowRow, type Step } from './transaction.ts';

export interface StatementOwner {
  readonly local: object;
  readonly compiler: Compiler;
  /** Replaces `local` if the connection commits statements, is between transactions, and the replicas have another engine. */
  followEngine(): void;
  /** Null while it has only had memory databases and local files. */
  readonly replicator: Replicator | null;
  /** The running reads that began without a replicator, which keeps the others. */
  readonly localCursors: Set<Cursor>;
  readonly aborted: AbortedTransaction;
  readonly inTransaction: boolean;
  /** Reads the remaining rows of all running reads into memory. */
  drainCursors(): void;
  /** Repeats an asynchronous call while a local file is busy. */
  retrying<T>(attempt: () => Promise<T>): Promise<T>;
  /** Runs ATTACH, DETACH or VACUUM INTO. */
  runWithFiles(compiled: Compiled, values: readonly BoundValue[]): Task<void>;
}

const NO_VALUES: readonly BoundValue[] = [];
const abandoned = new FinalizationRegistry<Statement>((statement) => statement.reset());

export class DriverStatement implements Statement, Cursor {
  readonly sql: string;
  readonly readonly: boolean;
  readonly parameterCount: number;
  readonly #owner: StatementOwner;
  #compiled: Compiled;
  /** The connection that has compiled it. */
  #local: object;
  #hasRun = false;
  #values = NO_VALUES;
  /** Whether SQLite's statement is running, and whether it is on a row that was not returned yet. */
  #state: 'closed' | 'onRow' | 'afterRow' = 'closed';
  /** The rows of a write or a drained read, last first, and the error that follows them. */
  #buffered: SqlValue[][] | null = null;
  #failure: { readonly error: unknown } | null = null;
  /** The record of the running read, and the changes of its transaction when it began. */
  #step: Step | null = null;
  #changesBefore = 0;
  #rowsRead = 0;
  /** Whether the rows of a read are buffered. The application still has a cursor. */
  #isDrained = false;
  #hasOwner = false;

  constructor(owner: StatementOwner, compiled: Compiled) {
    this.#owner = owner;
    this.#compiled = compiled;
    this.#local = owner.local;
    this.sql = compiled.sql;
    this.readonly = compiled.statement.readonly;
    this.parameterCount = compiled.statement.parameterCount;
  }

  parameterName(index: number): string | null {
    const { names, statement } = this.#compiled;
    return names === null ? statement.parameterName(index) : (names[index - 1] ?? null);
  }

  get columnCount(): number {
    return this.#compiled.statement.columnCount;
  }

  columnNames(): readonly string[] {
    return this.#compiled.statement.columnNames();
  }

  columns(): ColumnOrigin[] {
    return this.#compiled.statement.columns();
  }

  expandedSql(values: readonly BoundValue[] = this.#values): string {
    const { statement, epoch, names } = this.#compiled;
    if (epoch < 0 || names !== null) return this.sql;
    if (this.#state === 'closed') statement.bind(values);
    return statement.expandedSql();
  }

  start(values: readonly BoundValue[]): void {
    const wasInTransaction = this.#isInTransaction;
    try {
      if (this.#mayLackLock) runBlocking(this.#owner.replicator!.confirmLocks());
      if (!this.#tryStart(values)) runBlocking(this.#start(values));
    } catch (error) {
      throw this.#failed(error, wasInTransaction);
    }
    this.#succeeded(wasInTransaction);
  }

  startAsync(values: readonly BoundValue[]): Promise<void> {
    return this.#owner.retrying(() => this.#startAsync(values));
  }

  async #startAsync(values: readonly BoundValue[]): Promise<void> {
    const wasInTransaction = this.#isInTransaction;
    try {
      if (this.#mayLackLock) await runAsync(this.#owner.replicator!.confirmLocks());
      if (!this.#tryStart(values)) await runAsync(this.#start(values));
    } catch (error) {
      throw this.#failed(error, wasInTransaction);
    }
    this.#succeeded(wasInTransaction);
  }

  /** ROLLBACK needs no lock. COMMIT checks it later, so that its failure ends the transaction. */
  get #mayLackLock(): boolean {
    const { kind } = this.#compiled;
    return this.#owner.replicator?.holdsLocks === false && kind !== 'rollback' && kind !== 'commit';
  }

  /** False for a read, which cannot end a transaction. */
  get #isInTransaction(): boolean {
    return this.#compiled.kind !== 'read' && this.#owner.inTransaction;
  }

  #succeeded(wasInTransaction: boolean): void {
    const { kind, facts } = this.#compiled;
    this.#owner.aborted.follow(kind, facts.savepoint, wasInTransaction);
  }

  #failed(error: unknown, wasInTransaction: boolean): unknown {
    this.#owner.replicator?.endIfBroken();
    const isEnded = wasInTransaction && !this.#owner.inTransaction;
    if (isEnded && this.#compiled.facts.control === null) this.#owner.aborted.endedBy(error);
    return asFailure(error);
  }

  /** Starts the statement if that needs no waiting. */
  #tryStart(values: readonly BoundValue[]): boolean {
    const { replicator } = this.#owner;
    this.reset();
    replicator?.endIfBroken();
    this.#followEngine();
    const { kind, facts } = this.#compiled;
    this.#values = values;
    if (kind === 'read') {
      this.#owner.aborted.refuseIfUnnoticed();
      if (replicator !== null && (this.#concernsFile || !replicator.tryRead())) return false;
      if (!this.#isVerified) return false;
      this.#open(values);
      return true;
    }
    if (kind === 'vacuumInto' || kind === 'attach') return false;
    if (!this.#owner.aborted.admits(kind, facts.savepoint)) return true;
    // SQLite 3.55 refuses it beside a running read, which was compiled for the old columns.
    if (facts.dropsColumn) this.#owner.drainCursors();
    if (replicator === null) return this.#buffer(allRows(this.#compiled, values));
    if (kind !== 'write' || !this.#isVerified) return false;
    return this.#buffer(replicator.tryWrite(this.#current, values));
  }

  #followEngine(): void {
    const owner = this.#owner;
    owner.followEngine();
    if (this.#local === owner.local) return;
    this.#compileAgain();
    this.#local = owner.local;
  }

  /** The snapshot of a read may be the first one after an engine switch. */
  #followSnapshot(): void {
    try {
      this.#followEngine();
    } catch (error) {
      this.#owner.replicator!.settle();
      throw error;
    }
  }

  get #isVerified(): boolean {
    return this.#owner.replicator?.isVerified(this.#compiled) ?? true;
  }

  get #isCheckpoint(): boolean {
    return this.#compiled.facts.pragma?.name === 'wal_checkpoint';
  }

  get #setsJournalMode(): boolean {
    const { pragma } = this.#compiled.facts;
    return pragma?.name === 'journal_mode' && pragma.value !== null;
  }

  get #concernsFile(): boolean {
    return this.#isCheckpoint || this.#setsJournalMode;
  }

  *#storeJournalModes(): Task<void> {
    // The PRAGMA takes effect when it is compiled.
    this.#current();
    for (const { cluster, pages } of this.#owner.replicator!.files)
      if (!pages.isReadOnly) yield* cluster.storeWal?.() ?? [];
  }

  *#start(values: readonly BoundValue[]): Task<void> {
    const { replicator } = this.#owner;
    const { kind } = this.#compiled;
    if (kind !== 'read' && !this.#isVerified) yield* replicator!.repairIndexes(this.#compiled);
    if (kind === 'vacuumInto' || kind === 'attach')
      yield* this.#owner.runWithFiles(this.#compiled, values);
    else if (kind !== 'read') this.#buffer(yield* replicator!.run(this.#current, values));
    else if (this.#isCheckpoint && !(yield* this.#checkpoint())) this.#buffer([[1n, -1n, -1n]]);
    else {
      if (this.#setsJournalMode) yield* this.#storeJournalModes();
      yield* replicator!.read();
      this.#followSnapshot();
      if (!this.#isVerified) {
        yield* replicator!.repairIndexes(this.#compiled);
        yield* replicator!.read();
      }
      this.#open(values);
    }
  }

  /** Returns false if a file is busy. */
  *#checkpoint(): Task<boolean> {
    let isDone = true;
    for (const { cluster } of this.#owner.replicator!.files)
      if (cluster.checkpoint && !(yield* cluster.checkpoint())) isDone = false;
    return isDone;
  }

  #buffer(rows: SqlValue[][] | null): boolean {
    this.#buffered = rows?.reverse() ?? null;
    return rows !== null;
  }

  /** SQLite recompiles a statement by itself, but the driver must know what a write does before it runs. */
  readonly #current = (): Compiled => {
    const { epoch, facts } = this.#compiled;
    if (epoch !== this.#owner.compiler.epoch && facts.control === null) this.#compileAgain();
    return this.#compiled;
  };

  #compileAgain(): void {
    const { statement } = this.#compiled;
    const { compiler, replicator } = this.#owner;
    replicator?.beforeCompile();
    try {
      this.#compiled = compiler.compile(this.sql).compiled!;
    } catch (error) {
      replicator?.rejected(this.sql);
      throw error;
    }
    statement.finalize();
  }

  #open(values: readonly BoundValue[]): void {
    const { replicator } = this.#owner;
    this.#state = 'onRow';
    this.#rowsRead = 0;
    try {
      const isOutdated = this.#compiled.epoch < 0 && this.#hasRun;
      const compiled = isOutdated ? this.#current() : this.#compiled;
      this.#hasRun = true;
      if (replicator !== null) {
        this.#step = replicator.open(this, compiled, values);
        this.#changesBefore = replicator.transaction?.changes ?? 0;
      } else this.#owner.localCursors.add(this);
      compiled.statement.bind(values);
      if (!compiled.statement.step()) this.#close();
    } catch (error) {
      this.#close();
      throw error;
    }
  }

  next(bigints: boolean): SqlValue[] | undefined {
    if (this.#state === 'closed') return this.#nextBuffered(bigints);
    const { statement } = this.#compiled;
    try {
      if (!this.#isDrained && this.#mayLackLock)
        runBlocking(this.#owner.replicator!.confirmLocks());
      if (this.#state === 'afterRow' && !statement.step()) {
        this.#close();
        return undefined;
      }
    } catch (error) {
      this.#close();
      throw asFailure(error);
    }
    this.#state = 'afterRow';
    this.#rowsRead++;
    return statement.row(bigints);
  }

  #nextBuffered(bigints: boolean): SqlValue[] | undefined {
    const row = this.#buffered?.pop();
    if (row !== undefined) return bigints ? row : narrowRow(row);
    const failure = this.#failure;
    this.reset();
    if (failure !== null) throw failure.error;
    return undefined;
  }

  drain(): void {
    if (this.#state === 'closed') return;
    const rows: SqlValue[][] = [];
    this.#isDrained = true;
    try {
      for (let row = this.next(true); row !== undefined; row = this.next(true)) rows.push(row);
    } catch (error) {
      this.#failure = { error };
    }
    this.#buffer(rows);
  }

  reset(): void {
    this.#buffered = this.#failure = null;
    if (this.#isDrained) {
      this.#isDrained = false;
      this.#close();
    }
    if (this.#state === 'closed') return;
    // A cursor can see the writes that follow its start, so a replay then compares all its rows.
    const { transaction } = this.#owner.replicator ?? {};
    if (this.#step !== null && transaction?.changes === this.#changesBefore)
      this.#step.rows = Math.max(1, this.#rowsRead);
    this.#close();
  }

  #close(): void {
    this.#state = 'closed';
    this.#step = null;
    this.#compiled.statement.reset();
    const { replicator } = this.#owner;
    if (this.#hasOwner && !this.#isDrained) {
      abandoned.unregister(this);
      this.#hasOwner = false;
    }
    this.#owner.localCursors.delete(this);
    replicator?.close(this, this.#isDrained);
  }

  resetAfter(owner: object): void {
    if (this.#state === 'closed' || this.#hasOwner) return;
    this.#hasOwner = true;
    abandoned.register(owner, this, this);
  }

  status(counter: number, reset: boolean = false): number {
    return this.#compiled.statement.status(counter, reset);
  }

  finalize(): void {
    this.reset();
    this.#compiled.statement.finalize();
  }
}
