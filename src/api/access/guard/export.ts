/** Which exports a token gets: a narrowed one of tables that it names and may read, one with limits on its answers none. */

import { isCrash } from '../../../state-machine/database/errors.ts';
import { selectAllOf } from '../../../state-machine/database/names.ts';
import type { DatabaseExport } from '../../../state-machine/export.ts';
import { enforceReadScope } from '../../../state-machine/scope/enforce.ts';
import { QuorliteError } from '../../../wire/error.ts';
import type { Guard } from './guard.ts';
import { notNarrowed } from './rights.ts';

/** Opens the pages for an export of `tables`, or of all. Throws `FORBIDDEN`, `RATE_LIMITED`. */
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

/** In the turn in which the pages were pinned: a view or a virtual table shows what it does in the export. */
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
