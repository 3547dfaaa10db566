/**
 * Prepares an error for the caller: adds the violated constraint and a hint, which the log does not
 * store, and replaces the stored wording.
 */
import type { SchemaSource } from '../../state-machine/contract.ts';
import { Constraints } from '../../state-machine/reads/constraints.ts';
import { reword } from '../../state-machine/replay/rewording.ts';
import { withDatabaseLimit, withHint } from '../../state-machine/validation/refusal-hints.ts';
import { amendError, type QuorliteError, withParsedDetails } from '../../util/error.ts';
import { parseSqliteError } from '../../util/sqlite-error-details.ts';

const known = new WeakMap<SchemaSource, Constraints>();

/** Returns the error as callers see it. Constraints and hints are looked up by the stored wording, so rewording comes last. */
export function explain(schema: SchemaSource | undefined, error: QuorliteError): QuorliteError {
  const hinted = withHint(withConstraint(schema, withParsedDetails(error, parseSqliteError)));
  return withDatabaseLimit(reword(hinted), schema?.ownLimit);
}

function withConstraint(schema: SchemaSource | undefined, error: QuorliteError): QuorliteError {
  if (schema === undefined || error.constraint === undefined) return error;
  let constraints = known.get(schema);
  if (constraints === undefined) known.set(schema, (constraints = new Constraints(schema)));
  const constraint = constraints.of(error);
  return constraint === error.constraint ? error : amendError(error, { constraint });
}
