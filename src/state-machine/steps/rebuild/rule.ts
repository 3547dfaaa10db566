/**
 * The rule of table rebuilds (decision 0080): a table cannot be dropped within an hour after another transaction has
 * copied it, if that would discard a later change or run the ON DELETE actions of child rows.
 *
 * A transaction that has created a table may be a whole rebuild, so it can drop any table. It cannot then put an outdated
 * copy in that table's place. A transaction that also drops the copy is no rebuild, so the refusal waits for its end.
 */
import { quotedName } from '../../../sql/names.ts';
import { QuorliteError } from '../../../util/error.ts';
import type { CopyExtent, TableEvent } from '../../../wire/table-events.ts';
import type { Copy } from './copies.ts';

/** A copy during a transaction. */
interface Tracked extends Copy {
  /** Whether this transaction has made it. */
  readonly isOwn?: boolean;
  /** Whether this transaction has changed the table. That counts from the next one. */
  readonly isWritten?: boolean;
  readonly isDropped?: boolean;
}

/** What a transaction knows. It is never changed in place, so that a savepoint can keep it. */
export interface RuleState {
  /** The latest copy of a table is its last one. */
  readonly copies: readonly Tracked[];
  readonly hasCreated: boolean;
  readonly refusals: readonly Refusal[];
}

/** A drop that the rule forbids. */
interface Refusal {
  readonly error: QuorliteError;
  /** Dropping this copy withdraws the refusal. Null once its rows may be in another table. */
  readonly copy: string | null;
}

export function initialState(copies: readonly Copy[]): RuleState {
  return { copies, hasCreated: false, refusals: [] };
}

/** Ends a transaction. Throws `SQL_NOT_ALLOWED` if it has a forbidden drop. */
export function checkDrops({ refusals }: RuleState): void {
  if (refusals.length > 0) throw refusals[0]!.error;
}

/** The state after an event at the date `wall`. Throws `SQL_NOT_ALLOWED` for a forbidden rename. */
export function afterEvent(state: RuleState, event: TableEvent, wall: number): RuleState {
  if (event[0] === 'create') return { ...state, hasCreated: true };
  const copies = copiesAfter(state.copies, event, wall);
  return { ...state, copies, refusals: refusalsAfter(state, event) };
}

/** Whether a write to the table must be recorded. */
export function isWatched(one: Tracked): boolean {
  return !(one.isChanged || one.isOwn || one.isWritten || one.isDropped);
}

/** The copies that a committed transaction leaves. */
export function committedCopies({ copies }: RuleState): Copy[] {
  const latest = new Map<string, Copy>();
  for (const { table, copy, at, isChanged, isWritten = false, isDropped } of copies) {
    if (isDropped) continue;
    latest.delete(table);
    latest.set(table, { table, copy, at, isChanged: isChanged || isWritten });
  }
  return [...latest.values()];
}

function refusalsAfter(state: RuleState, event: TableEvent): readonly Refusal[] {
  const { refusals } = state;
  if (event[0] === 'copy' || event[0] === 'rename')
    return refusals.map((one) => (one.copy === event[1] ? { ...one, copy: null } : one));
  if (event[0] !== 'drop') return refusals;
  const others = refusals.filter(({ copy }) => copy !== event[1]);
  const refusal = refusalOfDrop(state, event[1], event.slice(2));
  return refusal === null ? others : [...others, refusal];
}

function refusalOfDrop(
  { copies, hasCreated }: RuleState,
  table: string,
  children: readonly string[],
): Refusal | null {
  const latest = latestOf(copies, table);
  if (latest === undefined || latest.isOwn || hasCreated) return null;
  const { copy, isChanged } = latest;
  if (isChanged) return { error: lostChange('DROP TABLE', latest), copy };
  // The rows of a child table that is also being rebuilt are safe in its copy.
  const child = children.find((name) => latestOf(copies, name)?.isChanged !== false);
  return child === undefined ? null : { error: lostChildren(latest, child), copy };
}

