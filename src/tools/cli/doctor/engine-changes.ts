/** Reports the indexes and stored generated columns that are outdated after an engine change. */
import type { Client } from '../../../client/contract.ts';
import { quotedName } from '../../../sql/names.ts';
import { storedColumnsOf, TABLES_WITH_STORED_COLUMNS } from '../../../sql/stored-columns.ts';
import { MAIN, MAIN_ID } from '../../../wire/databases.ts';
import { type Target, withClient } from '../connection.ts';
import { reasonOf } from '../errors.ts';
import { listChecked } from '../exceeded-limits.ts';
import type { Survey } from '../survey/survey.ts';
import { type Finding, finding } from './finding.ts';

export async function checkEngineChanges({ best }: Survey, target: Target): Promise<Finding[]> {
  const { staleIndexes = [], staleColumns = [] } = best.status.engines ?? {};
  if (staleIndexes.length + staleColumns.length === 0) return [];
  return withClient(target, async (db, { timeoutMs }) => {
    const hasOthers = [...staleIndexes, ...staleColumns].some((id) => id !== MAIN_ID);
    const listed = hasOthers ? await listChecked(db.databases, { timeoutMs }).catch(() => []) : [];
    const nameOf = (id: number): string =>
      id === MAIN_ID ? MAIN : (listed.find((one) => one.id === id)?.name ?? `#${id}`);
    const findings = staleIndexes.map((id) =>
      finding(
        'indexes',
        'fail',
        `${nameOf(id)} has an index from another SQLite that was not rebuilt, so the statements that use it fail`,
        "their error and the leader's log name the index. Delete any duplicates, and run REINDEX on it, through the application's driver if that replaces one of its functions",
      ),
    );
    for (const name of staleColumns.map(nameOf)) {
      const unchecked = (error: unknown): Finding[] => [
        finding('columns', 'warn', `${name} cannot be checked: ${reasonOf(error)}`),
      ];
      findings.push(...(await checkColumns(db, name, timeoutMs).catch(unchecked)));
    }
    return findings;
  });
}

/** The leader repeats its check only rarely, and its status names no table. */
async function checkColumns(
  client: Client,
  database: string,
  timeoutMs: number | undefined,
): Promise<Finding[]> {
  const db = client.database(database);
  const findings: Finding[] = [];
  for (const [table, sql] of (await db.queryRaw(TABLES_WITH_STORED_COLUMNS, [], { timeoutMs }))
    .rows) {
    for (const { name, condition, query } of storedColumnsOf(String(table), String(sql))) {
      const { rows } = await db.queryRaw(query, [], { timeoutMs }).catch((error) => {
        // The column needs an application's function.
        if (error.code === 'SQL_ERROR') return { rows: [] };
        throw error;
      });
      if (rows.length === 0) continue;
      findings.push(
        finding(
          'columns',
          'warn',
          `in ${database}, the stored generated column ${table}.${name} has values that this SQLite computes differently`,
          `to compute them again, assign any ordinary column to itself: UPDATE ${quotedName(String(table))} SET COLUMN = COLUMN WHERE ${condition}`,
        ),
      );
    }
  }
  return findings;
}
