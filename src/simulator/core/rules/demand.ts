/**
 * Rule assertions. They throw `Violation`, whereas a failed assertion in the core counts as a
 * crash.
 */
import { Violation } from '../../contract.ts';

export function demand(holds: unknown, message: string | (() => string)): asserts holds {
  if (!holds) throw new Violation(typeof message === 'function' ? message() : message);
}
