/** A dump copies FTS5 and R-Tree indexes with the rowids in them, but may omit those rowids from the indexed tables. */
import { contentTableOf } from '../../../../sql/full-text.ts';
import { hasImplicitRowid, usesRowidsOf } from '../../../../sql/implicit-rowids.ts';
import { foldCase, quotedName } from '../../../../sql/names.ts';
import { namesIn } from '../sql/statements.ts';
import type { Definition, Survey } from './survey.ts';

/** An index that triggers fill with the rowids of a renumbered table. It cannot be rebuilt. */
export interface DoubtfulIndex {
  readonly index: string;
  readonly table: string;
}

export function rebuildOf(index: string): string {
  return `INSERT INTO ${quotedName(index)} (${quotedName(index)}) VALUES ('rebuild')`;
}

/**
 * Returns statements that repair the indexes of renumbered tables, with a note for each, and the other affected
 * indexes. `copied` has the case-folded names of the virtual tables whose shadow tables are imported.
 */
export function checkCopiedIndexes(
  survey: Survey,
  schema: readonly Definition[],
  copied: ReadonlySet<string>,
): { rebuilds: string[]; notes: string[]; doubtful: DoubtfulIndex[] } {
  const doubtful: DoubtfulIndex[] = [];
  const [rebuilds, notes]: [string[], string[]] = [[], []];
  const tables = schema.filter(({ type }) => type === 'table');
  const renumbered = tables.filter(
    ({ name, module, sql }) =>
      module === null && survey.tallies.get(foldCase(name))?.omitsRowids && hasImplicitRowid(sql),
  );
  function usedBy(users: readonly Definition[]): string | undefined {
    return renumbered.find(({ name }) =>
      users.some(({ type, module, sql }) => usesRowidsOf(name, module ? 'virtual' : type, sql)),
    )?.name;
  }
  for (const index of tables.filter(({ name }) => copied.has(foldCase(name)))) {
    const { name } = index;
    const content = contentTableOf(index.sql);
    const table = usedBy(
      content === null
        ? schema.filter(({ type, sql }) => type === 'trigger' && namesIn(sql).has(foldCase(name)))
        : [index, ...viewsBehind(content, schema)],
    );
    if (table === undefined) continue;
    const cause = `the input omits the rowids of ${table}`;
    if (content === null) {
      doubtful.push({ index: name, table });
      continue;
    }
    const canCompare =
      survey.script === null &&
      content === foldCase(table) &&
      survey.tallies.has(`${foldCase(name)}_docsize`);
    rebuilds.push(canCompare ? rebuildUnlessMatching(name, table) : rebuildOf(name));
    notes.push(
      `${cause}, so the full-text index ${name} is rebuilt at the end${canCompare ? ' if they have changed' : ''}, and other writes wait for it`,
    );
  }
  return { rebuilds, notes, doubtful };
}

/** The rows of `table` are numbered from 1. An index that has exactly those rowids is right. */
function rebuildUnlessMatching(index: string, table: string): string {
  return `INSERT INTO ${quotedName(index)} (${quotedName(index)}) SELECT 'rebuild'
    WHERE (SELECT min(id), max(id), count(*) FROM ${quotedName(`${index}_docsize`)})
      IS NOT (SELECT 1, count(*), count(*) FROM ${quotedName(table)})`;
}

/** The case-folded names of a content table, or of a content view and everything that it reads. */
export function namesBehind(content: string, schema: readonly Definition[]): string[] {
  return [content, ...viewsBehind(content, schema).flatMap(({ sql }) => [...namesIn(sql)])];
}

/** The view of that name, if any, and those that it reads. */
function viewsBehind(content: string, schema: readonly Definition[]): Definition[] {
  const views = schema.filter(({ type }) => type === 'view');
  const found = new Set(views.filter(({ name }) => foldCase(name) === content));
  for (const { sql } of found) {
    const names = namesIn(sql);
    for (const view of views) if (names.has(foldCase(view.name))) found.add(view);
  }
  return [...found];
}
