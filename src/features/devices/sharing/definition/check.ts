/**
 * Checks a definition against the schema. The state machine also runs `checkTables`, `checkAction` and
 * `checkUnfencedUses`, so a change of what they refuse needs a feature level. Their wording is not replicated.
 */

import type { SharingDefinition } from '../wire/definition.ts';
import { checkAction } from './actions.ts';
import { cascadesText, reachOf } from './cascades.ts';
import { whyOnline } from './online.ts';
import { type Querying, type Rows, readSchema, runQueries, type Schema } from './schema.ts';
import { shapeProblems } from './shape.ts';
import { checkTables, type Remedy, type Report } from './tables.ts';
import { checkUnfencedUses } from './unfenced-uses.ts';

const PAIR = 'pair both group columns in the foreign key, without SET NULL or SET DEFAULT';

export interface SharingCheck {
  /** What makes the definition invalid, each with its fix. They name unshared tables, so users must not see them. */
  readonly problems: readonly string[];
  /** The actions that are not sent to devices, each with the reason. Empty if there are problems. */
  readonly online: { readonly [action: string]: string };
}

/** Receives each action that passes its checks, with the SQL of the triggers that it can fire. */
export type ActionVisitor = (
  name: string,
  triggers: ReadonlyMap<string, string>,
  schema: Schema,
) => void;

export function* checkDefinition(
  definition: SharingDefinition,
  visit?: ActionVisitor,
): Querying<SharingCheck> {
  const problems = shapeProblems(definition);
  if (problems.length > 0) return { problems, online: {} };
  const schema = yield* readSchema(Object.keys(definition.tables));
  const actions = Object.entries(definition.actions);
  yield* checkTables(definition, schema, (problem) => problems.push(problem));
  for (const [name, action] of actions) {
    const { length } = problems;
    const report: Report = (problem, kind, table) =>
      problems.push(
        `action ${name}: ${problem}${kind ? `: ${remedyText(kind, definition, schema, table)}` : ''}`,
      );
    const triggers = yield* checkAction(action, definition, schema, report);
    if (problems.length === length)
      yield* checkUnfencedUses(action, triggers, definition, schema, report);
    if (problems.length === length) visit?.(name, triggers, schema);
  }
  if (problems.length > 0) return { problems: [...new Set(problems)], online: {} };
  const reasons = actions.map(([name, action]) => [name, whyOnline(action, definition, schema)]);
  return { problems, online: Object.fromEntries(reasons.filter(([, reason]) => reason)) };
}

/** Checks synchronously. `rows` runs read-only SQL on one version of the schema. */
export function checkSharing(
  definition: SharingDefinition,
  rows: (sql: string) => Rows,
): SharingCheck {
  return runQueries(checkDefinition(definition), rows);
}

/** The wording of the fixes for unsafe actions. Each one that opens the fence names the risk. */
function remedyText(
  kind: Remedy,
  definition: SharingDefinition,
  schema: Schema,
  table: string = '',
): string {
  const event = kind === 'DELETE' || kind === 'UPDATE' ? kind : undefined;
  const { tables } = reachOf(table, definition, schema, event);
  const unfenced = `add unfenced: ['${table}'], which lets a caller change the rows of all groups and users in ${table}, unless the action's SQL prevents it`;
  const cascades = `add ${cascadesText(tables)} to the definition, which lets foreign key actions change the referencing rows of any group or user`;
  switch (kind) {
    case 'if':
      return 'it would admit the caller to every group. To create a group under a condition, use allow: { newGroupIf }';
    case 'reads':
      return `to let the action read the rows of all groups and users in ${table}, add reads: ['${table}'] to it and raise version. Its SQL must then restrict those rows`;
    case 'rewrite':
      return 'remove INDEXED BY, give no common table expression the name of a table, or name the table in reads. Then raise version';
    case 'virtual':
      return `change it only in an AFTER trigger of a fenced table, by the key of the trigger's row, or ${unfenced}`;
    case 'raise':
      return 'use a string literal, or an AFTER trigger';
    case 'counter':
      return 'one user could use up the ids of all groups. Remove AUTOINCREMENT, or let SQLite choose the id';
    case 'self':
      return `allow a list of roles, or ${unfenced}`;
    case 'owner':
      return `give the table one, or ${unfenced}`;
    case 'cascades':
      return cascades;
    case 'pair':
      return `${PAIR}, or do not update that column`;
    default:
      return `${PAIR}. Or use ON ${kind} CASCADE or SET NULL, and ${cascades}`;
  }
}
