/** The writes that remove deleted data from one database: first from its special tables, then from the unused space of its pages. */
import { PAGE_SIZE, type Pin } from '../../../wasm/page-store.ts';
import { SQLITE } from '../../../wasm/sqlite/codes.ts';
import { PageChecks } from '../../../wasm/sqlite/page-checks.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import { asQuorliteError, QuorliteError } from '../../util/error.ts';
import { USAGE_TABLE } from '../../wire/action-tables.ts';
import { type CleaningStep, cleaningOperation, readCleaningResult } from '../../wire/cleaning.ts';
import { decodeChangedPages } from '../../wire/control-results.ts';
import type { Operation } from '../../wire/operation.ts';
import { zeroingPart } from '../../wire/page-commit.ts';
import type { CommandOutcome, OperationResult } from '../../wire/result.ts';
import { UPLOADS_TABLE } from '../../wire/upload.ts';
import type { SqlValue } from '../../wire/value.ts';
import { checkDriverTable } from '../space/driver-tables.ts';
import { moduleOf, stepKindOf } from '../space/retained.ts';
import type { WriteContent } from '../writes/encode-command.ts';
import { writeOf } from '../writes/encode-command.ts';

/** Yields a write and receives its outcome, or yields null for a pause. */
export type Cleaning<T> = Generator<WriteContent | null, T, CommandOutcome | undefined>;

/** The pages that one step reads, and that one entry zeroes. */
const STEP_PAGES = 256;
const PASSES_MAX = 16;
const TABLES = `SELECT name, sql FROM sqlite_schema
  WHERE type = 'table' AND (rootpage = 0 OR name IN ('sqlite_stat4', '${UPLOADS_TABLE}', '${USAGE_TABLE}'))`;
const KINDS = new Map<string, CleaningStep['kind']>([
  ['sqlite_stat4', 'samples'],
  [UPLOADS_TABLE, 'uploads'],
  [USAGE_TABLE, 'usage'],
]);

interface Cleaned {
  /** Whether it has data that expires later. */
  isPending: boolean;
  /** `table` is absent for the pages. */
  readonly errors: { readonly table?: string; readonly error: QuorliteError }[];
}

/** A table that fails does not stop the others. */
export function* cleanDatabase(machine: StateMachine): Cleaning<Cleaned> {
  const cleaned: Cleaned = { isPending: false, errors: [] };
  const tables: SqlValue[][] = [];
  try {
    const limits = { maxRows: Infinity, maxBytes: Infinity, deadlineMs: Infinity };
    machine.openRead({ sql: TABLES, params: [], ...limits }).next(tables, Infinity, Infinity);
  } catch (error) {
    cleaned.errors.push({ table: 'sqlite_schema', error: asQuorliteError(error) });
  }
  for (const [name, sql] of tables) {
    const table = String(name);
    try {
      if (yield* cleanTable(machine, table, String(sql))) cleaned.isPending = true;
    } catch (error) {
      cleaned.errors.push({ table, error: asQuorliteError(error) });
    }
  }
  try {
    yield* cleanPages(machine);
  } catch (error) {
    cleaned.errors.push({ error: asQuorliteError(error) });
  }
  return cleaned;
}

function* write(operation: Operation | Uint8Array): Cleaning<OperationResult> {
  const outcome = (yield writeOf(operation))!;
  if (!outcome.ok) throw outcome.error;
  return outcome.result;
}

/** Returns whether the table has data that expires later. */
function* cleanTable(machine: StateMachine, table: string, sql: string): Cleaning<boolean> {
  const module = moduleOf(sql);
  const kind = KINDS.get(table) ?? stepKindOf(module);
  if (kind === undefined) {
    const error = yield* checkDriverTable(machine, table, module);
    if (error !== null) throw error;
    return false;
  }
  let isPending = false;
  for (let after: CleaningStep['after']; ;) {
    const operation = cleaningOperation({ kind, table, after });
    const result = readCleaningResult(yield* write(operation));
    isPending ||= result.isPending === true;
    after = result.after;
    if (after === undefined) return isPending;
  }
}

/**
 * SQLite renumbers pages when it balances them, so a write can move unused space past a scan. A pass is therefore final only
 * if every page that it found in its snapshot was still unchanged when it was zeroed. The next pass reads the changed pages.
 */
function* cleanPages(machine: StateMachine): Cleaning<void> {
  for (let pass = 0, since = 0; pass < PASSES_MAX; pass++) {
    let pin = machine.pinPages();
    try {
      const pages = pin.changedSince(since);
      since = pin.epoch;
      let isFinal = true;
      let found: [page: number, hash: number][] = [];
      for (let at = 0; at < pages.length; at += STEP_PAGES) {
        yield null;
        if (pin.isExpired) {
          pin.release();
          pin = machine.pinPages();
          isFinal = false;
        }
        found.push(...withLeftovers(pin, pages.subarray(at, at + STEP_PAGES)));
        const isLast = at + STEP_PAGES >= pages.length;
        if (found.length < (isLast ? 1 : STEP_PAGES)) continue;
        const result = yield* write(zeroingPart(found));
        isFinal &&= result.type === 'statement' && decodeChangedPages(result.result) === 0;
        found = [];
      }
      if (isFinal) return;
    } finally {
      pin.release();
    }
  }
  throw new QuorliteError('CONFLICT', 'its pages change faster than they can be cleaned');
}

/** Those of `pages` whose unused space is not zero, with the low half of their hashes. */
function withLeftovers(pin: Pin, pages: Int32Array): [page: number, hash: number][] {
  const checks = new PageChecks();
  const first = pin.page(1);
  if (first === null) return [];
  if (checks.check(first, 0, pin.pageCount) !== SQLITE.OK)
    throw new QuorliteError('CORRUPT', 'its first page is damaged');
  const copy = new Uint8Array(PAGE_SIZE);
  const found: [number, number][] = [];
  for (const page of pages) {
    const bytes = page > pin.pageCount ? null : pin.page(page);
    if (bytes === null) continue;
    copy.set(bytes);
    if (checks.zeroUnused(copy, page, pin.pageCount)) found.push([page, pin.pageHash(page).lo]);
  }
  return found;
}
