/** Refuses a replacement of a table's rows that would change the meaning of rows in other tables, or delete them. */
import { foldCase, quotedName } from '../../../../sql/names.ts';
import { Tokens } from '../../../../sql/tokenizer.ts';
import { QuorliteError } from '../../../../util/error.ts';
import { objectKey } from '../../../../wire/import-steps.ts';
import type { ClusterClient } from '../cluster-client.ts';
import type { Source } from '../source.ts';
import type { LiveSchema } from './survey.ts';

/** Each child table of ?1, with a column that it refers to and its own column. */
const REFERENCES = `SELECT t.name, ifnull(k."to", p.name), k."from"
  FROM sqlite_schema AS t, pragma_foreign_key_list(t.name) AS k
  LEFT JOIN pragma_table_info(?1) AS p ON p.pk = k.seq + 1
  WHERE t.type = 'table' AND t.rootpage > 0 AND k."table" = ?1 COLLATE NOCASE AND t.name <> ?1 COLLATE NOCASE`;

/** Throws `CONFLICT`. */
export async function checkReplacedRows(
  cluster: ClusterClient,
  live: LiveSchema,
  table: string,
  { preview, filledColumns }: Pick<Source, 'preview' | 'filledColumns'>,
): Promise<void> {
  refuseDeletingTriggers(live, table);
  const filled = new Set([...filledColumns!].map(foldCase));
  const complete = preview!.columns
    .map(({ name }) => name)
    .filter((name) => !filled.has(foldCase(name)));
  const given = [...complete, ...(await cluster.generatedOf(table))];
  const isGiven = new Set(given.map(foldCase));
  const references = await cluster.rows<[string, string | null, string]>(REFERENCES, table);
  for (const [child, key, column] of references) {
    if (key === null || isGiven.has(foldCase(key))) continue;
    const query = `SELECT 1 FROM ${quotedName(child)} WHERE ${quotedName(column)} NOTNULL LIMIT 1`;
    if ((await cluster.rows(query)).length === 0) continue;
    // Generated keys could satisfy the foreign key, but belong to other rows.
    throw refusal(
      `rows of ${child} refer to ${table}(${key}), but the file lacks that column, or its value in some row`,
      'give every row of the file its value in that column',
    );
  }
}

/** Such a trigger acts like ON DELETE CASCADE, also for rows that the file brings back. Search indexes are refilled. */
function refuseDeletingTriggers(live: LiveSchema, table: string): void {
  for (const trigger of live.values()) {
    if (trigger.type !== 'trigger' || foldCase(trigger.table) !== foldCase(table)) continue;
    const tokens = new Tokens(trigger.sql);
    if (!tokens.pass('DELETE', 'ON')) continue;
    while (tokens.pass('DELETE', 'FROM')) {
      const other = live.get(objectKey('table', tokens.name()));
      if (other?.module !== null || foldCase(other.name) === foldCase(table)) continue;
      throw refusal(
        `replacing the rows of ${table} would fire trigger ${trigger.name}, which deletes rows of ${other.name}`,
        `if you want that, delete the rows of ${table} and append the file; otherwise drop the trigger first`,
      );
    }
  }
}

function refusal(message: string, remedy: string): QuorliteError {
  return new QuorliteError('CONFLICT', message, {
    retryable: false,
    hint: `${remedy}; nothing was imported`,
  });
}
