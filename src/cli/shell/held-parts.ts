/** How an error in statements that the shell sends as one finds its line in the script. */
import { pragmaAt } from '../../state-machine/pragmas.ts';
import { SETTINGS } from '../../state-machine/settings.ts';
import { countLineEnds } from '../../wire/decode-text.ts';
import { firstTokens } from '../../wire/sql-tokenizer.ts';
import { entryTooLarge } from './entry-size.ts';
import type { ScriptPart } from './script-splitter.ts';

/** No cluster takes a longer text, whatever its settings. */
const MOST = SETTINGS.entryBytes.max;

/** How much was held at some time. */
export interface Mark {
  readonly count: number;
  readonly length: number;
}

/** Statements that wait for the end of what they belong to. */
export class HeldParts {
  readonly #parts: ScriptPart[] = [];
  /** Statements that stand in no script. */
  readonly #added = new Set<ScriptPart>();
  #length = 0;

  get isEmpty(): boolean {
    return this.#parts.length === 0;
  }

  /** Whether nothing but PRAGMAs is held. */
  get onlyPragmas(): boolean {
    return this.#parts.every(({ text }) => pragmaAt(text) !== null);
  }

  /** Beyond what can be sent, parts are counted and not kept. */
  push(part: ScriptPart): void {
    this.#length += part.text.length;
    if (this.#length <= MOST || this.isEmpty) this.#parts.push(part);
  }

  /** What is held now, to come back to. */
  mark(): Mark {
    return { count: this.#parts.length, length: this.#length };
  }

  /** Adds statements to those that came since `mark`, in front of the first trigger. */
  add(statements: readonly string[], { count }: Mark): void {
    if (statements.length === 0) return;
    const trigger = this.#parts.findIndex(({ text }, at) => at >= count && isTrigger(text));
    const added = statements.map((text): ScriptPart => ({ kind: 'statement', text, line: 0 }));
    const behind = trigger < 0 ? [] : this.#parts.splice(trigger);
    for (const part of added) this.#added.add(part);
    for (const part of [...added, ...behind]) this.#parts.push(part);
  }

  /** Forgets what came since. */
  backTo({ count, length }: Mark): void {
    this.#parts.length = count;
    this.#length = length;
  }

  /** All parts as one. */
  join(): ScriptPart {
    const { line } = this.#parts.find((part) => !this.#added.has(part))!;
    if (this.#length > MOST) {
      return { kind: 'refused', text: '', line, error: entryTooLarge(this.#length, MOST) };
    }
    const texts: string[] = [];
    const added = new Set<number>();
    let end = line;
    for (const [position, part] of this.#parts.entries()) {
      if (this.#added.has(part)) added.add(position);
      if (part.line > end) texts.push('\n'.repeat(part.line - end));
      else if (position > 0) texts.push(' ');
      texts.push(part.text);
      end = Math.max(end, part.line) + countLineEnds(part.text);
    }
    return { kind: 'batch', text: texts.join(''), line, added };
  }
}

function isTrigger(text: string): boolean {
  const [first, second] = firstTokens(text, 0, 2);
  return first === 'CREATE' && second === 'TRIGGER';
}
