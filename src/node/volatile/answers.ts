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
  readonly bySequence: Map<number, CommandOutcome>;

  /** Empty, or a copy. */
  constructor(original?: KeptAnswers) {
    this.base = original?.base ?? 1;
    this.bySequence = new Map(original?.bySequence);
  }

  /** The sender has every answer below `acknowledged`. */
  acknowledge(acknowledged: number, keeper: Dropping): void {
    const { base, bySequence } = this;
    if (acknowledged - base <= bySequence.size) {
      for (let sequence = base; sequence < acknowledged; sequence++) this.#drop(sequence, keeper);
    } else {
      for (const sequence of bySequence.keys())
        if (sequence < acknowledged) this.#drop(sequence, keeper);
    }
    this.base = acknowledged;
  }

  #drop(sequence: number, keeper: Dropping): void {
    const outcome = this.bySequence.get(sequence);
    if (outcome === undefined) return;
    this.bySequence.delete(sequence);
    keeper.drop(outcome);
  }

  /** Appends them to a snapshot. */
  write(out: ByteWriter): void {
    out.uint(this.base);
    out.uint(this.bySequence.size);
    for (const [sequence, outcome] of this.bySequence) {
      out.uint(sequence);
      writeOutcome(out, outcome);
    }
  }

  /** The opposite of `write`. */
  static read(input: ByteReader): KeptAnswers {
    const answers = new KeptAnswers();
    answers.base = input.uint();
    for (let left = input.uint(); left > 0; left--)
      answers.bySequence.set(input.uint(), readOutcome(input));
    return answers;
  }
}
