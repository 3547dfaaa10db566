/**
 * Bounds the expressions that SQLite merges from nested subqueries and views. Their depths add up, and SQLite does not check
 * the sum. Merging allocates at every level, so a higher floor of the stack stops it before a recursion that does not
 * allocate can overflow the runtime's stack (decision 0008). This decides the results of log entries from feature level 8.
 */
import { endOfStatement } from '../../src/sql/statements.ts';
import { ACTION } from './authorizer.ts';
import { WORD } from './control.ts';
import type { Instance } from './instance.ts';
import type { Script } from './script.ts';
import { repeatsSelect } from './sql-text.ts';

/** The stack that compiling may use, as a multiple of the limit on nesting. */
const STACK_FACTOR = 1.5;
/** The share of the remaining stack that one SELECT may use. An expression of the greatest depth fits at the top level. */
const SELECT_SHARE = 1 / 3;

/** Follows the compilation of the statement at `from`. */
export class MergeGuard {
  readonly #instance: Instance;
  readonly #script: Script;
  readonly #from: number;
  readonly #floor: number;
  #hasSubquery: boolean | undefined;

  constructor(instance: Instance, script: Script, from: number) {
    this.#instance = instance;
    this.#script = script;
    this.#from = from;
    this.#floor = instance.word(WORD.stackFloor);
  }

  /** SQLite authorizes a SELECT before each merge. `isNested` is true in a view, common table expression or trigger. */
  note(action: number, isNested: boolean): void {
    if (action === ACTION.SELECT) {
      if (isNested || (this.#hasSubquery ??= this.#findSubquery())) this.#raiseFloor();
    } else if (action === ACTION.INSERT || action === ACTION.UPDATE || action === ACTION.DELETE) {
      this.restoreFloor();
    }
  }

  restoreFloor(): void {
    this.#instance.setWord(WORD.stackFloor, this.#floor);
  }

  #raiseFloor(): void {
    const instance = this.#instance;
    const { stackTop } = instance;
    const end = stackTop - STACK_FACTOR * (stackTop - instance.word(WORD.stackLimit));
    const stack = instance.x.emscripten_stack_get_current();
    instance.setWord(WORD.stackFloor, Math.max(this.#floor, stack - SELECT_SHARE * (stack - end)));
  }

  /** The authorizer's calls cannot tell, because a virtual table adds its own when it is first used. */
  #findSubquery(): boolean {
    const { sql, mayHaveSubquery } = this.#script;
    return mayHaveSubquery && repeatsSelect(sql.slice(this.#from, endOfStatement(sql, this.#from)));
  }
}
