/**
 * Which statements of a script are sent together, because they hold only so. A shell sends each as a command of its
 * own, which is a transaction. So whatever stands between BEGIN and COMMIT is one part: a batch, without these words.
 * So is what stands between `PRAGMA foreign_keys = OFF` and the one that ends it, or the end of the script: the next
 * command would enforce again, and a DROP TABLE delete what refers to the table.
 */
import { isLoosening, pragmaAt, switchOf } from '../../state-machine/pragmas.ts';
import { QuorliteError } from '../../wire/error.ts';
import { firstTokens } from '../../wire/sql-tokenizer.ts';
import { DumpedCounters } from './dumped-counters.ts';
import { HeldParts, type Mark } from './held-parts.ts';
import { type ScriptPart, ScriptSplitter } from './script-splitter.ts';

const BEGIN = /^BEGIN( DEFERRED| IMMEDIATE| EXCLUSIVE)?( TRANSACTION)?$/;
const COMMIT = /^(COMMIT|END)( TRANSACTION)?$/;
const ROLLBACK = /^ROLLBACK( TRANSACTION)?$/;

/** A BEGIN whose end has not come. */
interface OpenTransaction {
  readonly line: number;
  /** What was held before it, and what loosened foreign keys then. */
  readonly before: Mark;
  readonly loose: ReadonlySet<string>;
  readonly counters: DumpedCounters;
}

/** See the file's comment. */
export class JoiningSplitter extends ScriptSplitter {
  /** Whether a statement is handed on as it is, where nothing waits: at a terminal, those of a transaction. */
  passes: (sql: string) => boolean = () => false;
  /** The switches that loosen foreign keys now. */
  #loose = new Set<string>();
  #held = new HeldParts();
  #open: OpenTransaction | null = null;
  /** Whether the last transaction was undone. */
  #undone = false;
  /** The line of a BEGIN that the script did not end; 0 without one. */
  #cutOff = 0;

  override get idle(): boolean {
    return this.#held.isEmpty && this.#open === null && super.idle;
  }

  /** Whether a BEGIN waits for its COMMIT. */
  get inTransaction(): boolean {
    return this.#open !== null;
  }

  override next(last: boolean = false): ScriptPart | null {
    for (let part = super.next(last); part !== null; part = super.next(last)) {
      if (part.kind === 'dot') return part;
      if (this.#isFree && this.passes(part.text)) return part;
      if (!this.#isFrame(part) && !this.#open?.counters.take(part.text)) {
        this.#note(part.text);
        if (this.#isFree && this.#held.isEmpty) return part;
        this.#held.push(part);
      }
      if (this.#isFree && !this.#held.isEmpty) return this.#whole();
    }
    return last ? this.#rest() : null;
  }

  /** Takes back a BEGIN that has passed: what follows waits for its COMMIT. */
  gatherFrom({ line }: ScriptPart): void {
    this.#isFrame({ kind: 'statement', text: 'BEGIN', line });
  }

  get #isFree(): boolean {
    return this.#open === null && this.#loose.size === 0;
  }

  /** Whether the part begins or ends a transaction, and does so. What is out of place stays, and is refused. */
  #isFrame({ text, line }: ScriptPart): boolean {
    const words = firstTokens(text, 0, 4).join(' ');
    if (this.#open === null) {
      if (!BEGIN.test(words)) return false;
      const loose = new Set(this.#loose);
      this.#open = { line, before: this.#held.mark(), loose, counters: new DumpedCounters() };
      return true;
    }
    if (COMMIT.test(words)) this.#commit(this.#open);
    else if (ROLLBACK.test(words)) this.#undo(this.#open);
    else return false;
    return true;
  }

  #commit({ before, counters }: OpenTransaction): void {
    this.#held.add(counters.statements, before);
    this.#loose.delete('defer_foreign_keys');
    this.#open = null;
    this.#undone = false;
  }

  #undo({ before, loose }: OpenTransaction): void {
    this.#held.backTo(before);
    this.#loose = new Set(loose);
    this.#open = null;
    this.#undone = true;
  }

  #note(text: string): void {
    const pragma = pragmaAt(text);
    if (pragma === null) return;
    if (isLoosening(pragma)) this.#loose.add(pragma.name);
    else if (switchOf(pragma) !== null) this.#loose.delete(pragma.name);
  }

  #whole(): ScriptPart {
    const whole = this.#held.join();
    this.#held = new HeldParts();
    this.#loose.clear();
    return whole;
  }

  /** What is left at the end of the script: first what stands before a transaction without an end, then that. */
  #rest(): ScriptPart | null {
    if (this.#open !== null) {
      this.#cutOff = this.#open.line;
      this.#undo(this.#open);
    }
    // PRAGMAs were meant for what was undone.
    const isDone = this.#held.isEmpty || (this.#undone && this.#held.onlyPragmas);
    if (!isDone) return this.#whole();
    this.#held = new HeldParts();
    const line = this.#cutOff;
    this.#cutOff = 0;
    return line === 0 ? null : { kind: 'refused', text: '', line, error: cutOff() };
  }
}

function cutOff(): QuorliteError {
  return new QuorliteError(
    'BAD_REQUEST',
    'the script ends before the COMMIT of this transaction, so the transaction was not applied',
    { hint: 'check whether the file is truncated; otherwise end it with COMMIT;' },
  );
}
