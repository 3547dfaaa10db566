/**
 * Runs writes on the overlay. The first run of a write refuses what would be wrong in the cluster, and decides the form
 * in which the write is uploaded: with column lists, and with checks of its random keys.
 */

import type { TracedStatement } from '../state-machine/capture/row-trace.ts';
import type { StateMachine } from '../state-machine/contract.ts';
import { amendError, QuorliteError } from '../wire/error.ts';
import { isQueueable, Op, type Statement } from '../wire/operation.ts';
import { decodeOutcome } from '../wire/result.ts';
import { quotedName } from '../wire/sql-names.ts';
import { tokensOf } from '../wire/sql-tokenizer.ts';
import { seedsEachStatement } from '../wire/upload.ts';
import { computedKeys } from './keys/computed-keys.ts';
import { refuseGeneratedIds } from './keys/integer-ids.ts';
import { assignedIds, ProvisionalIds, type RowId } from './keys/provisional-ids.ts';
import { type DryRun, hasOneRow, keyChecks } from './keys/random-keys.ts';
import { hasFixedDraws, refuseVirtualKeys } from './keys/uncheckable-keys.ts';
import type { Write } from './outbox.ts';
import type { Overlay, RunOptions } from './overlay.ts';
import { needsConnection } from './protocol.ts';
import { originalOutcome, statementsOf, withStatements } from './write-forms.ts';

const NOT_QUEUED = /^(CREATE|ALTER|DROP|PRAGMA|ANALYZE|REINDEX|VACUUM|EXPLAIN)$/;
/** Ends a dry run. */
const FAIL: Statement = { sql: 'SELECT 1 WHERE 0', expect: { rows: 1 } };
/** Ends a run that has to be repeated with checks. */
const NEEDS_CHECKS = new QuorliteError('ABORTED', 'the write generates random keys');

type NewWrite = Pick<Write, 'id' | 'time' | 'seed' | 'operation'>;

export class WriteRunner {
  readonly #overlay: Overlay;
  readonly #ids = new ProvisionalIds();

  constructor(overlay: Overlay) {
    this.#overlay = overlay;
  }

  /** Moves the overlay to the current state of `machine`, and runs `writes` again. */
  rebase(machine: StateMachine, writes: readonly Write[]): void {
    const overlay = this.#overlay;
    const ran = (statement: TracedStatement): void =>
      this.#ids.add(assignedIds(overlay.schema, statement), writes.at(-1)!.id);
    const wantsValues = (table: string, sql: string): boolean =>
      computedKeys(overlay.schema, table, sql).length > 0;
    this.#ids.forgetBefore(writes[0]?.id ?? Infinity);
    overlay.rebase(machine);
    overlay.apply(writes, { listener: { ran, wantsValues } });
  }

