/** Lists what the explicit exceptions of a valid definition permit. Nothing depends on these warnings, so they need no feature level. */

import { foldCase } from '../../../../sql/names.ts';
import {
  conditionOf,
  createsGroup,
  type SharingAction,
  type SharingDefinition,
  statementsOfAction,
} from '../wire/definition.ts';
import { cascadesText, reachOf } from './cascades.ts';
import { checkDefinition, type SharingCheck } from './check.ts';
import type { Querying, Schema } from './schema.ts';
import { statementsOf, statementsOfTrigger, type Target, targetOf } from './sql-facts.ts';

export interface SharingReview extends SharingCheck {
  /** Each with its fix. Absent if there are none, or if the definition has problems. */
  readonly warnings?: readonly string[];
}

/** `checkDefinition`, with warnings. */
export function* reviewDefinition(definition: SharingDefinition): Querying<SharingReview> {
  const found: string[] = [];
  let schema: Schema | undefined;
  const check = yield* checkDefinition(definition, (name, triggers, checked) => {
    schema = checked;
    const action = definition.actions[name]!;
    const changes = changesOf(action, triggers);
    const own = [
      ...ofCondition(action, changes, definition, schema),
      ...ofUnfenced(action, changes, definition, schema),
    ];
    found.push(...own.map((warning) => `action ${name}: ${warning}`));
  });
  if (check.problems.length > 0 || schema === undefined) return check;
  found.push(...ofCascades(definition, schema));
  return found.length > 0 ? { ...check, warnings: [...new Set(found)] } : check;
}

function* ofCascades(definition: SharingDefinition, schema: Schema): Generator<string> {
  const { cascades = [] } = definition;
  for (const table of cascades) {
    if (ownerOf(table, definition) === undefined) continue;
    yield `cascades: foreign key actions can change rows of ${table} in other groups or of other users, if those reference the caller's rows: to rule that out, pair both group columns in the foreign key`;
    const { tables, blockers } = reachOf(table, definition, schema);
    const blocks = `can block a call whose foreign key actions reach ${table}`;
    const missing = [...tables].filter((name) => !cascades.includes(name));
    if (missing.length > 0)
      yield `cascades: a stranger's rows of ${missing.join(', ')} ${blocks}: use ${cascadesText([...cascades, ...missing])}`;
    for (const [child, event] of blockers)
      yield `cascades: a stranger's rows of ${child} ${blocks}: give their foreign key ON ${event} CASCADE, and list ${child} in cascades`;
  }
}

function changesOf(action: SharingAction, triggers: ReadonlyMap<string, string>): Target[] {
  const statements = [
    ...statementsOfAction(action).flatMap(({ sql }) => [...statementsOf(sql)]),
    ...[...triggers.values()].flatMap(statementsOfTrigger),
  ];
  return statements.flatMap((tokens) => targetOf(tokens) ?? []);
}

function ownerOf(table: string, { tables }: SharingDefinition): string | undefined {
  return tables[table]?.group ?? tables[table]?.user;
}

/** An `if` that is meant to create a group also admits the caller to an existing one. */
function* ofCondition(
  action: SharingAction,
  changes: readonly Target[],
  { tables }: SharingDefinition,
  schema: Schema,
): Generator<string> {
  const condition = conditionOf(action);
  if (condition === undefined || createsGroup(action)) return;
  const insertsGroup = Object.entries(tables).some(
    ([name, { group }]) =>
      keyOf(name, schema).join() === group &&
      changes.some(({ table, verb }) => verb === 'INSERT' && table === foldCase(name)),
  );
  if (!looksUpGroup(condition) || insertsGroup)
    yield 'its if does not ensure that :group is new, so a caller may enter an existing group: to create a group under a condition, use allow: { newGroupIf }';
}

/** Whether a query compares `:group` with a column, other than after `NOT EXISTS` or `NOT IN`. */
function looksUpGroup(sql: string): boolean {
  const [all = []] = statementsOf(sql);
  let limit = Infinity;
  const words = all.flatMap(({ word, depth }, at) => {
    if (depth > limit) return [];
    limit = word === '(' && all[at - 2]?.word === 'NOT' ? depth : Infinity;
    return word;
  });
  return words.some((word, at) => {
    const sides = [words[at - 1] ?? '', words[at + 1] ?? ''];
    if (!/^(==?|IS|IN)$/.test(word) || sides.includes('NOT')) return false;
    return sides.includes(':GROUP') && sides.some((side) => side[0] !== ':');
  });
}

function* ofUnfenced(
  { unfenced = [] }: SharingAction,
  changes: readonly Target[],
  definition: SharingDefinition,
  schema: Schema,
): Generator<string> {
  for (const table of unfenced) {
    const isWritten = changes.some((change) => change.table === foldCase(table));
    const hasKeyAction = schema.foreignKeys.some(
      ({ child, onDelete, onUpdate }) =>
        child === table && /CASCADE|SET NULL/.test(onDelete + onUpdate),
    );
    const replace = `replace it with ${cascadesText(reachOf(table, definition, schema).tables)} in the definition`;
    let fix = hasKeyAction ? replace : 'remove it, or move it to reads';
    if (isWritten) fix = 'check that its SQL restricts the rows';
    if (isWritten && hasKeyAction && ownerOf(table, definition))
      fix = `if it is there for a foreign key, ${replace}; otherwise ${fix}`;
    yield `unfenced lets it change the rows of all groups and users in ${table}: ${fix}`;
  }
}

function keyOf(table: string, { columns }: Schema): string[] {
  return [...(columns.get(table) ?? [])].filter(([, { key }]) => key > 0).map(([name]) => name);
}
