/**
 * Sends violated constraints to remote clients as a trailer after the outcome. The error encoding
 * is shared with the log and checkpoints and has no field for them, and a client cannot look up the
 * schema. A client may ignore the trailer.
 *
 *     list of { uint position, text constraint as JSON }
 *
 * Position 0 is the outcome's own error, and n + 1 is statement n. An outcome without errors may have an empty list, followed by
 * the bytes of its database as a uint.
 */

import type { Constraint } from '../../util/constraint.ts';
import { amendError, type QuorliteError } from '../../util/error.ts';
import type { ByteReader, ByteWriter } from '../bytes.ts';
import { readJsonText } from '../json-text.ts';
import { type CommandOutcome, failureOf } from '../result.ts';

/** Calls `map` for each error of an outcome, with its position as defined above. */
export function mapErrors(
  outcome: CommandOutcome,
  map: (error: QuorliteError, position: number) => QuorliteError,
): CommandOutcome {
  if (!outcome.ok) {
    const error = map(outcome.error, 0);
    return error === outcome.error ? outcome : { ...outcome, error };
  }
  const { result } = outcome;
  if (result.type !== 'statements' || !result.results.some((one) => 'error' in one)) return outcome;
  const results = result.results.map((one, i) =>
    'error' in one ? { error: map(one.error, i + 1) } : one,
  );
  return { ...outcome, result: { ...result, results } };
}

/** Writes nothing if no error has a constraint, and the size is not given. */
export function writeConstraintTrailer(
  out: ByteWriter,
  outcome: CommandOutcome,
  databaseBytes?: number,
): void {
  if (failureOf(outcome) === null) {
    if (databaseBytes === undefined) return;
    out.uint(0);
    out.uint(databaseBytes);
    return;
  }
  const notes: (readonly [place: number, constraint: Constraint])[] = [];
  mapErrors(outcome, (error, position) => {
    if (error.constraint !== undefined) notes.push([position, error.constraint]);
    return error;
  });
  if (notes.length === 0) return;
  out.uint(notes.length);
  for (const [position, constraint] of notes) {
    out.uint(position);
    out.text(JSON.stringify(constraint));
  }
}

/** Adds the constraints from the trailer, if there is one, to the errors of `outcome`. */
export function readConstraintTrailer(
  input: ByteReader,
  end: number,
  outcome: CommandOutcome,
): CommandOutcome {
  if (input.at >= end) return outcome;
  const notes = new Map<number, Constraint>();
  for (let left = input.uint(); left > 0; left--) {
    notes.set(input.uint(), readJsonText(input));
  }
  return mapErrors(outcome, (error, position) => {
    const constraint = notes.get(position);
    return constraint === undefined ? error : amendError(error, { constraint });
  });
}
