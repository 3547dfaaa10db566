/** What an `OVERLOADED` error says when a limit of a node is reached. */
import type { LimitName } from '../config/limits.ts';
import { QuorliteError } from '../wire/error.ts';

/** This node has no room for more of `what` at a time; `limit` says how much it has. */
export function overloaded(what: string, limit: LimitName): QuorliteError {
  return new QuorliteError('OVERLOADED', `${what} (limit ${limit})`, {
    hint: `retry later, reduce concurrency, or raise limits.${limit} on the node`,
  });
}
