/** Applies the rule of `rule.ts` to changes that run no statement: page commits, imports and restores. `guard.ts` follows the others. */
import { foldCase } from '../../../sql/names.ts';
import type { LogIndex } from '../../../wire/entry.ts';
import { isImportRequest, Op } from '../../../wire/operation.ts';
import type { CommitSummary } from '../../../wire/page-commit.ts';
import * as Since from '../../../wire/since.ts';
import { type TableEvent, tableEventsOf } from '../../../wire/table-events.ts';
import type { DatabaseState } from '../../database-state.ts';
import type { AdmittedEntry } from '../../sessions/admission.ts';
import type { Step } from '../contract.ts';
import { noteOf, readCopies } from './copies.ts';
import { markChanged } from './level-7/copies.ts';
import { afterEvent, checkDrops, committedCopies, initialState } from './rule.ts';

export class RebuildStep implements Step {
  afterCommands(database: DatabaseState, entry: AdmittedEntry, index: LogIndex): undefined {
    const { tables, settings } = database;
    if (tables.note === '' || tables.lastChangedAt !== index) return;
    const { bytes } = entry.input;
    const start = entry.starts[0]!;
    const isPages = bytes[start] === Op.pages;
    if (entry.runs > 0 && !isPages && !isImportRequest(bytes, start)) return;
    if (settings.level < Since.recentCopies) markChanged(tables, index);
    else if (!isPages) {
      const copies = readCopies(tables.note, entry.header.wall).map((one) =>
        tables.changedAt(one.table) === index ? { ...one, isChanged: true } : one,
      );
      tables.note = noteOf(copies);
    }
  }
}

/**
 * The note after a commit of pages at the date `wall`. `summary` is null if the commit replaces the database. Throws if
 * the rule forbids the commit.
 */
export function noteAfterPages(
  level: number,
  note: string,
  summary: CommitSummary | null,
  wall: number,
): string {
  if (level < Since.recentCopies) return note;
  if (summary === null) return '';
  const listed = tableEventsOf(summary);
  if (listed === null && note === '') return note;
  let state = initialState(readCopies(note, wall));
  for (const event of listed ?? [writeOf(summary)]) state = afterEvent(state, event, wall);
  checkDrops(state);
  return noteOf(committedCopies(state));
}

function writeOf({ changesSchema, tables }: CommitSummary): TableEvent {
  return changesSchema ? ['writeAll'] : ['write', ...tables.map(foldCase)];
}
