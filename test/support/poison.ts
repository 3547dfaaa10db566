/**
 * Helpers that apply malicious input to three replicas, which must reach the same state. A test
 * file closes `trio` after each test.
 */
import { expect } from 'vitest';
import type { Operation } from '../../src/wire/operation.ts';
import type { CommandOutcome, StatementResult } from '../../src/wire/result.ts';
import { execute, type TestCommand } from './entries.ts';
import { Trio } from './trio.ts';

/** The replicas of the current test. */
export let trio: Trio;

/** Uses custom replicas instead of those of `start`. */
export function startWith(replicas: Trio): void {
  trio = replicas;
}

/** Creates three replicas at the newest feature level and runs the `setup` statements. */
export function start(...setup: readonly string[]): void {
  trio = new Trio(7);
  trio.raise();
  trio.apply({ op: 'batch', sql: setup.join(';\n'), atomic: true });
}

/** The error code of each outcome, or 'ok'. */
export function codes(outcomes: readonly CommandOutcome[]): string[] {
  return outcomes.map((outcome) => (outcome.ok ? 'ok' : outcome.error.code));
}

/** Applies commands and returns their codes. A string is applied as `execute`. */
export function send(...commands: readonly (string | Operation | TestCommand)[]): string[] {
  return codes(
    trio.apply(...commands.map((one) => (typeof one === 'string' ? execute(one) : one))),
  );
}

/** Runs a SELECT as a write, so that the rows of all three replicas are compared. */
export function select(sql: string): unknown {
  const [outcome] = trio.apply(execute(sql));
  if (!outcome?.ok) throw outcome?.error;
  return (outcome.result as { result: StatementResult }).result.rows;
}

/** Changes cluster settings. */
export function setting(patch: { readonly [name: string]: number }): void {
  expect(codes(trio.apply({ op: 'settings', patch }))).toEqual(['ok']);
}

/** Asserts that a valid command still succeeds, and that all replicas are equal. */
export function expectAlive(): void {
  expect(
    send('CREATE TABLE IF NOT EXISTS alive (x)', 'INSERT INTO alive VALUES (random())'),
  ).toEqual(['ok', 'ok']);
  const dumps = trio.dumps();
  expect(dumps[1]).toEqual(dumps[0]);
  expect(dumps[2]).toEqual(dumps[0]);
}
