/** A request of an import, with its rules. It is encoded as a `txn` with `FLAG_IMPORT`. */

import type { DatabaseState } from '../../../state-machine/database-state.ts';
import type { FlaggedOperation } from '../../../state-machine/features.ts';
import type { AdmittedEntry } from '../../../state-machine/sessions/admission.ts';
import { ByteReader } from '../../../wire/bytes.ts';
import * as Since from '../../../wire/since.ts';
import { allowanceOf, grownAllowance, importAllowance, NO_ALLOWANCE } from './allowance.ts';
import { endsImport, replacesObjects, runImport } from './run-import.ts';

/** The op code and the flags. */
const HEAD_BYTES = 2;

export const IMPORT_OPERATION: FlaggedOperation = {
  since: Since.imports,
  replacesData: (body) => replacesObjects(new ByteReader(body, HEAD_BYTES)),
  run: runImport,
  sizeExemption: { applies: isExempt, record: updateAllowance },
};

/** A database that has lost its own limits may still have an allowance, which must end. */
function isExempt(database: DatabaseState): boolean {
  if (database.settings.level < Since.unlimitedImports) return false;
  return database.hasOwnLimits || allowanceOf(database) !== NO_ALLOWANCE;
}

function updateAllowance(database: DatabaseState, entry: AdmittedEntry, growth: number): void {
  const before = allowanceOf(database);
  const request = new ByteReader(entry.input.bytes, entry.starts[0]! + HEAD_BYTES, entry.ends[0]);
  const endsAllowance = before !== NO_ALLOWANCE && endsImport(request, entry.outcomes[0]!);
  if (!endsAllowance && growth <= 0) return;
  const { pageCount } = database.store;
  const { maxPageCount } = database.settings.current;
  const after = endsAllowance ? null : grownAllowance(before, growth, pageCount, maxPageCount);
  database.openModules().recordsOf(importAllowance).put('', after);
}
