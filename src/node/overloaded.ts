/** The `OVERLOADED` error for a node limit. */
import type { LimitName } from '../config/limits.ts';
import { QuorliteError } from '../util/error.ts';

export function overloaded(what: string, limit: LimitName): QuorliteError {
  return new QuorliteError('OVERLOADED', `${what} (limit ${limit})`, {
    hint: `retry later, reduce concurrency, or raise limits.${limit} on the node`,
  });
}
