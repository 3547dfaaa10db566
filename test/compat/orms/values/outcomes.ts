/** Records what a list of cases does on one database. It imports no test runner, so another process can use it. */
import { inspect } from 'node:util';

/** The printed result of each case, and the stored rows after a write. */
export type Outcomes = { [name: string]: string };

export interface Case<Db> {
  readonly name: string;
  readonly writes: boolean;
  run(db: Db): PromiseLike<unknown>;
}

export interface Subject<Db> {
  /** Runs a case directly, or in a transaction or batch. */
  run(one: Case<Db>): PromiseLike<unknown>;
  /** Restores the rows with which every case starts. */
  reset(): PromiseLike<unknown>;
  stored(): PromiseLike<unknown>;
}

/** Starts the outcome of a case that failed with the expected advice. */
export const REFUSED = 'refused';
export const FAILS = 'fails';

/** The type and exact content of a column. SQLite's versions print a REAL differently. */
export function storedForm(column: string): string {
  return `typeof(${column}) || ' ' || iif(typeof(${column}) = 'real', printf('%.15g', ${column}), quote(${column}))`;
}

export function printed(value: unknown): string {
  return inspect(value, { depth: null, breakLength: Infinity, compact: true, sorted: true });
}

/** A failed write must leave the rows unchanged. */
export async function outcomesOf<Db>(
  cases: readonly Case<Db>[],
  subject: Subject<Db>,
  advice?: RegExp,
): Promise<Outcomes> {
  await subject.reset();
  const initial = printed(await subject.stored());
  const outcomes: Outcomes = {};
  for (const one of cases) {
    let outcome: string;
    try {
      outcome = printed(await subject.run(one));
    } catch (error) {
      const { message, cause } = error as Error;
      outcome = advice?.test(`${message} ${(cause as Error)?.message}`) ? REFUSED : FAILS;
    }
    const stored = one.writes ? printed(await subject.stored()) : initial;
    outcomes[one.name] = stored === initial ? outcome : `${outcome}, stores ${stored}`;
    if (stored !== initial) await subject.reset();
  }
  return outcomes;
}

/** The cases whose outcomes differ, as `{ name: [actual, expected] }`. */
export function differences(actual: Outcomes, expected: Outcomes): object {
  const different = Object.keys(actual).filter((name) => actual[name] !== expected[name]);
  return Object.fromEntries(different.map((name) => [name, [actual[name], expected[name]]]));
}
