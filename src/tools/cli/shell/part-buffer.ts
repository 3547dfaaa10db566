/**
 * Buffers the statements of a script that are sent as one batch. Joining preserves their line
 * numbers, so that an error can be located in the script.
 */

import { firstTokens } from '../../../sql/tokenizer.ts';
import { pragmaAt } from '../../../state-machine/database/pragmas.ts';
import { SETTINGS } from '../../../state-machine/settings/settings.ts';
import { countLineEnds } from '../../../util/decode-text.ts';
import { entryTooLarge } from './entry-size.ts';
import type { ScriptPart } from './script-splitter.ts';

/** No cluster accepts longer SQL, whatever its settings. */
const MAX_LENGTH = SETTINGS.entryBytes.max;

export interface Mark {
  readonly count: number;
  readonly length: number;
}

export class PartBuffer {
  readonly #parts: ScriptPart[] = [];
  /** Generated statements, which are not in the script. */
  readonly #added = new Set<ScriptPart>();
  #length = 0;

  get isEmpty(): boolean {
    return this.#parts.length === 0;
  }

  get onlyPragmas(): boolean {
    return this.#parts.every(({ text }) => pragmaAt(text) !== null);
  }

  /** Parts beyond the maximum size are counted but not stored. */
  push(part: ScriptPart): void {
    this.#length += part.text.length;
    if (this.#length <= MAX_LENGTH || this.isEmpty) this.#parts.push(part);
  }

  mark(): Mark {
    return { count: this.#parts.length, length: this.#length };
  }

  /** Inserts generated statements after the mark, before the first trigger. */
  add(statements: readonly string[], { count }: Mark): void {
    if (statements.length === 0) return;
    const trigger = this.#parts.findIndex(({ text }, at) => at >= count && isTrigger(text));
    const added = statements.map((text): ScriptPart => ({ kind: 'statement', text, line: 0 }));
    const rest = trigger < 0 ? [] : this.#parts.splice(trigger);
    for (const part of added) this.#added.add(part);
    for (const part of [...added, ...rest]) this.#parts.push(part);
  }

  /** Puts the parts since the mark between two more. */
  enclose({ count }: Mark, first: ScriptPart, last: ScriptPart): void {
    this.#parts.splice(count, 0, first);
    this.#parts.push(last);
  }

  rewindTo({ count, length }: Mark): void {
    this.#parts.length = count;
    this.#length = length;
  }

  join(): ScriptPart {
    const { line } = this.#parts.find((part) => !this.#added.has(part))!;
    if (this.#length > MAX_LENGTH) {
      return { kind: 'refused', text: '', line, error: entryTooLarge(this.#length, MAX_LENGTH) };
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
