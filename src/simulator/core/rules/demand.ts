/** How a rule fails: otherwise than an assertion of the core itself, which is a crash. */
import { Violation } from '../../contract.ts';

/** Throws a `Violation` unless the rule `holds`. */
export function demand(holds: unknown, message: string | (() => string)): asserts holds {
  if (!holds) throw new Violation(typeof message === 'function' ? message() : message);
}
