/** Decides whether the console must run a script as one transaction. */
import { callsCounter } from '../../../src/client/connection-state.ts';
import { RebuildFinder, tableChangeAt } from '../../../src/state-machine/rebuilds.ts';
import { mayRead } from '../../../src/wire/may-read.ts';

/**
 * True if the script rebuilds a table, or reads a counter such as `last_insert_rowid()` after a
 * write. Separate calls would lose rows or store 0.
 */
export function needsTransaction(statements: readonly string[]): boolean {
  const rebuilds = new RebuildFinder();
  let hasWritten = false;
  for (const [position, sql] of statements.entries()) {
    if (rebuilds.add(position, tableChangeAt(sql)).length > 0) return true;
    if (hasWritten && callsCounter(sql)) return true;
    hasWritten ||= !mayRead(sql);
  }
  return false;
}
