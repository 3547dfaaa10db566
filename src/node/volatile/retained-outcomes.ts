/**
 * The outcomes that one sender has not acknowledged. Memory use depends on their number, not on the
 * range of their sequence numbers, because any client may start a session at any sequence.
 */
import { setResult } from '../../state-machine/modules/cache/rules.ts';
import type { ByteReader, ByteWriter } from '../../wire/bytes.ts';
import { type CommandOutcome, readOutcome, writeOutcome } from '../../wire/result.ts';

/**
 * The outcome of a write. Most are stored as just the version that they set, which needs no
 * allocation.
 */
export type Answer = CommandOutcome | number;

export function outcomeOf(answer: Answer, index: number): CommandOutcome {
  if (typeof answer !== 'number') return answer;
  return { ok: true, index, result: { type: 'statement', result: setResult(answer) } };
}

/** Notified of each outcome that is discarded. */
export interface Dropping {
  drop(answer: Answer): void;
}

export class RetainedOutcomes {
  /** The first sequence that is not acknowledged. */
  base: number;
  /**
   * The contiguous sequences from `#first`, which is nearly all of them. A map would triple the
   * cost of a write.
   */
  #run: Answer[];
  #first: number;
  /** Created on demand, because each idempotency key has an instance of this class. */
  #others: Map<number, Answer> | undefined;

  /** Copies `original` if it is given. */
  constructor(original?: RetainedOutcomes) {
    this.base = original?.base ?? 1;
    this.#run = original ? [...original.#run] : [];
    this.#first = original ? original.#first : 1;
    if (original && original.#others !== undefined) this.#others = new Map(original.#others);
  }

  get(sequence: number): Answer | undefined {
    const at = sequence - this.#first;
    return at >= 0 && at < this.#run.length ? this.#run[at] : this.#others?.get(sequence);
  }

  /** `sequence` must not have an outcome yet. */
  add(sequence: number, answer: Answer): void {
    if (this.#run.length === 0) {
      this.#first = sequence;
      // `push` would reserve memory for many more.
      this.#run = [answer];
    } else if (sequence === this.#first + this.#run.length) this.#run.push(answer);
    else (this.#others ??= new Map()).set(sequence, answer);
  }

  *entries(): Generator<[number, Answer]> {
    for (const [at, answer] of this.#run.entries()) yield [this.#first + at, answer];
    yield* this.#others ?? [];
  }

  /** Discards the outcomes below `acknowledged`. */
  acknowledge(acknowledged: number, keeper: Dropping): void {
    const { base } = this;
    const dropped = this.#run.splice(0, acknowledged - this.#first);
    this.#first += dropped.length;
    for (const answer of dropped) keeper.drop(answer);
    this.base = acknowledged;
    if (this.#others === undefined) return;
    if (acknowledged - base <= this.#others.size) {
      for (let sequence = base; sequence < acknowledged; sequence++) this.#drop(sequence, keeper);
    } else {
      for (const sequence of this.#others.keys())
        if (sequence < acknowledged) this.#drop(sequence, keeper);
    }
  }

  #drop(sequence: number, keeper: Dropping): void {
    const answer = this.#others?.get(sequence);
    if (answer === undefined) return;
    this.#others?.delete(sequence);
    keeper.drop(answer);
  }

  /** Serializes the outcomes for a snapshot. */
  write(out: ByteWriter): void {
    out.uint(this.base);
    out.uint(this.#run.length + (this.#others?.size ?? 0));
    for (const [sequence, answer] of this.entries()) {
      out.uint(sequence);
      out.uint(typeof answer === 'number' ? answer : 0);
      if (typeof answer !== 'number') writeOutcome(out, answer);
    }
  }

  static read(input: ByteReader): RetainedOutcomes {
    const answers = new RetainedOutcomes();
    answers.base = input.uint();
    for (let left = input.uint(); left > 0; left--)
      answers.add(input.uint(), input.uint() || readOutcome(input));
    return answers;
  }
}
