/**
 * The `migrate` operation. Each file is applied once, in id order, and recorded with its hash in
 * `quorlite_migrations`. Changed and out-of-order files are rejected. A file and its row share a
 * savepoint: a failing file is rolled back and ends the command, and earlier files stay applied.
 */

import { bytesToHex } from '@noble/hashes/utils.js';
import { BASELINE, findUpSection, sectionError } from '../../sql/migration-sections.ts';
import { badRequest, QuorliteError } from '../../util/error.ts';
import { LAYOUTS, MIGRATIONS, type Migration as SentMigration } from '../../wire/operation.ts';
import type { OperationResult } from '../../wire/result.ts';
import * as Since from '../../wire/since.ts';
import { runLegacyMigration } from '../replay/migrations.ts';
import type { Sliced } from '../time-slicing.ts';
import { damagedTable, isCrash, isLimit, PartFailed, publicError } from './errors.ts';
import type { CommandContext } from './executor.ts';
import { progressReporter } from './migration-progress.ts';
import { hashOf, hashOfSame, isEmptyMigration, statementsText } from './migration-text.ts';
import { slicedSavepoint } from './savepoint.ts';
import { runScript } from './script.ts';

export const CREATE_MIGRATIONS = `CREATE TABLE IF NOT EXISTS quorlite_migrations (
  id INTEGER PRIMARY KEY, name TEXT NOT NULL, hash TEXT NOT NULL, applied_at INTEGER NOT NULL)`;
const HAS_TABLE =
  "SELECT 1 FROM sqlite_schema WHERE type = 'table' AND name = 'quorlite_migrations'";
const READ_TABLE = 'SELECT id, hash FROM quorlite_migrations';

interface Migration extends SentMigration {
  /** Recorded without being run, because the database already has its changes. */
  readonly isBaseline?: true;
  /** Where its Up section ends. The hash covers the whole text, as it does at every feature level. */
  readonly end?: number;
}

/** `context.input` is positioned after the op code. */
export function* runMigrate(context: CommandContext): Sliced<OperationResult> {
  const migrations = migrationsOf(context);
  const known = readApplied(context);
  let current = 0;
  for (const id of known.keys()) current = Math.max(current, id);
  const renewed = new Map<number, string>();
  const pending = yield* pendingOf(context, migrations, known, current, renewed);
  const applied: { readonly id: number; readonly name: string }[] = [];
  for (const [position, migration] of pending.entries()) {
    try {
      yield* applyFile(context, migration, position);
    } catch (error) {
      const isUndone = context.level >= Since.exactMarks && (isCrash(error) || isLimit(error));
      if (applied.length > 0 && !isUndone) context.settle();
      throw describe(error, migration, applied);
    }
    applied.push({ id: migration.id, name: migration.name });
    current = migration.id;
  }
  for (const [id, hash] of renewed) {
    context.writer.exec(`UPDATE quorlite_migrations SET hash = '${hash}' WHERE id = ${id}`);
  }
  return { type: 'migrated', applied, current };
}

function migrationsOf(context: CommandContext): Migration[] {
  const { input, level } = context;
  // A lock has been checked with the module operations.
  const sent =
    level >= Since.fencedWrites
      ? LAYOUTS.migrate.read(input)
      : { migrations: MIGRATIONS.read(input) };
  context.refusesTimeZone = level >= Since.timeZoneMarks && sent.isOutsideUtc === true;
  const migrations = [...sent.migrations];
  context.finish();
  migrations.sort((a, b) => a.id - b.id);
  for (let i = 1; i < migrations.length; i++) {
    if (migrations[i]!.id !== migrations[i - 1]!.id) continue;
    throw badRequest(`two migrations have the id ${migrations[i]!.id}`);
  }
  return context.level >= Since.migrationBaselines ? migrations.map(unmarked) : migrations;
}

function unmarked(sent: SentMigration): Migration {
  if (!sent.sql.startsWith(BASELINE)) return sent;
  return { ...sent, sql: sent.sql.slice(BASELINE.length), isBaseline: true };
}

/** Ids and hashes of the migrations applied so far. */
function readApplied(context: CommandContext): Map<number, string> {
  const applied = new Map<number, string>();
  if (rowsOf(context, HAS_TABLE).length === 0) return applied;
  for (const [id, hash] of rowsOf(context, READ_TABLE)) {
    if (context.level >= Since.damagedPages && !Number.isSafeInteger(id))
      throw damagedTable('quorlite_migrations');
    applied.set(id as number, hash as string);
  }
  return applied;
}

function rowsOf(context: CommandContext, sql: string) {
  const statement = context.writer.prepare(sql)!;
  try {
    const rows = [];
    while (statement.step()) rows.push(statement.row());
    return rows;
  } finally {
    statement.reset();
  }
}

/**
 * Returns the files to apply, after checking that applied files are unchanged and new ones are in
 * order. `renewed` receives the normalized hashes of files that were recorded by their raw text, so
 * that they may be reformatted later.
 */
