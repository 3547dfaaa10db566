/**
 * Validates staged tables before publishing: row counts match the input, and foreign keys resolve.
 * The checks are reads over bounded row ranges, so they do not block writes.
 */

import { foldCase, quotedName } from '../../../../sql/names.ts';
import { Tokens } from '../../../../sql/tokenizer.ts';
import { badRequest, QuorliteError } from '../../../../util/error.ts';
import { objectKey, STAGED, STAGED_SCHEMA } from '../../../../wire/import-steps.ts';
import type { SqlValue } from '../../../../wire/value.ts';
import type { ClusterClient } from '../cluster-client.ts';
import type { Plan } from '../plan/plan.ts';
import { layoutOf } from './layout.ts';

const WINDOW_ROWS = 20_000;

/** One column of a foreign key, as returned by `foreign_key_list`. */
type KeyColumn = [id: number, parent: string, from: string, to: string | null];

/** Counts rows by case-folded table name. Throws `CORRUPT` for unexplained missing rows. */
export async function countStaged(
  cluster: ClusterClient,
  plan: Plan,
  isFromFile: boolean,
): Promise<Map<string, number>> {
  const counts = new Map<string, number>();
  for (const [table, { name, plainRows, mayMerge }] of plan.survey.tallies) {
    if (plan.routeOf(table) !== 'staged') continue;
    let count = 0;
    for await (const [rows, bounds] of windowsOf(cluster, STAGED + table, plainRows)) {
      count += await cluster.number(`SELECT count(*) FROM ${rows}`, ...bounds);
    }
    counts.set(table, count);
    const definition = plan.survey.objects.get(objectKey('table', table))?.sql ?? '';
    if (count === plainRows || mayMerge) continue;
    if (new Tokens(definition).pass('ON', 'CONFLICT')) {
      // SQLite would drop the same rows of a script, but it reads all rows of a file.
      if (!isFromFile) continue;
      throw badRequest(
        `table ${name} would lose ${plainRows - count} of its ${plainRows} rows, because they violate a constraint with ON CONFLICT`,
        "find them with sqlite3's PRAGMA integrity_check, and correct them",
      );
    }
    throw new QuorliteError(
      'CORRUPT',
      `table ${name} has ${plainRows} rows in the input, but ${count} were loaded`,
    );
  }
  return counts;
}

/**
 * A table without its rowids is numbered from 1, so an index of it is right if it has exactly those rowids. Throws
 * `BAD_REQUEST` otherwise. `counts` is the result of `countStaged`.
 */
export async function checkIndexedRowids(
  cluster: ClusterClient,
  plan: Plan,
  counts: ReadonlyMap<string, number>,
): Promise<void> {
  for (const { index, table } of plan.doubtfulIndexes) {
    const shadow = plan.countedBy(index);
    const rows = counts.get(foldCase(table)) ?? 0;
    const of = (term: string): string => `(SELECT ${term} FROM ${quotedName(STAGED + shadow)})`;
    const hasNoGaps = `SELECT ${of('min(rowid)')} = 1 AND ${of('max(rowid)')} = ?`;
    if (counts.get(shadow) === rows && (await cluster.number(hasNoGaps, rows))) continue;
    throw badRequest(
      `the input omits the rowids of ${table}, so ${index} could refer to the wrong rows`,
      `import the SQLite file or the output of .dump --preserve-rowids, or exclude ${index} and its triggers with \`skip\``,
    );
  }
}

/** Throws `SQL_CONSTRAINT` for a dangling row in a new table or a replaced parent's child. */
export async function checkForeignKeys(cluster: ClusterClient, plan: Plan): Promise<void> {
  const staged = await cluster.rows<[string, string]>(
    `SELECT name, keys FROM ${STAGED_SCHEMA} WHERE keys <> '[]'`,
  );
  for (const [table, keys] of staged) {
    if (plan.withheld.has(objectKey('table', table))) continue;
    for (const key of byId(JSON.parse(keys))) await checkKey(cluster, plan, table, key);
  }
  if (plan.replaced.size === 0) return;
  for (const [object, { type, name, sql }] of plan.live) {
    if (type !== 'table' || plan.replaced.has(object) || !/references/i.test(sql)) continue;
    const columns = await cluster.rows<KeyColumn>(
      'SELECT id, "table", "from", "to" FROM pragma_foreign_key_list(?)',
      name,
    );
    const touched = columns.filter(([, parent]) => plan.replaced.has(objectKey('table', parent)));
    for (const key of byId(touched)) await checkKey(cluster, plan, name, key);
  }
}

/** Whether staged rows may refer to deferred rows, which postpones the key check. */
export async function refersToDeferred(cluster: ClusterClient, plan: Plan): Promise<boolean> {
  const parents = await cluster.rows<[string, string]>(
    `SELECT name, value ->> 1 FROM ${STAGED_SCHEMA}, json_each(keys)`,
  );
  return parents.some(
    ([child, parent]) =>
      plan.routeOf(child) === 'staged' &&
      plan.routeOf(parent) === 'deferred' &&
      plan.survey.tallies.has(foldCase(parent)),
  );
}

