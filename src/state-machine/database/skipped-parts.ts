/**
 * The statements of a batch, or the migrations, that have failed and rolled back the entry's transaction. The command then
 * runs again without them, and so does everything before it in the entry.
 */

import type { QuorliteError } from '../../util/error.ts';
import * as Since from '../../wire/since.ts';

/** Limit on the statements that run again for one command. The number is quadratic otherwise. */
const RERUNS_MAX = 100_000;

export class SkippedParts {
  /** By position in the command. Null until a part has failed. */
  errors: Map<number, QuorliteError> | null = null;
  readonly #maxReruns: number;
  #reruns = 0;

  constructor(level: number) {
    this.#maxReruns = level >= Since.cleanRollbacks ? RERUNS_MAX : Infinity;
  }

  get count(): number {
    return this.errors?.size ?? 0;
  }

  get mayRerun(): boolean {
    return this.#reruns < this.#maxReruns;
  }

  add(ordinal: number, part: number, error: QuorliteError): void {
    this.errors ??= new Map();
    this.errors.set(part, error);
    this.#reruns += ordinal + part;
  }
}