function* pendingOf(
  context: CommandContext,
  migrations: readonly Migration[],
  applied: ReadonlyMap<number, string>,
  current: number,
  renewed: Map<number, string>,
): Sliced<Migration[]> {
  const pending: Migration[] = [];
  for (const migration of migrations) {
    const hash = applied.get(migration.id);
    if (hash === undefined) {
      const isFirst = context.level >= Since.migrationSections && applied.size === 0;
      refuseNew(context, migration, isFirst ? -1 : current);
      pending.push(yield* withUpSection(context, migration));
      continue;
    }
    const same = yield* sameHash(context, hash, migration);
    if (same === null) {
      throw new QuorliteError(
        'MIGRATION_MISMATCH',
        `migration ${migration.id} "${migration.name}" was applied with another text`,
        { hint: `bring its text back, and put the change into a new migration above ${current}` },
      );
    }
    if (same !== hash) renewed.set(migration.id, same);
  }
  return pending;
}

/** The hash to record for an applied migration, or null if its SQL has changed. */
function* sameHash(
  { level, slicer }: CommandContext,
  hash: string,
  { sql }: Migration,
): Sliced<string | null> {
  if (level >= Since.normalizedMigrations) return yield* hashOfSame(slicer, hash, sql);
  return hash === (yield* hashOf(slicer, sql)) ? hash : null;
}

/** Throws if a new file is empty or out of order. */
function refuseNew({ level }: CommandContext, { id, name, sql }: Migration, current: number): void {
  if (level >= Since.normalizedMigrations && isEmptyMigration(sql)) {
    throw badRequest(
      `migration ${id} "${name}" holds no statement`,
      'nothing was applied: write it, or leave it out',
    );
  }
  if (id > current) return;
  throw new QuorliteError(
    'MIGRATION_MISMATCH',
    `migration ${id} "${name}" was never applied, but ${current} was: it comes too late`,
    { hint: `give it an id above ${current}` },
  );
}

/** Throws for a file with directives that are not supported. Below feature level 3 they are only comments. */
function* withUpSection(
  { level, slicer }: CommandContext,
  migration: Migration,
): Sliced<Migration> {
  if (level < Since.migrationSections || migration.isBaseline) return migration;
  const { to, problem } = yield* findUpSection(migration.sql, () => slicer.due());
  if (problem !== null) throw sectionError(`${migration.id} "${migration.name}"`, problem);
  return { ...migration, end: to };
}

/**
 * Applies one file. If it rolled back the transaction in an earlier attempt, throws the same error
 * without running it.
 */
function* applyFile(context: CommandContext, migration: Migration, position: number): Sliced<void> {
  const known = context.skip?.get(position);
  if (known !== undefined) {
    // The effects of the earlier files stay.
    context.undone = true;
    throw known;
  }
  try {
    yield* slicedSavepoint(context, 'migration', function* () {
      if (!migration.isBaseline) yield* runFile(context, migration);
      context.writer.exec(CREATE_MIGRATIONS);
      context.writer.exec(yield* rowOf(context, migration));
    });
  } catch (error) {
    if (isCrash(error)) context.crashedPart = position;
    // From feature level 3 on a limit undoes all files, so that the command can be deferred.
    if (
      isCrash(error) ||
      (isLimit(error) && (!context.canonical || context.level >= Since.longWrites))
    )
      throw error;
    if (!isLimit(error) && !context.writer.autocommit()) throw error;
    throw new PartFailed(position, publicError(error));
  }
}

function* rowOf(
  { level, wall, slicer }: CommandContext,
  { id, name, sql }: Migration,
): Sliced<string> {
  const text = bytesToHex(new TextEncoder().encode(name));
  const hash = yield* hashOf(
    slicer,
    level < Since.normalizedMigrations ? sql : yield* statementsText(slicer, sql),
  );
  return `INSERT INTO quorlite_migrations (id, name, hash, applied_at)
    VALUES (${id}, CAST(x'${text}' AS TEXT), '${hash}', ${Math.floor(wall)})`;
}

function* runFile(context: CommandContext, migration: Migration): Sliced<unknown> {
  const sql = migration.sql.slice(0, migration.end);
  if (context.level < Since.emulatedPragmas) return yield* runLegacyMigration(context, sql);
  const report = yield* progressReporter(context, migration.name, sql);
  return yield* context.keys.during(() => runScript(context, sql, report));
}

/** Adds the failed file and the applied ones to the error. */
function describe(
  error: unknown,
  { id, name }: Migration,
  applied: readonly { readonly id: number }[],
): unknown {
  if (error instanceof PartFailed || isCrash(error) || isLimit(error)) return error;
  const { code, message, sqliteCode, statement, offset, hint } = publicError(error);
  return new QuorliteError(code, `migration ${id} "${name}" failed: ${message}`, {
    // The outcome describes the whole command, and the earlier files stay applied.
    outcome: applied.length > 0 ? 'applied' : 'not-applied',
    sqliteCode,
    statement,
    offset,
    hint: [appliedHint(applied), hint].filter((part) => part !== undefined).join('; ') || undefined,
  });
}

function appliedHint(applied: readonly { readonly id: number }[]): string | undefined {
  const [first, last] = [applied.at(0), applied.at(-1)];
  if (first === undefined || last === undefined) return undefined;
  const which =
    first === last
      ? `migration ${first.id} was applied and stays`
      : `migrations ${first.id} to ${last.id} were applied and stay`;
  return `${which}: mend this one and send them again`;
}
