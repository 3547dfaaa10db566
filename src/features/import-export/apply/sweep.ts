/**
 * Deletes an import's leftover and replaced tables, a bounded amount per command. A plain DROP
 * TABLE would hold all pages of a table in memory for its rollback.
 */
import type { Trusted } from '../../../../wasm/sqlite/trusted.ts';
import { quotedName } from '../../../sql/names.ts';
import { rowidName } from '../../../sql/rowid-name.ts';
import type { CommandContext } from '../../../state-machine/database/executor.ts';
import type { Sliced, TimeSlicer } from '../../../state-machine/time-slicing.ts';
import { JOURNAL, type Sweep } from '../../../wire/import-steps.ts';
import * as Since from '../../../wire/since.ts';
import { readJournal } from './journal.ts';

const ROWS_MAX = 4000;
/** Cost of dropping a table, in rows. */
const TABLE_ROWS = 100;
const PAGES_MAX = 1000;
/** Bounds the bytes that one statement can delete. */
const STATEMENT_BYTES = 32 * 1024 * 1024;
const LEFT = `SELECT name FROM sqlite_schema WHERE type = 'table' AND name GLOB '${JOURNAL}*' ORDER BY name DESC`;

/** The fields of `CommandContext` that `sweep` uses. An export also sweeps, on a copy of its pages. */
interface Sweeper extends Pick<CommandContext, 'writer' | 'level'> {
  readonly settings: Pick<CommandContext['settings'], 'valueBytes'>;
  readonly slicer: Pick<TimeSlicer, 'due'>;
}

/**
 * Returns the table that it stopped at, or nothing when it has finished. The journal is dropped
 * last.
 */
export function* sweep(
  context: Sweeper,
  sql: Trusted,
  { id }: Pick<Sweep, 'id'>,
): Sliced<[string, number][]> {
  if (readJournal(sql)?.id !== id) return [];
  sql.run(`UPDATE ${JOURNAL} SET state = 'discarded' WHERE state = 'loading'`);
  const freePages = (): number => sql.run<[number]>('PRAGMA freelist_count')[0]![0];
  const enough = freePages() + PAGES_MAX;
  const rowsPerStatement = Math.min(
    ROWS_MAX,
    // From level 3 a command that exceeds its memory runs again as a long write, so the bound can be generous.
    Math.ceil(
      ((context.level >= Since.longWrites ? 6 : 1) * STATEMENT_BYTES) / context.settings.valueBytes,
    ),
  );
  let rows = 0;
  for (const [table] of sql.run<[string]>(LEFT)) {
    const statement = sql.prepare(deleteSome(sql, table, rowsPerStatement));
    try {
      for (let deleted = 1; deleted > 0 && table !== JOURNAL; rows += deleted) {
        if (rows >= ROWS_MAX || freePages() >= enough) return [[table, rows]];
        statement.step();
        statement.reset();
        deleted = context.writer.changes();
        if (context.slicer.due()) yield;
      }
    } finally {
      statement.finalize();
    }
    sql.run(`DROP TABLE ${quotedName(table)}`);
    rows += TABLE_ROWS;
  }
  return [];
}

function deleteSome(sql: Trusted, table: string, count: number): string {
  const namesIn = (pragma: string): string[] =>
    sql.run<[string]>(`SELECT name FROM pragma_${pragma}(?)`, table).flat();
  // A table WITHOUT ROWID is its own index.
  const key = namesIn('index_info').map(quotedName).join() || rowidName(namesIn('table_xinfo'));
  const all = `DELETE FROM ${quotedName(table)}`;
  return key
    ? `${all} WHERE (${key}) IN (SELECT ${key} FROM ${quotedName(table)} NOT INDEXED LIMIT ${count})`
    : all;
}
