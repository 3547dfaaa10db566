/**
 * Finds imported views and triggers that do not work. SQLite validates them only when it compiles a
 * statement that uses them.
 */

import { quotedName } from '../../sql/names.ts';
import { Tokens } from '../../sql/tokenizer.ts';
import type { QuorliteError } from '../../util/error.ts';
import type { ClusterClient } from '../cluster-client.ts';
import type { Definition } from '../plan/survey.ts';

/** Returns a note for each broken object. Writes nothing. */
export async function probe(
  cluster: ClusterClient,
  schema: readonly Definition[],
): Promise<string[]> {
  const notes = new Set<string>();
  for (const object of schema) {
    const { type, table } = object;
    try {
      if (type === 'view') await cluster.rows(`SELECT * FROM ${quotedName(table)} LIMIT 0`);
      if (type === 'trigger')
        await cluster.rows(`EXPLAIN QUERY PLAN ${await firingWrite(cluster, object)}`);
    } catch (error) {
      const { code, message } = error as QuorliteError;
      if (!code.startsWith('SQL_')) throw error;
      if (type === 'view') notes.add(`view ${table} cannot be read: ${message}`);
      else if (code === 'SQL_ERROR')
        notes.add(`writes that fire triggers of ${table} fail: ${message}`);
    }
  }
  return [...notes];
}

async function firingWrite(cluster: ClusterClient, { sql, table }: Definition): Promise<string> {
  const name = quotedName(table);
  for (
    const tokens = new Tokens(sql);
    tokens.token !== '' && !tokens.take('UPDATE');
    tokens.next()
  ) {
    if (tokens.take('INSERT')) return `INSERT INTO ${name} DEFAULT VALUES`;
    if (tokens.take('DELETE')) return `DELETE FROM ${name}`;
  }
  const columns = (await cluster.columnsOf(table)) ?? [];
  return `UPDATE ${name} SET ${columns.map((column) => `${quotedName(column.name)} = NULL`)}`;
}
