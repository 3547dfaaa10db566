/** What a target of the fuzzer is, and what it gets for each input. */
import type { Random } from '../../../src/runtime/virtual/random.ts';
import type { ErrorCode } from '../../../src/wire/error.ts';

/** Makes a damaged copy of a valid input. */
export type Mutator = (valid: Uint8Array, random: Random) => Uint8Array;

/** One input of a target. */
export interface Trial {
  readonly random: Random;
  /** Whether `input` has changed nothing so far: then the decoder has to accept. */
  readonly isIntact: boolean;
  /** `valid` as the decoder gets it: mutated, in most trials. */
  input(valid: Uint8Array, mutator?: Mutator): Uint8Array;
  /** The same for a text; `words` are put into it, too. */
  text(valid: string, words?: readonly string[]): string;
}

/** What a trial returns when the decoder has refused its input without throwing. */
export const REFUSED: unique symbol = Symbol('refused');

/** Runs a trial. It accepts by returning, refuses by `REFUSED` or a declared error; anything else that it throws is a finding. */
export type Attempt = (trial: Trial) => unknown;

/** A decoder under test. */
export interface Target {
  readonly name: string;
  /** Trials of one seed. */
  readonly trials: number;
  /** Codes of the errors that the decoder declares, or what tells them. */
  readonly refusals: readonly ErrorCode[] | ((error: unknown) => boolean);
  /** Which mutated inputs the decoder accepts, unless some are accepted and some refused. */
  readonly takes?: 'all' | 'none';
  /** Bytes that a trial may take whatever its input, where it opens engines. */
  readonly memoryBytes?: number;
  /** Makes what the trials of one seed share. */
  open(random: Random): Attempt | Promise<Attempt>;
}
