/**
 * How long `PRAGMA foreign_keys = OFF` holds in a write, and when foreign keys that it broke are refused.
 * `PRAGMA foreign_keys = OFF` is how tools rebuild a table: enforcement is off from there on, what was written without
 * it must hold at the command's end, and then it is on again. Nothing is left for the next command, so a switch that
 * nothing follows is refused: a DROP TABLE sent after it would delete what refers to the table.
 */
import { QuorliteError } from '../../wire/error.ts';
import type { Pace, Sliced } from '../pace.ts';
import {
  answerAlone,
  answerTo,
  isLoosening,
  noAnswer,
  type Pragma,
  pragmaAt,
  refusedAlone,
  switchOf,
} from '../pragmas.ts';
import type { ClusterSettings } from '../settings.ts';
import { firstTokens } from '../sql-text.ts';
import { isCrash } from './errors.ts';
import { endOfNext } from './next-statement.ts';
import { refuseDanglingKeys, type Undoable } from './savepoint.ts';

interface Command extends Undoable {
  readonly pace: Pace;
  readonly settings: ClusterSettings;
}

/** What the PRAGMAs of the running command have asked for. */
export class ForeignKeys {
  readonly #context: Command;
  /** Statements may follow in the same command. */
  #shared = false;
  #enforced = true;
  #deferred = false;
  /** `legacy_alter_table`: a table can be rebuilt though views and triggers name it. */
  #legacy = false;
  /** What the connection does now. */
  #enforcing = true;
  /** Something ran without enforcement, or its violations were forgotten. */
  #unchecked = false;
  /** The last switch that loosened them, while nothing has run since. */
  #unused: Pragma | null = null;

  constructor(context: Command) {
    this.#context = context;
  }

  /** Runs the statements of one command, or of one migration, inside its savepoint. */
  *during<T>(run: () => Sliced<T>): Sliced<T> {
    this.begin();
    try {
      const result = yield* run();
      this.#settle();
      this.#restore();
      return result;
    } catch (error) {
      if (!isCrash(error)) this.#restore();
      throw error;
    } finally {
      this.#forget();
    }
  }

  /** Statements follow that share what their PRAGMAs ask for. */
  begin(): void {
    this.#shared = true;
  }

  /** Ends what `begin` began, without a check. */
  end(): void {
    this.#restore();
    this.#forget();
  }

  /** Whether the end of the command may fail, or has to look at all tables. */
  get mustCheck(): boolean {
    return this.#unchecked || this.#unused !== null;
  }

  /** A command begins, on a connection that enforces. */
  #forget(): void {
    this.#shared = false;
    this.#enforced = true;
    this.#deferred = false;
    this.#legacy = false;
    this.#enforcing = true;
    this.#unchecked = false;
    this.#unused = null;
  }

  /**
   * The text to run in the place of a PRAGMA, null when SQLite runs it as it stands. Those of foreign keys are obeyed.
   * Throws `SQL_NOT_ALLOWED` for one that must not be ignored.
   */
  obey(pragma: Pragma): string | null {
    const { settings } = this.#context;
    if (!this.#shared) return answerAlone(pragma, settings);
    const { name } = pragma;
    const on = switchOf(pragma);
    if (name === 'legacy_alter_table') {
      this.#alterAsOfOld(on ?? this.#legacy);
      return on === null ? `SELECT ${Number(this.#legacy)} AS ${name}` : noAnswer();
    }
    if (name !== 'foreign_keys' && name !== 'defer_foreign_keys') return answerTo(pragma, settings);
    const enforces = name === 'foreign_keys';
    if (on === null)
      return `SELECT ${Number(enforces ? this.#enforced : this.#deferred)} AS ${name}`;
    if (isLoosening(pragma)) this.#unused = pragma;
    if (enforces) this.#enforced = on;
    else this.#defer(on);
    return noAnswer();
  }

  #alterAsOfOld(on: boolean): void {
    if (on !== this.#legacy) this.#context.writer.exec(`PRAGMA legacy_alter_table = ${on}`);
    this.#legacy = on;
  }

  #defer(on: boolean): void {
    if (on === this.#deferred) return;
    const { writer } = this.#context;
    // SQLite forgets what is broken when it defers no longer.
    if (!on && writer.deferredForeignKeysPending()) this.#unchecked = true;
    this.#switchDeferral(on);
  }

  #switchDeferral(on: boolean): void {
    const { writer } = this.#context;
    writer.exec(`PRAGMA defer_foreign_keys = ${on ? 'ON' : 'OFF'}`);
    // Which tables a statement reads depends on it: this makes the writer forget them.
    writer.setForeignKeys(this.#enforcing);
    this.#deferred = on;
  }

  /**
   * Before the statement of `sql` at `from` is compiled. With deferred keys a DROP TABLE deletes no rows of other tables
   * either: their keys need not hold before the end, when the table may be there again. Nor does it once something has run without
   * them: drizzle-kit switches them on again behind the first of a file's rebuilds.
   */
  before(sql: string, from: number): void {
    const isLoose = this.#deferred || this.#unchecked;
    if (this.#enforced && this.#enforcing && !isLoose) return;
    const [first, second] = firstTokens(sql, from, 2);
    if (first === undefined) return;
    this.#unused = null;
    const enforce = this.#enforced && !(isLoose && first === 'DROP' && second === 'TABLE');
    if (!enforce) this.#unchecked = true;
    this.#enforce(enforce);
  }

  #enforce(on: boolean): void {
    if (on === this.#enforcing) return;
    this.#enforcing = on;
    this.#context.writer.setForeignKeys(on);
    // Which tables a statement writes to depends on it.
    this.#context.schema++;
  }

  #settle(): void {
    if (this.#unused !== null) throw refusedAlone(this.#unused);
    if (this.#deferred) refuseDanglingKeys(this.#context);
    if (this.#unchecked) checkForeignKeys(this.#context);
  }

  #restore(): void {
    this.#enforce(true);
    this.#alterAsOfOld(false);
    if (this.#deferred) this.#switchDeferral(false);
  }
}

/** Whether a script has such a PRAGMA. */
export function* loosensForeignKeys(context: Command, sql: string): Sliced<boolean> {
  if (!/foreign_keys/i.test(sql)) return false;
  for (let from = 0; from < sql.length; from = yield* endOfNext(context, sql, from)) {
    const pragma = pragmaAt(sql, from);
    if (pragma !== null && isLoosening(pragma)) return true;
    if (context.pace.due()) yield;
  }
  return false;
}

/** What was written without enforcement must hold with it. */
export function checkForeignKeys({ writer }: Command): void {
  const statement = writer.prepare('PRAGMA foreign_key_check')!;
  try {
    if (!statement.step()) return;
    const [table, , parent] = statement.row();
    throw new QuorliteError(
      'SQL_CONSTRAINT',
      `FOREIGN KEY constraint failed: ${table} → ${parent}`,
      {
        sqliteCode: 'SQLITE_CONSTRAINT_FOREIGNKEY',
        hint: 'foreign keys may be off within a command, but must hold at its end',
      },
    );
  } finally {
    statement.reset();
  }
}
