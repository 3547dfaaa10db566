/**
 * Groups the statements of a script that must be sent together. The shell sends each part as one
 * command, which is one transaction.
 *
 * - Statements between BEGIN and COMMIT become one batch, without those two.
 * - So do those between BEGIN and ROLLBACK, inside a savepoint that undoes them.
 * - So do statements from `PRAGMA foreign_keys = OFF` until it is turned on again or the script
 *   ends. Otherwise the next command would enforce foreign keys, and DROP TABLE would cascade.
 * - In a script, so do statements from the creation of a TEMP object to its DROP, or to the end.
 */

import { CommandScope } from '../../../client/connection/script.ts';
import { controlOf } from '../../../state-machine/interactive/control.ts';
import { badRequest, type QuorliteError } from '../../../util/error.ts';
import { AutoincrementCounters } from './autoincrement-counters.ts';
import { type Mark, PartBuffer } from './part-buffer.ts';
import { type ScriptPart, ScriptSplitter } from './script-splitter.ts';

const SETTING_COMMAND = /^\.(?:mode|timer|slow|consistency|help)\b/;

/** The statements that replace the BEGIN and the ROLLBACK of a transaction. */
export const UNDO = {
  begin: 'SAVEPOINT quorlite_shell;',
  rollback: 'ROLLBACK TO quorlite_shell;',
} as const;

interface OpenTransaction {
  readonly line: number;
  /** The buffer position and the relaxed foreign key PRAGMAs at BEGIN. */
  readonly before: Mark;
  readonly loose: ReadonlySet<string>;
  readonly counters: AutoincrementCounters;
}

export class BatchingSplitter extends ScriptSplitter {
  /** Selects statements that bypass an empty buffer: those of an interactive transaction. */
  passThrough: (sql: string) => boolean = () => false;
  /** At a terminal, ROLLBACK withdraws buffered statements, so that a typo cannot fail their batch. */
  discardsOnRollback = false;
  readonly scope: CommandScope = new CommandScope();
  #buffer = new PartBuffer();
  #open: OpenTransaction | null = null;
  /** Whether the last transaction was discarded. */
  #rolledBack = false;
  /** Line of a BEGIN that the script never ended; 0 if there is none. */
  #unfinishedLine = 0;
  /** A `.quit` that follows the batch which was returned last. */
  #quit: ScriptPart | null = null;

  override get idle(): boolean {
    return this.#buffer.isEmpty && this.#open === null && super.idle;
  }

  get inTransaction(): boolean {
    return this.#open !== null;
  }

  override next(last: boolean = false): ScriptPart | null {
    const quit = this.#quit;
    this.#quit = null;
    if (quit !== null) return quit;
    for (let part = super.next(last); part !== null; part = super.next(last)) {
      if (part.kind === 'dot') return this.#open === null ? this.#atDotCommand(part) : part;
      if (this.#isFree && this.passThrough(part.text)) return part;
      if (!this.#takeControl(part) && !this.#open?.counters.take(part.text)) {
        this.scope.add(part.text);
        if (this.#isFree && this.#buffer.isEmpty) return part;
        this.#buffer.push(part);
      }
      if (this.#isFree && !this.#buffer.isEmpty) return this.#takeBatch();
    }
    return last ? this.#rest() : null;
  }

  /** A dot command cannot be part of a batch, so it would overtake the buffered statements. */
  #atDotCommand(part: ScriptPart): ScriptPart {
    if (this.#buffer.isEmpty || SETTING_COMMAND.test(part.text)) return part;
    // The statements of `.read` would run without the PRAGMAs.
    if (this.#buffer.onlyPragmas && !/^\.read\b/.test(part.text)) return part;
    if (!/^\.(?:quit|exit)\b/.test(part.text))
      return { ...part, kind: 'refused', error: overtakesBatch() };
    this.#quit = part;
    return this.#takeBatch();
  }

  get #isFree(): boolean {
    return this.#open === null && !this.scope.isOpen;
  }

  /** Consumes BEGIN, COMMIT and ROLLBACK. Misplaced ones stay for the cluster to reject. */
  #takeControl({ text, line }: ScriptPart): boolean {
    const control = controlOf(text);
    if (this.#open === null) {
      // A batch cannot be read-only.
      if (control?.verb !== 'begin' || control.mode === 'readonly') return false;
      const loose = new Set(this.scope.relaxed);
      this.#open = {
        line,
        before: this.#buffer.mark(),
        loose,
        counters: new AutoincrementCounters(),
      };
      return true;
    }
    if (control?.verb === 'commit') this.#commit(this.#open);
    else if (control?.verb === 'rollback') this.#rollback(this.#open, line);
    else return false;
    return true;
  }

  #commit({ before, counters }: OpenTransaction): void {
    this.#buffer.add(counters.statements, before);
    this.scope.relaxed.delete('defer_foreign_keys');
    this.#open = null;
    this.#rolledBack = false;
  }

  #rollback(open: OpenTransaction, line: number): void {
    const isEmpty = this.#buffer.mark().length === open.before.length;
    if (isEmpty || this.discardsOnRollback) {
      this.#discard(open);
      return;
    }
    this.#buffer.enclose(
      open.before,
      { kind: 'statement', text: UNDO.begin, line: open.line },
      { kind: 'statement', text: UNDO.rollback, line },
    );
    this.scope.relaxed = new Set(open.loose);
    this.#open = null;
  }

  #discard({ before, loose }: OpenTransaction): void {
    this.#buffer.rewindTo(before);
    this.scope.relaxed = new Set(loose);
    this.#open = null;
    this.#rolledBack = true;
  }

  #takeBatch(): ScriptPart {
    const whole = this.#buffer.join();
    this.#buffer = new PartBuffer();
    this.scope.relaxed.clear();
    return whole;
  }

  /** At the end, returns the buffered statements, then any error for a missing COMMIT. */
  #rest(): ScriptPart | null {
    if (this.#open !== null) {
      this.#unfinishedLine = this.#open.line;
      this.#discard(this.#open);
    }
    // PRAGMAs that only preceded a rolled-back transaction are dropped.
    const isDone = this.#buffer.isEmpty || (this.#rolledBack && this.#buffer.onlyPragmas);
    if (!isDone) return this.#takeBatch();
    this.#buffer = new PartBuffer();
    const line = this.#unfinishedLine;
    this.#unfinishedLine = 0;
    return line === 0 ? null : { kind: 'refused', text: '', line, error: missingCommit() };
  }
}

function overtakesBatch(): QuorliteError {
  return badRequest(
    'this dot command would run before the statements since CREATE TEMP or PRAGMA foreign_keys = OFF, which have not been applied',
    'before this line, drop the TEMP objects and turn foreign keys on again',
  );
}

function missingCommit(): QuorliteError {
  return badRequest(
    'the script ends before the COMMIT of this transaction, so the transaction was not applied',
    'check whether the file is truncated; otherwise end it with COMMIT;',
  );
}
