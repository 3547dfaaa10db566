/**
 * The rule of table rebuilds (decision 0080): a table cannot be dropped within an hour after another transaction has
 * copied it, if that would discard a later change or run the ON DELETE actions of child rows.
 *
 * Every recent copy counts, because a replacement cannot be told from a backup or a report. Only a whole copy with a name such
 * as `new_t` supersedes earlier ones, and only those without such a name.
 *
 * A transaction that has created a table, or copied this one, may be a whole rebuild, so it can drop it. It cannot then put an
 * outdated copy in its place. A transaction that also drops the copy is no rebuild, so the refusal waits for its end.
 */
import { isRebuildName } from '../../../sql/copy-names.ts';
import { quotedName } from '../../../sql/names.ts';
import { QuorliteError } from '../../../util/error.ts';
import type { CopyExtent, TableEvent } from '../../../wire/table-events.ts';
import type { Copy } from './copies.ts';

/** A copy during a transaction. */
interface Tracked extends Copy {
  /** Whether this transaction has made it. */
  readonly isOwn?: boolean;
  /** Whether this transaction has written all of its rows. */
  readonly isWhole?: boolean;
  /** Whether it was made under a name that `isRebuildName`, and is whole. */
  readonly supersedes?: boolean;
  /** Whether this transaction has changed the table. That counts from the next one. */
  readonly isWritten?: boolean;
  readonly isDropped?: boolean;
}

/** What a transaction knows. It is never changed in place, so that a savepoint can keep it. */
export interface RuleState {
  /** Oldest first. */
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
  let kept: Copy[] = [];
  for (const { table, copy, at, isChanged, isWritten = false, isDropped, supersedes } of copies) {
    if (isDropped) continue;
    if (supersedes) kept = kept.filter((one) => one.table !== table || isRebuild(one));
    kept.push({ table, copy, at, isChanged: isChanged || isWritten });
  }
  return kept;
}

function refusalsAfter(state: RuleState, event: TableEvent): readonly Refusal[] {
  const { refusals } = state;
  if (event[0] === 'copy' || event[0] === 'rename')
    return refusals.map((one) => (one.copy === event[1] ? { ...one, copy: null } : one));
  if (event[0] !== 'drop') return refusals;
  const others = refusals.filter(({ copy }) => copy !== event[1]);
  return [...others, ...refusalsOfDrop(state, event[1], event.slice(2))];
}

/** One for each copy that forbids the drop, with the likeliest replacement first. */
function refusalsOfDrop(
  { copies, hasCreated }: RuleState,
  table: string,
  children: readonly string[],
): Refusal[] {
  const all = copiesOf(copies, table).reverse();
  if (hasCreated || all.some((one) => one.isWhole)) return [];
  // The rows of a child table that is also being rebuilt are safe in its replacement.
  const child = children.find(
    (name) => !copiesOf(copies, name).some((one) => isRebuild(one) && !one.isChanged),
  );
  return [...all.filter(isRebuild), ...all.filter((one) => !isRebuild(one))].flatMap((one) => {
    const { copy, isChanged, isOwn } = one;
    if (isChanged) return { error: lostChange('DROP TABLE', one), copy };
    return child === undefined || isOwn ? [] : { error: lostChildren(one, child), copy };
  });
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

function copiesOf(copies: readonly Tracked[], table: string): Tracked[] {
  return copies.filter((one) => one.table === table && !one.isDropped);
}

function isRebuild({ table, copy }: Copy): boolean {
  return isRebuildName(copy, table);
}

/** Only a whole copy has every earlier change. Another statement may have skipped rows, or left deleted ones. */
function afterCopy(
  copies: readonly Tracked[],
  table: string,
  copy: string,
  extent: CopyExtent,
  at: number,
): readonly Tracked[] {
  const earlier = copiesOf(copies, table).find((one) => one.copy === copy);
  if (earlier === undefined && extent === 'piece') return copies;
  const isWhole = extent === 'whole';
  const supersedes = isWhole && isRebuildName(copy, table);
  const made: Tracked =
    earlier === undefined || isWhole
      ? { table, copy, at, isChanged: false, isOwn: true, isWhole, supersedes }
      : { ...earlier, at };
  const others = copies.filter((one) => one.table !== table || one.copy !== copy);
  // If `table` is itself an outdated copy, so is `copy`.
  const originals = copies.filter((one) => one.copy === table && one.isChanged);
  const isOutdated = (one: Tracked): boolean =>
    one.copy === copy && !one.isWhole && originals.some((first) => first.table === one.table);
  return [...others.map((one) => (isOutdated(one) ? { ...one, isChanged: true } : one)), made];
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
    `${verb} was not applied: ${table} has changed since it was copied to ${copy}, and that change would be lost. If your application already writes to ${copy}, make that change there too. If ${copy} is an unfinished replacement instead, empty it, copy the rows again, drop and rename, all in one transaction with foreign keys off; or stop the writers, drop it and run the migration again. A whole rebuild in one transaction is always accepted`,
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
