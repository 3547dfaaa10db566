/** Checks foreign keys at the end of a command that wrote without enforcing them. */
import type { Writer } from '../../../wasm/engine.ts';
import { Inspector } from '../../../wasm/sqlite/inspector.ts';
import { quotedName, quotedText } from '../../sql/names.ts';
import { referencesQuery, replacementNames } from '../../sql/rebuilds.ts';
import { QuorliteError } from '../../util/error.ts';
import { isCrash, isLimit } from './errors.ts';
import type { Undoable } from './savepoint.ts';

/** Whether any foreign key refers to `table`, a folded name. */
export function isReferenced(writer: Writer, table: string): boolean {
  return !table.includes('\0') && new Inspector(writer).value(referencesQuery(table)) !== null;
}

/**
 * Throws `SQL_CONSTRAINT` for a violated foreign key from or to one of `tables`, which are lower-case names. Violations
 * between other tables are older than the command and are ignored.
 */
export function checkKeysOf(writer: Writer, tables: ReadonlySet<string>): void {
  const isAffected = (...names: unknown[]): boolean =>
    names.some((name) => tables.has(String(name).toLowerCase()));
  const children = new Set<string>();
  new Inspector(writer).each(referencesQuery(), (at) => {
    if (isAffected(...at.row())) children.add(at.column(0) as string);
  });
  for (const child of children) {
    const statement = writer.prepare('SELECT parent FROM pragma_foreign_key_check(?)')!;
    try {
      statement.bindText(1, child);
      while (statement.step()) {
        const parent = statement.column(0) as string;
        if (isAffected(child, parent)) throw violation(child, parent);
      }
    } finally {
      statement.reset();
    }
  }
}

/**
 * Like `checkKeysOf`, for a command that ends by dropping `dropped`. Some migration tools send each statement of a rebuild
 * separately. If such a tool's replacement table exists, the keys are checked as they will be after its rename.
 */
export function checkKeysAfterDrop(
  context: Undoable,
  tables: ReadonlySet<string>,
  dropped: string,
): void {
  const { writer } = context;
  const replacement = isReferenced(writer, dropped) ? replacementOf(writer, dropped) : null;
  if (replacement === null) {
    checkKeysOf(writer, tables);
    return;
  }
  const undo = (): void => {
    writer.exec('ROLLBACK TO trial');
    writer.exec('RELEASE trial');
    context.schema++;
  };
  writer.exec('SAVEPOINT trial');
  try {
    writer.exec(`ALTER TABLE ${quotedName(replacement)} RENAME TO ${quotedName(dropped)}`);
    checkKeysOf(writer, tables);
  } catch (error) {
    if (!isCrash(error) && !isLimit(error) && !writer.autocommit()) undo();
    throw error;
  }
  undo();
}

/** The newest table with one of the `replacementNames`. Null if there is none, or if `table` exists. */
function replacementOf(writer: Writer, table: string): string | null {
  const inspector = new Inspector(writer);
  const newestOf = (names: readonly string[]): string | null =>
    inspector.value(
      `SELECT name FROM sqlite_schema WHERE type = 'table' AND lower(name) IN (${names.map(quotedText)})
        ORDER BY rowid DESC LIMIT 1`,
    ) as string | null;
  return newestOf([table]) === null ? newestOf(replacementNames(table)) : null;
}

function violation(child: string, parent: string): QuorliteError {
  return new QuorliteError(
    'SQL_CONSTRAINT',
    `FOREIGN KEY constraint failed: ${child} → ${parent}`,
    {
      sqliteCode: 'SQLITE_CONSTRAINT_FOREIGNKEY',
      hint: 'the transaction was rolled back because child rows would have no parent; to rebuild a table, copy all its rows, and drop and rename in one transaction; PRAGMA foreign_key_check lists existing violations',
    },
  );
}
