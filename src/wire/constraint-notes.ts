/**
 * How a remote client gets to know which constraint its write broke. The encoding of errors, which the log and
 * checkpoints share, has no room for that, and a client cannot ask the schema. Clients that know no notes leave them
 * unread.
 *
 *     list of { uint 0 the outcome's own error, else 1 + position of the statement that failed; text constraint as JSON }
 */
import type { ByteReader, ByteWriter } from './bytes.ts';
import type { Constraint } from './constraint.ts';
import { amendError, type QuorliteError } from './error.ts';
import { readJsonText } from './json-text.ts';
import { type CommandOutcome, failureOf } from './result.ts';

/** Calls `map` for each error of an outcome; 0 is its own, 1 that of the first statement. */
export function mapErrors(
  outcome: CommandOutcome,
  map: (error: QuorliteError, place: number) => QuorliteError,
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

/** Appends the notes behind an outcome; nothing when there are none. */
export function writeConstraintNotes(out: ByteWriter, outcome: CommandOutcome): void {
  if (failureOf(outcome) === null) return;
  const notes: (readonly [place: number, constraint: Constraint])[] = [];
  mapErrors(outcome, (error, place) => {
    if (error.constraint !== undefined) notes.push([place, error.constraint]);
    return error;
  });
  if (notes.length === 0) return;
  out.uint(notes.length);
  for (const [place, constraint] of notes) {
    out.uint(place);
    out.text(JSON.stringify(constraint));
  }
}

/** `outcome` with the notes between `input` and `end`, if there are any. */
export function readConstraintNotes(
  input: ByteReader,
  end: number,
  outcome: CommandOutcome,
): CommandOutcome {
  if (input.at >= end) return outcome;
  const notes = new Map<number, Constraint>();
  for (let left = input.uint(); left > 0; left--) {
    notes.set(input.uint(), readJsonText(input));
  }
  return mapErrors(outcome, (error, place) => {
    const constraint = notes.get(place);
    return constraint === undefined ? error : amendError(error, { constraint });
  });
}