  /**
   * Throws the refusal or the error of the write, which then has no effect. The write must not use the provisional ids
   * of the writes from `since` on.
   */
  runFirst(write: NewWrite, since: number): Pick<Write, 'uploaded' | 'provisional'> {
    const { schema, base } = this.#overlay;
    const { operation } = write;
    base!.validate(operation);
    const statements = queueableStatements(operation);
    refuseGeneratedIds(schema, statements, (watched) => this.#dryRun(write, watched));
    const listed = statements.map((statement) => this.#withColumnList(statement));
    const uploadOf = (checks: readonly Statement[]): Uint8Array | undefined => {
      if (checks.length === 0 && listed.every((one, at) => one === statements[at]))
        return undefined;
      const bytes = withStatements(operation, [...listed, ...checks]);
      base!.validate(bytes);
      return bytes;
    };
    const guard = this.#ids.guard(schema, statements, since);
    const unchecked = uploadOf([]);
    const provisional = this.#run(write, guard, false);
    if (provisional !== null) return { uploaded: unchecked, provisional };
    const uploaded = uploadOf(keyChecks(schema, statements, this.#tracer(write, statements)));
    return { uploaded, provisional: this.#run({ ...write, uploaded }, guard, true)! };
  }

  /** Returns the encoded result, or null without any effect if the write needs checks and has none. */
  #run(
    write: NewWrite & Pick<Write, 'uploaded'>,
    guard: (statement: TracedStatement) => void,
    isChecked: boolean,
  ): Uint8Array | null {
    const { schema } = this.#overlay;
    let assigned: RowId[][] = [];
    let needsChecks = false;
    const ran = (statement: TracedStatement): void => {
      guard(statement);
      assigned.push(assignedIds(schema, statement));
      if (statement.usedRandom) refuseVirtualKeys(schema, statement);
      if (isChecked || !statement.usedRandom) return;
      const hasOwnSeed = assigned.length === 1 || seedsEachStatement(write.seed);
      if (statement.changes === null) this.#requireFixedRows(statement);
      else needsChecks = !hasOwnSeed || !hasOneRow(schema, statement);
      if (needsChecks) throw NEEDS_CHECKS;
    };
    const listener = {
      ran,
      begin: () => void (assigned = []),
      wantsValues: (table: string, sql: string) => this.#ids.wantsValues(schema, table, sql),
    };
    const encoded = originalOutcome(write, this.#overlay.apply([write], { listener })[0]!);
    if (needsChecks) return null;
    const outcome = decodeOutcome(encoded);
    if (!outcome.ok) throw outcome.error;
    this.#ids.add(assigned.flat(), write.id);
    return encoded;
  }

  /** Without the pre-update hook there are no checks, so only statements that need none may use random values. */
  #requireFixedRows({ sql, written }: TracedStatement): void {
    if (written.length === 0) return;
    if (written.length === 1 && hasFixedDraws(this.#overlay.schema.insert(sql))) return;
    throw needsConnection(
      'on this engine, a statement that uses random values and selects rows or fires triggers',
      'pass the values as parameters',
    );
  }

  #tracer(write: NewWrite, statements: readonly Statement[]): DryRun {
    const { wallMs } = this.#overlay;
    return ({ reseeds, laterMs = 0 }) => {
      let trace: TracedStatement[] = [];
      const seed = write.seed.slice();
      if (reseeds) seed[0]! ^= 1;
      const listener = {
        begin: () => void (trace = []),
        wantsValues: () => true,
        ran: (statement: TracedStatement) => void trace.push(statement),
      };
      this.#dryRun({ ...write, seed }, statements, { listener, wallMs: wallMs + laterMs });
      return trace;
    };
  }

  /** Runs `statements` in place of the write, undoes them, and returns their error. */
  #dryRun(
    write: NewWrite,
    statements: readonly Statement[],
    options?: RunOptions,
  ): QuorliteError | null {
    const operation = withStatements(write.operation, [...statements, FAIL]);
    const [outcome] = this.#overlay.apply([{ ...write, operation }], options);
    const { error } = decodeOutcome(outcome!) as { error: QuorliteError };
    if (error.statement === statements.length) return null;
    return amendError(error, { statement: undefined, offset: undefined });
  }

  /** Names the columns that an INSERT fills now, so that it still runs after a migration has added one. */
  #withColumnList(statement: Statement): Statement {
    const { schema } = this.#overlay;
    const { sql } = statement;
    const insert = schema.insert(sql);
    if (insert === null || insert.columns !== null || insert.hasStar) return statement;
    const list = schema.table(insert.table).columns.map(quotedName);
    const at = insert.sourceAt;
    return { ...statement, sql: `${sql.slice(0, at)}(${list}) ${sql.slice(at)}` };
  }
}

/** Throws `NOT_SUPPORTED`. */
function queueableStatements(operation: Uint8Array): readonly Statement[] {
  if (!isQueueable(operation)) {
    if (operation[0] === Op.batch) throw needsConnection('a batch that is not atomic');
    throw needsConnection('a transaction with a guard, a lock or a module operation');
  }
  const statements = statementsOf(operation);
  for (const { sql } of statements) {
    const [first] = tokensOf(sql);
    if (first && NOT_QUEUED.test(first.word)) throw needsConnection(first.word);
  }
  return statements;
}
