/** Translates a migration file that was written for SQLite or D1 into a script that runs as one transaction. */
import { badRequest } from '../util/error.ts';
import { fromD1, NO_OP, splitScript, withoutOptimize } from './d1-dialect.ts';
import { withD1Marker } from './d1-marker.ts';
import { upSectionOf } from './migration-sections.ts';
import { firstTokens, skipBlank } from './tokenizer.ts';

/**
 * The SQL dialect of migration files. `'sqlite'` accepts double-quoted strings. `'d1'` does too, and ignores
 * `PRAGMA foreign_keys` as D1 does. `'quorlite'` refuses such strings, because they hide misspelt column names.
 */
export type MigrationDialect = 'quorlite' | 'sqlite' | 'd1';

export const MIGRATION_DIALECTS: readonly MigrationDialect[] = ['quorlite', 'sqlite', 'd1'];

const TRANSACTION =
  /^(?:BEGIN(?: DEFERRED| IMMEDIATE| EXCLUSIVE)?|COMMIT|END)(?: TRANSACTION(?: \S+)?)?$/;
const SAVEPOINT = /^(?:SAVEPOINT|RELEASE(?: SAVEPOINT)?) \S+$/;
const VACUUM = /^VACUUM(?: MAIN)?$/;
/** One more than the longest of these statements has, so that further tokens are never skipped with it. */
const TOKENS = 5;
const DOUBLE_QUOTED = 'should this be a string literal in single-quotes?';

/** Throws `BAD_REQUEST`. */
export function checkMigrationDialect(dialect: MigrationDialect | undefined): void {
  if (dialect === undefined || MIGRATION_DIALECTS.includes(dialect)) return;
  throw badRequest("dialect must be 'quorlite', 'sqlite' or 'd1'");
}

/**
 * Each statement keeps its position and the comments before it. Without a dialect, only statements that a transaction
 * refuses are changed. ROLLBACK is not among them, so a file that has one fails as a whole.
 */
export function translateScript(sql: string, dialect: MigrationDialect | undefined): string {
  const parts = splitScript(sql);
  const starts = parts.map((part) => skipBlank(part, 0, true));
  const written = parts.map((part, at) => part.slice(starts[at]));
  const translated = inDialect(written.map(withinTransaction), dialect).map((statement, at) => {
    const lost = lineEndsIn(written[at]!) - lineEndsIn(statement);
    return parts[at]!.slice(0, starts[at]) + statement + '\n'.repeat(Math.max(lost, 0));
  });
  return translated.join('') + sql.slice(parts.join('').length);
}

/** Translates the Up section, and keeps the rest of the file. */
export function translateMigration(sql: string, dialect: MigrationDialect | undefined): string {
  const { from, to, problem } = upSectionOf(sql);
  if (problem !== null) return sql;
  return sql.slice(0, from) + translateScript(sql.slice(from, to), dialect) + sql.slice(to);
}

/** Adds the dialect that would accept a double-quoted string to SQLite's message about it. */
export function withDialectAdvice(message: string, dialect: MigrationDialect): string {
  if (!message.endsWith(DOUBLE_QUOTED)) return message;
  return `${message} To accept such strings, pass dialect: '${dialect}', or --dialect ${dialect}`;
}

function withinTransaction(sql: string): string {
  const words = firstTokens(sql, 0, TOKENS).join(' ');
  const isNeedless = [TRANSACTION, SAVEPOINT, VACUUM].some((pattern) => pattern.test(words));
  return isNeedless ? NO_OP : withoutOptimize(sql);
}

function inDialect(statements: string[], dialect: MigrationDialect | undefined): string[] {
  if (dialect === 'd1') return fromD1(statements);
  if (dialect !== 'sqlite') return statements;
  // On a PRAGMA, the marker would select D1's rules for it.
  return statements.map((sql) =>
    firstTokens(sql, 0, 1)[0] === 'PRAGMA' ? sql : withD1Marker(sql),
  );
}

function lineEndsIn(sql: string): number {
  return sql.split('\n').length - 1;
}
