/**
 * Where the statements of an interactive transaction run before its commit: an instance of the engine over pages that are thrown away.
 * It serves one transaction at a time, and takes up any other by running again what that has run.
 */
import { type Engine, SqlError, type Writer } from '../../../wasm/engine.ts';
import { PREPARE_BYTES } from '../../../wasm/limits.ts';
import type { ScratchPages } from '../../../wasm/page-store/scratch.ts';
import { SwitchedPages } from '../../../wasm/page-store/switched.ts';
import { PageStoreFull } from '../../../wasm/page-store.ts';
import { must } from '../../wire/assert.ts';
import { ByteReader } from '../../wire/bytes.ts';
import { QuorliteError } from '../../wire/error.ts';
import type { StatementResult } from '../../wire/result.ts';
import { transactionEnded } from '../../wire/transaction-steps.ts';
import { CommandContext, type CommandModules } from '../database/context.ts';
import { LOOP_STEPS } from '../database/database.ts';
import { isCrash, isLimit, publicError } from '../database/errors.ts';
import { TableMarks } from '../database/tables.ts';
import type { Pace, Sliced } from '../pace.ts';
import { enforceScope } from '../scope/enforce.ts';
import { engineLimits } from '../settings-module.ts';
import { DropPlan } from './drop-plan.ts';
import { Statements, staleRead } from './statements.ts';
import { digestOf, type Recorded } from './transcript.ts';
import type { Opening, ViewResult, ViewWork } from './view-contract.ts';

/** An instance that has grown beyond this is not kept for the next transaction. */
const KEPT_BYTES = 32 * 1024 * 1024;
/** Thrown before a statement writes without the lock. */
const WRITES = Symbol('writes');

/** All that SQL alone needs of them. */
const MODULES = { enforceScope } as unknown as CommandModules;

class ViewContext extends CommandContext {
  mayWrite = false;
  hasWritten = false;

  override run(...asked: Parameters<CommandContext['run']>): StatementResult {
    const [{ readonly, explain }] = asked;
    if (!readonly && !explain) {
      if (!this.mayWrite) throw WRITES;
      this.hasWritten = true;
    }
    return super.run(...asked);
  }
}

/** The transaction that a view is in. */
interface Open {
  readonly opening: Opening;
  readonly statements: Statements;
  readonly plan: DropPlan;
  /** The statements that it has run, with their digests. */
  readonly past: Recorded[];
}

/** What is known of a transaction that a view has left. */
export interface Left {
  /** Its pages stayed, for the next one to build on. */
  readonly isKept: boolean;
  /** Replicas may need more than `softSteps` for it. */
  readonly isSlow: boolean;
}

/** See the file's comment. */
export class View {
  readonly #engine: Engine;
  readonly #pace: Pace;
  #instance: { readonly context: ViewContext; readonly pages: SwitchedPages } | null = null;
  #open: Open | null = null;
  /** Of the schema that the instance has loaded; null when that may be one that was rolled back. */
  #schemaAt: number | null = null;

  constructor(engine: Engine, pace: Pace) {
    this.#engine = engine;
    this.#pace = pace;
  }

