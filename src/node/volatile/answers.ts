/**
 * The outcomes that one sender has not acknowledged. They take room by their number, not by how far their sequences lie apart:
 * anybody may begin a session here, at any sequence.
 */
import type { ByteReader, ByteWriter } from '../../wire/bytes.ts';
import { type CommandOutcome, readOutcome, writeOutcome } from '../../wire/result.ts';

/** Hears of outcomes that are not kept any more. */
export interface Dropping {
  drop(outcome: CommandOutcome): void;
}

/** See the file's comment. */
export class KeptAnswers {
  /** The first sequence that is not acknowledged. */
  base: number;
  /** Of the sequences from `#first` on without a gap, as nearly all are: a map costs a write three times as much. */
  readonly #run: CommandOutcome[];
  #first: number;
  readonly #others: Map<number, CommandOutcome>;

  /** Empty, or a copy. */
  constructor(original?: KeptAnswers) {
    this.base = original?.base ?? 1;
    this.#run = original ? [...original.#run] : [];
    this.#first = original ? original.#first : 1;
    this.#others = new Map(original ? original.#others : []);
  }

  get(sequence: number): CommandOutcome | undefined {
    const at = sequence - this.#first;
    return at >= 0 && at < this.#run.length ? this.#run[at] : this.#others.get(sequence);
  }

  /** `sequence` has none yet. */
  add(sequence: number, outcome: CommandOutcome): void {
    if (this.#run.length === 0) this.#first = sequence;
    if (sequence === this.#first + this.#run.length) this.#run.push(outcome);
    else this.#others.set(sequence, outcome);
  }

  /** All of them, each behind its sequence. */
  *entries(): Generator<[number, CommandOutcome]> {
    for (const [at, outcome] of this.#run.entries()) yield [this.#first + at, outcome];
    yield* this.#others;
  }

  /** The sender has every answer below `acknowledged`. */
  acknowledge(acknowledged: number, keeper: Dropping): void {
    const { base } = this;
    const dropped = this.#run.splice(0, acknowledged - this.#first);
    this.#first += dropped.length;
    for (const outcome of dropped) keeper.drop(outcome);
    if (acknowledged - base <= this.#others.size) {
      for (let sequence = base; sequence < acknowledged; sequence++) this.#drop(sequence, keeper);
    } else {
      for (const sequence of this.#others.keys())
        if (sequence < acknowledged) this.#drop(sequence, keeper);
    }
    this.base = acknowledged;
  }

  #drop(sequence: number, keeper: Dropping): void {
    const outcome = this.#others.get(sequence);
    if (outcome === undefined) return;
    this.#others.delete(sequence);
    keeper.drop(outcome);
  }

  /** Appends them to a snapshot. */
  write(out: ByteWriter): void {
    out.uint(this.base);
    out.uint(this.#run.length + this.#others.size);
    for (const [sequence, outcome] of this.entries()) {
      out.uint(sequence);
      writeOutcome(out, outcome);
    }
  }

  /** The opposite of `write`. */
  static read(input: ByteReader): KeptAnswers {
    const answers = new KeptAnswers();
    answers.base = input.uint();
    for (let left = input.uint(); left > 0; left--) answers.add(input.uint(), readOutcome(input));
    return answers;
  }
}