function byId(columns: readonly KeyColumn[]): KeyColumn[][] {
  return [...new Set(columns.map(([id]) => id))].map((key) => columns.filter(([id]) => id === key));
}

/** The current name of the table that will be published as `table`; null if there is none. */
function nameNow(plan: Plan, table: string): string | null {
  if (plan.routeOf(table) === 'staged') return STAGED + table;
  const key = objectKey('table', table);
  return plan.live.has(key) && !plan.replaced.has(key) ? table : null;
}

async function checkKey(
  cluster: ClusterClient,
  plan: Plan,
  table: string,
  key: readonly KeyColumn[],
): Promise<void> {
  const parent = key[0]![1];
  const own = key.map(([, , from]) => `c.${quotedName(from)}`);
  const conditions = own.map((column) => `${column} NOTNULL`);
  const named = `${table}(${key.map(([, , from]) => from).join(', ')})`;
  const parentNow = nameNow(plan, parent);
  if (parentNow !== null) {
    const { primaryKey } = await layoutOf(cluster, parentNow);
    const columns = key[0]![3] === null ? primaryKey : key.map(([, , , to]) => to!);
    const keys = [primaryKey, ...(await uniqueKeysOf(cluster, parentNow))];
    if (columns.length !== key.length || !keys.some((one) => isSameSet(one, columns)))
      throw mismatch(named, parent);
    // Unary plus makes the comparison use the parent's affinity and collation, as SQLite's own
    // check does.
    const equal = columns.map((column, at) => `p.${quotedName(column)} = +${own[at]}`);
    conditions.push(
      `NOT EXISTS (SELECT 1 FROM ${quotedName(parentNow)} AS p WHERE ${equal.join(' AND ')})`,
    );
  }
  const shown = own.map((column) => `substr(quote(${column}), 1, 40)`);
  for await (const [rows, bounds] of windowsOf(cluster, nameNow(plan, table)!)) {
    const [found] = await cluster.rows(
      `SELECT ${shown} FROM ${rows} AND ${conditions.join(' AND ')} LIMIT 1`,
      ...bounds,
    );
    if (found) throw dangling(`${named} = ${found.join(', ')} refers to no row of ${parent}`);
  }
}

async function uniqueKeysOf(cluster: ClusterClient, table: string): Promise<string[][]> {
  const keys = await cluster.rows<[string]>(
    `SELECT json_group_array(c.name) FROM pragma_index_list(?) AS i, pragma_index_info(i.name) AS c
      WHERE i."unique" AND NOT i.partial GROUP BY i.name HAVING count(c.name) = count(*)`,
    table,
  );
  return keys.map(([columns]) => JSON.parse(columns));
}

function isSameSet(a: readonly string[], b: readonly string[]): boolean {
  return a.map(foldCase).sort().join('\0') === b.map(foldCase).sort().join('\0');
}

function mismatch(child: string, parent: string): QuorliteError {
  return new QuorliteError(
    'SQL_ERROR',
    `foreign key mismatch: ${child} does not refer to a unique key of ${parent}, so writes to both tables would fail`,
    {
      hint: 'add a PRIMARY KEY or UNIQUE index to the parent (a table created from CSV has none), or import with `allowDangling` and create the index afterwards',
    },
  );
}

function dangling(what: string): QuorliteError {
  return new QuorliteError('SQL_CONSTRAINT', `FOREIGN KEY constraint failed: ${what}`, {
    sqliteCode: 'SQLITE_CONSTRAINT_FOREIGNKEY',
    hint: 'PRAGMA foreign_key_check in sqlite3 lists all such rows; `allowDangling` imports them unchanged',
  });
}

/** Splits a table into key ranges. Yields `t AS c WHERE …` and its parameters. */
async function* windowsOf(
  cluster: ClusterClient,
  table: string,
  rows: number = Infinity,
): AsyncGenerator<[string, SqlValue[]]> {
  const first = rows > WINDOW_ROWS ? (await layoutOf(cluster, table)).slots[0] : null;
  const key = `c.${quotedName(first ?? '')}`;
  for (let after: SqlValue[] = []; ;) {
    const rest = `${quotedName(table)} AS c WHERE ${after.length > 0 ? `${key} > ?` : '1'}`;
    const [last] = first
      ? await cluster.rows(
          `SELECT ${key} FROM ${rest} ORDER BY 1 LIMIT 1 OFFSET ${WINDOW_ROWS}`,
          ...after,
        )
      : [];
    // Invalid UTF-8 does not round-trip, so such a string cannot be a bound.
    if (last === undefined || (typeof last[0] === 'string' && last[0].includes('\ufffd')))
      return yield [rest, after];
    yield [`${rest} AND ${key} <= ?`, [...after, ...last]];
    after = last;
  }
}
