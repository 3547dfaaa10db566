/** Divides the rewrite of some rows of a table into small writes (`state-machine/steps/engine-change/repairs.ts`). */
import { quotedName } from '../../sql/names.ts';
import type { CleaningStep } from '../../wire/cleaning.ts';
import type { SqlValue } from '../../wire/value.ts';

/** The rows that one write rewrites. */
const STEP_ROWS = 1000;
const FIRST_ROWID = -(2n ** 63n);
const LAST_ROWID = 2n ** 63n - 1n;

export interface Rewrite {
  readonly table: string;
  readonly column: string;
  /** Undefined if the table has no rowid, or no name for it. One write then rewrites all rows. */
  readonly rowid: string | undefined;
  /** SQL that is true for the rows that need it. */
  readonly condition: string;
}

type Query = (sql: string, params: SqlValue[]) => Promise<readonly (readonly SqlValue[])[]>;

/** Returns a row if any needs the rewrite. */
export function anyRowQuery({ table, condition }: Rewrite): string {
  return `SELECT 1 FROM ${quotedName(table)} NOT INDEXED WHERE ${condition} LIMIT 1`;
}

export async function* rewriteSteps(rewrite: Rewrite, query: Query): AsyncGenerator<CleaningStep> {
  const { table, column, rowid, condition } = rewrite;
  if (rowid === undefined) {
    // A large table can exceed the deadline of a read.
    const found = await query(anyRowQuery(rewrite), []).catch(() => null);
    if (found?.length !== 0) yield { kind: 'rewrite', table, after: [column] };
    return;
  }
  const part = `SELECT ${rowid} AS id, ${condition} AS found FROM ${quotedName(table)} NOT INDEXED
    WHERE ${rowid} >= ? ORDER BY 1 LIMIT ${STEP_ROWS}`;
  for (let first = FIRST_ROWID; first <= LAST_ROWID;) {
    const rows = await query(`SELECT CAST(max(id) AS TEXT), max(found) FROM (${part})`, [first]);
    const [last, isFound] = rows[0] as [string | null, number | null];
    if (last === null) return;
    if (isFound) yield { kind: 'rewrite', table, after: [column, rowid, `${first}`, last] };
    first = BigInt(last) + 1n;
  }
}
