/** What became of a run of the simulator, and the three ways in which it can fail. */
import { Violation } from './contract.ts';

/**
 * `safety`: a promise was broken. `liveness`: the healed cluster does not get on. `crash`: a node stopped without a cause,
 * or code threw what nobody expects.
 */
export type FailureKind = 'crash' | 'safety' | 'liveness';

/** What broke. */
export interface Failure {
  readonly kind: FailureKind;
  readonly message: string;
}

/** How often something happened, by its name. */
export type Counts = { readonly [what: string]: number };

/** Whole nodes with SQL, files and clients, or bare consensus cores. */
export type RunKind = 'node' | 'core';

/** One seed. */
export interface RunResult {
  readonly seed: number;
  readonly kind: RunKind;
  /** The swarm options that the seed stands for, as JSON. */
  readonly options: object;
  /** Of everything that happened: the same for one seed on every runtime. */
  readonly traceHash: string;
  readonly counts: Counts;
  readonly failure: Failure | null;
}

/** Something that must come about on a healed cluster did not. */
export class Standstill extends Error {
  override readonly name = 'Standstill';
}

/** The failure that a thrown value stands for. */
export function failureOf(error: unknown): Failure {
  if (error instanceof Violation) return { kind: 'safety', message: error.message };
  if (error instanceof Standstill) return { kind: 'liveness', message: error.message };
  return { kind: 'crash', message: stackOf(error) };
}

function stackOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  const { message, stack = '', cause } = error;
  const own = stack.includes(message) ? stack : `${message}\n${stack}`;
  return cause === undefined ? own : `${own}\ncaused by ${stackOf(cause)}`;
}
