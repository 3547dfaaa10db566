/** The second pass over an input: converts each part to a staged or deferred step. */

import { isRowidName } from '../../../../sql/implicit-rowids.ts';
import { foldCase, quotedName } from '../../../../sql/names.ts';
import { badRequest } from '../../../../util/error.ts';
import {
  type ImportStep,
  objectKey,
  type RowsStep,
  STAGED,
} from '../../../../wire/import-steps.ts';
import { isSequencePragma } from '../../../../wire/sequences.ts';
import type { Part, RowBlock } from '../blocks.ts';
import type { ClusterClient } from '../cluster-client.ts';
import { ForeignKeysPragma } from '../plan/foreign-keys.ts';
import type { Plan } from '../plan/plan.ts';
import { isCounterReset, isSystem } from '../plan/survey.ts';
import { classifyStatement, type StatementInfo } from '../sql/statements.ts';
import { layoutOf, type TableLayout } from './layout.ts';

/** The PRAGMAs that persist beyond a connection. */
const PERSISTENT_PRAGMAS = /^(user_version|application_id)$/;

export interface RoutedStep {
  readonly route: 'staged' | 'deferred';
  readonly step: ImportStep;
  readonly rows: number;
}

/** `pragmas` run first. The staged schema must already exist. */
export async function* stepsOf(
  cluster: ClusterClient,
  plan: Plan,
  pragmas: readonly string[],
  parts: AsyncIterable<Part>,
  inDialect: (sql: string) => string,
): AsyncGenerator<RoutedStep> {
  const layouts = new Map<string, TableLayout>();
  const generated = new Map<string, string[]>();
  const compared = new Set<string>();
  const isDump = plan.survey.script === null && plan.survey.pragmas.get('foreign_keys') === 'OFF';
  async function stagedLayout(table: string): Promise<TableLayout> {
    const layout = layouts.get(foldCase(table)) ?? (await layoutOf(cluster, STAGED + table));
    layouts.set(foldCase(table), layout);
    return layout;
  }
  async function columnsOf({
    table,
    columns,
    conflict,
    width,
    hasGenerated,
  }: RowBlock): Promise<Pick<RowsStep, 'columns' | 'unused'>> {
    const isAppended = plan.withheld.has(objectKey('table', table));
    if (columns !== 'stored' && (columns.length > 0 || hasGenerated || !isAppended)) {
      if (hasGenerated && !generated.has(table))
        generated.set(table, await cluster.generatedOf(STAGED + table));
      const names = hasGenerated ? [...generated.get(table)!] : [];
      // The appended rows of a dump get new rowids, like those of a file.
      if (isAppended && isDump && conflict === 0 && columns.some(isRowidName)) {
        const { slots, columns: declared } = await stagedLayout(table);
        if (!declared.includes(slots[0]!)) names.push(slots[0]!);
      }
      return {
        columns: columns.filter((name) => !names.includes(name)),
        unused: columns.flatMap((name, at) => (names.includes(name) ? [at] : [])),
      };
    }
    const layout = await stagedLayout(table);
    if (columns === 'stored' && isAppended && !compared.has(`${width} ${table}`)) {
      await refuseOtherDefaults(cluster, table, layout.slots.slice(width));
      compared.add(`${width} ${table}`);
    }
    return columns === 'stored'
      ? storedColumns(layout, width, isAppended)
      : { columns: layout.columns, unused: [] };
  }

  for (const sql of pragmas) yield deferred(sql, 0);
  if (plan.replacedRows !== null) yield deferred(`DELETE FROM ${quotedName(plan.replacedRows)}`, 0);
  const { script, rebuilds } = plan.survey;
  const keys = new ForeignKeysPragma();
  let isEnforcing = false;
  let position = -1;
  for await (const part of parts) {
    const isInScript = ++position >= (script?.part ?? Infinity);
    // As in any other script, the DROP TABLE of a rebuild keeps the child rows.
    const enforces = keys.value === true && !rebuilds.renames.has(position);
    if (plan.followsKeysPragma && enforces !== isEnforcing) {
      isEnforcing = enforces;
      yield deferred(`PRAGMA foreign_keys = ${enforces ? 'ON' : 'OFF'}`, 0);
    }
    if (part.kind === 'statement') {
      const meaning = classifyStatement(part.sql);
      keys.take(meaning);
      if (isInScript && runs(plan, meaning)) yield deferred(inDialect(part.sql), part.line);
      continue;
    }
    const { table, conflict, width, bytes, count } = part;
    const route = plan.routeOf(table, isInScript);
    if (route === null) continue;
    yield {
      route,
      rows: count,
      step: { type: 'rows', table, conflict, width, count, bytes, ...(await columnsOf(part)) },
    };
  }
  for (const sql of plan.rebuilds) yield deferred(sql, 0);
}

/** Appended records that lack columns would get the database's defaults, not their file's. */
async function refuseOtherDefaults(
  cluster: ClusterClient,
  table: string,
  lacking: TableLayout['slots'],
): Promise<void> {
  const differing = await cluster.rows<[string]>(
    `SELECT s.name FROM pragma_table_info(?) AS s LEFT JOIN pragma_table_info(?) AS t ON t.name = s.name COLLATE NOCASE
      WHERE ifnull(s.dflt_value, 'NULL') <> ifnull(t.dflt_value, 'NULL')`,
    STAGED + table,
    table,
  );
  const column = differing.flat().find((name) => lacking.includes(name));
  if (column === undefined) return;
  throw badRequest(
    `rows of table ${table} are older than its column ${column}, which has a different default in the database`,
    "append the output of sqlite3's .dump instead, which contains every value",
  );
}

function deferred(sql: string, line: number): RoutedStep {
  return { route: 'deferred', step: { type: 'statement', sql, line }, rows: 0 };
}

function runs(plan: Plan, meaning: StatementInfo): boolean {
  if (meaning.verb === 'pragma')
    return (
      (PERSISTENT_PRAGMAS.test(meaning.name) || isSequencePragma(meaning.name)) &&
      meaning.value !== null
    );
  if (!('table' in meaning)) return false;
  if (meaning.table === null) return true;
  if (isCounterReset(meaning)) return plan.survey.resetsCounters;
  // Let the database reject a write to a system table, with its own message.
  if (isSystem(meaning.table)) return meaning.verb === 'write';
  return 'name' in meaning ? plan.takes(meaning) : plan.takesTable(meaning.table);
}

/**
 * A record written before an ADD COLUMN is shorter, and the missing columns get their defaults.
 * Appended rows lose a rowid that no column aliases.
 */
function storedColumns(
  layout: TableLayout,
  width: number,
  isAppended: boolean,
): Pick<RowsStep, 'columns' | 'unused'> {
  const columns: string[] = [];
  const unused: number[] = [];
  for (let at = 0; at < width; at++) {
    const name = layout.slots[at] ?? null;
    if (name === null || (isAppended && !layout.columns.includes(name))) unused.push(at);
    else columns.push(name);
  }
  return { columns, unused };
}
