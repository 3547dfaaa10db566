/** Reports which statement of a migration a trial is running. */
import type { Sliced } from '../time-slicing.ts';
import type { CommandContext } from './executor.ts';
import { beginOfNext, endOfNext } from './next-statement.ts';

/** The characters of a name or a statement that are reported. */
const MAX_LENGTH = 500;

export interface MigrationProgress {
  readonly name: string;
  /** The running statement, counted from 1, and the number of all. */
  readonly statement: number;
  readonly statements: number;
  /** The start of that statement, with its values. */
  readonly sql: string;
}

export type MigrationListener = (progress: MigrationProgress) => void;

/** Returns the `beforeStatement` of `runScript`, or undefined outside a trial. */
export function* progressReporter(
  context: CommandContext,
  name: string,
  sql: string,
): Sliced<((position: number, from: number) => void) | undefined> {
  const { onMigration } = context;
  if (onMigration === undefined) return undefined;
  const ends: number[] = [];
  for (let from = yield* beginOfNext(context, sql, 0); from < sql.length;) {
    ends.push(yield* endOfNext(context, sql, from));
    from = yield* beginOfNext(context, sql, ends.at(-1)!);
    if (context.slicer.due()) yield;
  }
  return (position, from) =>
    onMigration({
      name: name.slice(0, MAX_LENGTH),
      statement: position + 1,
      statements: ends.length,
      sql: sql.slice(from, Math.min(ends[position] ?? from, from + MAX_LENGTH)),
    });
}