function copiesAfter(
  copies: readonly Tracked[],
  event: Exclude<TableEvent, readonly ['create']>,
  wall: number,
): readonly Tracked[] {
  switch (event[0]) {
    case 'copy':
      return afterCopy(copies, event[1], event[2], event[3], wall);
    case 'write':
      return afterWrite(copies, (table) => event.includes(table, 1));
    case 'writeAll':
      return afterWrite(copies, () => true);
    case 'rename':
      return afterRename(copies, event[1], event[2]);
    case 'drop':
      return afterDrop(copies, event[1]);
  }
}

function latestOf(copies: readonly Tracked[], table: string): Tracked | undefined {
  return copies.findLast((one) => one.table === table && !one.isDropped);
}

/** Only a whole copy has every earlier change. Another statement may have skipped rows, or left deleted ones. */
function afterCopy(
  copies: readonly Tracked[],
  table: string,
  copy: string,
  extent: CopyExtent,
  at: number,
): readonly Tracked[] {
  const latest = latestOf(copies, table);
  const isNew = extent === 'whole' || (extent === 'added' && latest === undefined);
  if (!isNew && latest?.copy !== copy) return copies;
  const others = copies.filter((one) => one.table !== table || one.copy !== copy);
  const made = isNew ? { table, copy, at, isChanged: false, isOwn: true } : { ...latest!, at };
  return [...others, made];
}

function afterWrite(
  copies: readonly Tracked[],
  isWritten: (table: string) => boolean,
): readonly Tracked[] {
  const isMissed = (one: Tracked): boolean => isWatched(one) && isWritten(one.table);
  if (!copies.some(isMissed)) return copies;
  return copies.map((one) => (isMissed(one) ? { ...one, isWritten: true } : one));
}

function afterRename(copies: readonly Tracked[], from: string, to: string): readonly Tracked[] {
  return copies.map((one) => {
    if (one.copy !== from)
      return one.table === from && !one.isDropped ? { ...one, table: to } : one;
    if (one.isDropped && one.isChanged && one.table === to) throw lostChange('ALTER TABLE', one);
    return { ...one, copy: to };
  });
}

function afterDrop(copies: readonly Tracked[], table: string): readonly Tracked[] {
  return copies
    .filter((one) => one.copy !== table)
    .map((one) => (one.table === table ? { ...one, isDropped: true } : one));
}

function lostChange(verb: string, { table, copy }: Copy): QuorliteError {
  return notAllowed(
    `${verb} was not applied: ${table} has changed since it was copied to ${copy}, and that change would be lost. If ${copy} is its unfinished replacement, empty ${copy}, copy the rows again, drop and rename, all in one transaction with foreign keys off. Or stop the writers, drop ${copy} and run the migration again`,
    verb === 'DROP TABLE'
      ? toDropAnyway(table)
      : `To use the rows of ${copy} regardless, rename ${table} instead of dropping it`,
  );
}

function lostChildren({ table, copy }: Copy, child: string): QuorliteError {
  return notAllowed(
    `DROP TABLE was not applied: ${table} was copied to ${copy}, and dropping it now would delete or change rows of ${child}. To finish a rebuild, drop and rename in one transaction with foreign keys off`,
    toDropAnyway(table),
  );
}

function toDropAnyway(table: string): string {
  const [from, to] = [quotedName(table), quotedName(`${table}_saved`)];
  return `To drop ${table} regardless, send CREATE TABLE ${to} AS SELECT * FROM ${from} and the drop in one transaction, or wait until the copy is an hour old`;
}

/** Migration tools show only the message, so it has the advice. */
function notAllowed(problem: string, alternative: string): QuorliteError {
  return new QuorliteError('SQL_NOT_ALLOWED', `${problem}. ${alternative}`, {
    sqliteCode: 'SQLITE_AUTH',
  });
}
