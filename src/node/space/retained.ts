/** Finds what a compaction cannot erase in the replicated state, and the statements that erase what `VACUUM` would copy. */

import { quotedName } from '../../sql/names.ts';
import { isHidden } from '../../state-machine/catalog/availability.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import { changes } from '../../state-machine/modules/changes/state.ts';
import { DRAFT } from '../../state-machine/modules/databases.ts';
import { topics } from '../../state-machine/modules/topics/state.ts';
import { USAGE_TABLE } from '../../wire/action-tables.ts';
import type { CleaningStep } from '../../wire/cleaning.ts';
import type { DatabaseId } from '../../wire/databases.ts';
import { JOURNAL } from '../../wire/import-steps.ts';
import type { SqlValue } from '../../wire/value.ts';
import type { Retained } from './contract.ts';

const UNDO_PREFIX = '_undo@';
const MAX_NAMES = 20;
/** A virtual table's module is the last word before its arguments. */
const MODULE = /\bUSING\s+["'`[]?(\w+)["'`\]]?\s*(?:\(|$)/i;

/** Finds the tables that may keep parts of deleted rows. */
export const SPECIAL_TABLES: string = `SELECT name, sql FROM sqlite_schema
  WHERE type = 'table' AND (rootpage = 0 OR name IN ('sqlite_stat4', '${JOURNAL}', '${USAGE_TABLE}'))`;

/** The lower-case module of a virtual table's definition. */
export function moduleOf(sql: string): string | undefined {
  return MODULE.exec(sql)?.[1]?.toLowerCase();
}

/** The cleaning step for the tables of a module; undefined if the nodes have none. */
export function stepKindOf(module: string | undefined): CleaningStep['kind'] | undefined {
  return module === 'fts5' || module === 'rtree' || module === 'geopoly' ? module : undefined;
}

/** For a row of `SPECIAL_TABLES`: the statement or first step that erases those parts, if any, and the finding if it does not run. */
export function cleanupOf([table, sql]: readonly SqlValue[]): {
  readonly sql?: string;
  readonly step?: CleaningStep;
  readonly retained?: Retained;
  /** Present for a table that the nodes can only check (`driver-tables.ts`). */
  readonly checked?: readonly [table: string, module: string | undefined];
} {
  const name = quotedName(String(table));
  const retained = (message: string): Retained => ({ kind: 'table', message });
  if (table === JOURNAL)
    return {
      retained: retained('an unfinished import holds its rows and the tables that it replaced'),
    };
  if (table === 'sqlite_stat4')
    return {
      sql: `DROP TABLE ${name}`,
      retained: retained(`${name} holds samples of index keys`),
    };
  if (table === USAGE_TABLE)
    return {
      step: { kind: 'usage', table },
      retained: retained(`${name} may hold keys of deleted rows`),
    };
  const module = moduleOf(String(sql));
  const left = retained(`the virtual table ${name} may hold parts of deleted rows; rebuild it`);
  const kind = stepKindOf(module);
  if (kind === undefined) return { checked: [String(table), module] };
  return { step: { kind, table: String(table) }, retained: left };
}

/** What may still hold rows of the compacted database, or of deleted ones. */
export function retainedInState(main: StateMachine, id: DatabaseId): Retained[] {
  const { databases } = main;
  const found: Retained[] = [];
  /** The oldest ancestor of each database, which may be deleted. A source has a lower id than its forks. */
  const origins = new Map<DatabaseId, DatabaseId>();
  const records = databases.all().map(({ database }) => database);
  for (const { id: own, parent = own } of records.sort((a, b) => a.id - b.id))
    origins.set(own, origins.get(parent) ?? parent);
  const others = records.filter((record) => record.id !== id);
  const forks = others
    .filter((record) => {
      const origin = origins.get(record.id)!;
      return origin === origins.get(id) || databases.isDeleted(origin) || record.name === DRAFT;
    })
    .map(({ name }) => name);
  const undoPoints = forks.filter((name) => name.startsWith(UNDO_PREFIX));
  const plain = forks.filter((name) => !name.startsWith(UNDO_PREFIX));
  if (plain.length > 0) {
    const message = `these databases were forked with this one, from a deleted one or from a backup: ${listed(plain)}`;
    found.push({ kind: 'forks', message });
  }
  if (undoPoints.length > 0) {
    const message = `the drop-in drivers keep these undo points, by default for 24 hours: ${listed(undoPoints)}`;
    found.push({ kind: 'undo-points', message });
  }
  const moved = others.filter(isHidden).map(({ name }) => name);
  if (moved.length > 0) {
    const message = `these databases were moved away or have not arrived, and keep their data: ${listed(moved)}`;
    found.push({ kind: 'moved', message });
  }
  const modules = databases.get(id)?.modules;
  const segments = [...(modules?.recordsIfAny(changes)?.all() ?? [])];
  // The erasure has emptied an internal feed.
  if (main.settings()['changeMs'] && segments.some(([, { length }]) => length > 0)) {
    const message = 'the change feed holds old and deleted rows until they expire (changeMs)';
    found.push({ kind: 'change-feed', message });
  }
  if (modules?.recordsIfAny(topics)?.isEmpty === false)
    found.push({ kind: 'topics', message: 'topics hold their events until they expire' });
  if (others.length > 0) {
    const message = 'rows that were deleted in another database need a compaction of that database';
    found.push({ kind: 'other-databases', message });
  }
  return found;
}

/** Joins names, of which there may be thousands. */
export function listed(names: readonly string[]): string {
  const more = names.length - MAX_NAMES;
  return names.slice(0, MAX_NAMES).join(', ') + (more > 0 ? ` and ${more} more` : '');
}
