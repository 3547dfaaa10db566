/** Reads the schema for the SQL editor's completion. */
import type { StateMachine } from '../../../src/state-machine/contract.ts';

const SQL = `SELECT t.name, c.name FROM sqlite_schema t JOIN pragma_table_xinfo(t.name) c
  WHERE t.type IN ('table', 'view') AND c.hidden <> 1 ORDER BY t.rowid, c.cid`;
const MAX_COLUMNS = 2000;
const MAX_BYTES = 1_000_000;
const DEADLINE_MS = 1000;

/** Reads directly from a state machine, so that the run is not affected. Returns {} on failure. */
export function readSchema(machine: StateMachine): Record<string, string[]> {
  const tables: Record<string, string[]> = {};
  const limits = { maxRows: MAX_COLUMNS, maxBytes: MAX_BYTES, deadlineMs: DEADLINE_MS };
  try {
    for (const row of machine.readNow({ sql: SQL, ...limits })?.rows ?? []) {
      const [table, column] = row.map(String) as [string, string];
      tables[table] = [...(tables[table] ?? []), column];
    }
  } catch {
    // Completion is best effort.
    return {};
  }
  return tables;
}