  /** Never throws. `pages` must stay until the view has left the transaction. */
  *run({ opening, statement }: ViewWork, pages: ScratchPages): Sliced<ViewResult> {
    try {
      if (opening !== null) yield* this.#takeUp(opening, pages, null);
      const { plan, past, opening: current } = must(this.#open);
      if (yield* plan.add(must(this.#instance).context, statement, statement.bytes))
        yield* this.#takeUp({ ...current, past }, pages, plan);
      return yield* this.#answer(statement);
    } catch (error) {
      const mayLeave = this.#open?.opening.mayLeave;
      if (isCrash(error)) this.close();
      else this.leave();
      if (error === WRITES) return { type: 'writes' };
      if (isLimit(error) && mayLeave) return { type: 'takesLong' };
      return { type: 'ended', answer: reasonOf(error) };
    }
  }

  /** Runs the transaction's past statements again. `revised` is its plan if a decision about a DROP TABLE has changed. */
  *#takeUp(opening: Opening, pages: ScratchPages, revised: DropPlan | null): Sliced<void> {
    const { settings, mayLeave, slow } = opening;
    this.leave();
    const context = this.#contextOver(opening, pages);
    context.start();
    context.scope = opening.scope;
    // What was found out about scopes holds for one index.
    context.index++;
    context.level = opening.level;
    context.mayLeave = mayLeave;
    context.mayWrite = opening.mayWrite;
    context.hasWritten = false;
    context.host.entropy.seed(opening.seed);
    context.writer.exec('BEGIN');
    context.writer.beginCommand({
      steps: opening.steps,
      memoryBytes: settings.softMemoryBytes,
      prepareBytes: mayLeave ? PREPARE_BYTES.soft : PREPARE_BYTES.hard,
      statementSteps: mayLeave ? LOOP_STEPS : slow ? Infinity : settings.hardSteps,
      watch: mayLeave ? this.#pace : undefined,
    });
    context.keys.begin();
    const plan = revised ?? new DropPlan();
    this.#open = { opening, statements: new Statements(context, plan), plan, past: [] };
    for (const past of revised === null ? opening.past : []) {
      yield* plan.add(context, past, past.bytes);
      if (this.#pace.due()) yield;
    }
    for (const past of opening.past) {
      if ((yield* this.#answer(past)).digest !== past.digest)
        throw revised === null ? staleRead(past.position) : dependsOnDrop(past.position);
      if (this.#pace.due()) yield;
    }
  }

  #contextOver({ settings, schemaAt }: Opening, target: ScratchPages): ViewContext {
    if (this.#instance?.context.settings !== settings) this.close();
    if (this.#instance === null) {
      const pages = new SwitchedPages(target, settings.hardMemoryBytes);
      const context = new ViewContext(new TableMarks(), this.#pace, () => MODULES);
      context.settings = settings;
      context.writer = this.#engine.openWriter(pages, context.host, engineLimits(settings));
      // SQLite lets go of its lock with the next read.
      context.writer.exec('PRAGMA locking_mode = NORMAL; SELECT 1 FROM sqlite_schema LIMIT 1');
      this.#instance = { context, pages };
      this.#schemaAt = schemaAt;
    }
    const { context, pages } = this.#instance;
    pages.target = target;
    if (this.#schemaAt !== schemaAt) {
      context.writer.reloadSchema();
      context.schema++;
      this.#schemaAt = schemaAt;
    }
    return context;
  }

  *#answer(statement: Recorded): Sliced<ViewResult & { readonly type: 'answered' }> {
    const { context } = must(this.#instance);
    const { opening, statements, past } = must(this.#open);
    const before = statements.settings;
    context.begin(new ByteReader(statement.bytes));
    const answer = yield* statements.run(statement);
    const digest = yield* digestOf(answer, opening.seed, context.pace);
    if (opening.mayWrite) past.push({ ...statement, digest });
    const isSetting = statements.settings !== before;
    return { type: 'answered', answer, digest, hasWritten: context.hasWritten, isSetting };
  }

  /** Leaves its transaction, if it has one. `keep`: what it wrote stays in the pages, provided that replicas will commit it too. */
  leave(keep: boolean = false): Left {
    if (this.#open === null) return { isKept: false, isSlow: true };
    this.#open = null;
    const { writer, keys, settings } = must(this.#instance).context;
    try {
      const isSlow = writer.endCommand().steps > settings.softSteps / 2 || keys.mustCheck;
      if (mayHaveOtherSchema(writer)) this.#schemaAt = null;
      const isKept =
        keep && !isSlow && this.#schemaAt !== null && !writer.deferredForeignKeysPending();
      keys.end();
      if (!writer.autocommit()) writer.exec(isKept ? 'COMMIT' : 'ROLLBACK');
      if (writer.memoryBytes() > KEPT_BYTES) this.close();
      return { isKept, isSlow };
    } catch {
      this.close();
      return { isKept: false, isSlow: true };
    }
  }

  /** Frees the instance; the next transaction gets a new one. */
  close(): void {
    const instance = this.#instance;
    this.#instance = null;
    this.#open = null;
    try {
      instance?.context.writer.close();
    } catch {
      // One that has crashed is dropped as a whole.
    }
    instance?.pages.abort();
  }
}

/** After SQLite has rolled back by itself, the schema's version does not tell. */
function mayHaveOtherSchema(writer: Writer): boolean {
  return writer.autocommit() || writer.schemaOrStatisticsChanged();
}

function dependsOnDrop(position: number): QuorliteError {
  return new QuorliteError(
    'SQL_ERROR',
    `the transaction was rolled back: the result of statement ${position} depends on whether an earlier DROP TABLE keeps its child rows`,
    {
      sqliteCode: 'SQLITE_ERROR',
      statement: position,
      hint: 'rename the new table directly after DROP TABLE, or begin the transaction with PRAGMA foreign_keys = OFF',
    },
  );
}

function reasonOf(error: unknown): QuorliteError {
  if (error instanceof QuorliteError || (error instanceof SqlError && !isCrash(error)))
    return publicError(error);
  const { cause, message } = error as Error;
  if (!(cause instanceof PageStoreFull))
    return transactionEnded(`the SQL engine failed: ${message}`);
  return new QuorliteError('TRANSACTION_TOO_LARGE', `the transaction has ended: ${cause.message}`, {
    hint: 'make smaller transactions, or raise the cluster setting hardMemoryBytes',
  });
}
