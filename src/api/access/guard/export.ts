import { isCrash } from '../../../state-machine/database/errors.ts';
import { selectAllOf } from '../../../state-machine/database/names.ts';
import type { DatabaseExport } from '../../../state-machine/export.ts';
import { enforceReadScope } from '../../../state-machine/scope/enforce.ts';
import { QuorliteError } from '../../../wire/error.ts';
import type { Guard } from './guard.ts';
import { notNarrowed } from './rights.ts';

/**
 * Opens an export of `tables`, or of all. A table-scoped token must name tables that it may read,
 * and a token with result limits cannot export. Throws `FORBIDDEN` or `RATE_LIMITED`.
 */
export function guardedExport(guard: Guard, tables: readonly string[] | undefined): DatabaseExport {
  const { readScope: scope } = guard;
  if (guard.isBounded) {
    throw new QuorliteError('FORBIDDEN', 'a token with a rows or bytes limit cannot export');
  }
  if (scope && !tables) throw notNarrowed('an export of all tables', 'specify the tables');
  guard.share?.count('reads');
  const pages = guard.host.service.openExport(tables);
  try {
    if (scope) checkTables(pages, tables!, scope);
    const release = guard.holdStream();
    return {
      ...pages,
      check: () => guard.needs('read'),
      read(maxBytes) {
        guard.needs('read');
        if (scope) throw notNarrowed('an export of all tables');
        return pages.read(maxBytes);
      },
      close() {
        release();
        pages.close();
      },
    };
  } catch (error) {
    pages.close();
    throw error;
  }
}

/**
 * Runs in the tick that pinned the pages, so that views and virtual tables resolve as they will in
 * the export.
 */
function checkTables(pages: DatabaseExport, tables: readonly string[], scope: string): void {
  const taken = pages.readers.take();
  const { reader } = taken;
  try {
    for (const table of tables)
      enforceReadScope(reader, reader.prepare(selectAllOf(table))!, scope);
  } catch (error) {
    taken.give(isCrash(error));
    throw pages.explain(error);
  }
  taken.give(false);
}
