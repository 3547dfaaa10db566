/**
 * Restores tables into a running cluster: replays the backup, exports the tables as a SQLite file,
 * and imports that file. The import stages the rows while other writes continue, checks foreign
 * keys, and publishes all tables in one log entry.
 */

import { listChains } from '../../backup/format/catalog.ts';
import {
  nameField,
  type ReplayedDatabase,
  restoreSource,
} from '../../backup/restore/find-database.ts';
import { keepDefaults } from '../../backup/restore/keep-defaults.ts';
import {
  discardReplay,
  pacer,
  type ReplayOptions,
  replay,
  requireFreeSpace,
} from '../../backup/restore/replay.ts';
import type { RestoringNode } from '../../backup/restore/running-cluster.ts';
import type { Client } from '../../client/contract.ts';
import { createEmbeddedClient } from '../../client/embedded.ts';
import type { ImportFile, ImportPlan } from '../../client/import-contract.ts';
import { readSchema, type SchemaObject } from '../../features/import-export/export/schema.ts';
import { Snapshot } from '../../features/import-export/export/snapshot.ts';
import { fileChunks } from '../../features/import-export/export/sqlite-file/tables.ts';
import type { NodeService } from '../../node/contract.ts';
import { inDatabase } from '../../node/in-database.ts';
import type { TableRestoreRequest, TableRestoreResult } from '../../node/restore-contract.ts';
import type { FileHandle } from '../../platform/files.ts';
import { foldCase, quotedName, quotedText } from '../../sql/names.ts';
import { Tokens } from '../../sql/tokenizer.ts';
import { amendError, asQuorliteError, badRequest, QuorliteError } from '../../util/error.ts';
import { MAIN_ID } from '../../wire/databases.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { KEEPS_COUNTERS } from '../../wire/import-steps.ts';
import { MARKS_TABLE, WRONG_ENTRIES } from '../../wire/index-marks.ts';
import { SEQUENCES_TABLE } from '../../wire/sequences.ts';

const MAX_TABLES = 1000;
const RESERVED = /^(sqlite|quorlite)_/i;
const HAS_SEQUENCES = `SELECT 1 FROM sqlite_schema WHERE name = '${SEQUENCES_TABLE}'`;
const SEQUENCES = `SELECT name, CAST(next AS INTEGER) FROM ${SEQUENCES_TABLE} WHERE typeof(name) = 'text'`;
const HAS_MARKS = `SELECT 1 FROM sqlite_schema WHERE name = '${MARKS_TABLE}'`;
const MARKS = `SELECT name FROM ${MARKS_TABLE} WHERE reason <> '${WRONG_ENTRIES}'`;

export interface ImportingNode extends RestoringNode {
  readonly service: NodeService;
  /** Whether every log index can be restored, and not only those of full backups. */
  readonly continuous: boolean;
}

/** Throws `BAD_REQUEST`. */
export function checkTables({ tables, as = tables }: TableRestoreRequest): void {
  if (tables.length === 0 || tables.length > MAX_TABLES)
    throw badRequest(`pass 1 to ${MAX_TABLES} tables`);
  if (as.length !== tables.length)
    throw badRequest(`pass one new name for each table: ${tables.length}, not ${as.length}`);
  for (const names of [tables, as]) {
    if (!names.every((name) => typeof name === 'string' && /^[^\0]+$/.test(name)))
      throw badRequest('a table name must be a non-empty string');
    if (new Set(names.map(foldCase)).size < names.length)
      throw badRequest('a table name is given twice');
    if (names.some((name) => RESERVED.test(name)))
      throw badRequest('tables whose names start with sqlite_ or quorlite_ cannot be restored');
  }
  // Otherwise a table that keeps its name would refer to a renamed one.
  const originals = new Set(tables.map(foldCase));
  if (as !== tables && as.some((name) => originals.has(foldCase(name))))
    throw badRequest('the new names must differ from the names of the restored tables');
}

/** `request` must have passed `checkTables`. */
export async function restoreTables(
  options: ReplayOptions,
  node: ImportingNode,
  request: TableRestoreRequest,
): Promise<TableRestoreResult> {
  const replayed = await replay(options, request, node.cluster);
  let { report } = replayed;
  const warnings = [...report.warnings];
  const { id } = node.database;
  const client = createEmbeddedClient(
    id === MAIN_ID ? node.service : inDatabase(node.service, id),
    { platform: options.platform },
  );
  let handle: FileHandle | undefined;
  let counted: string[];
  try {
    try {
      const source = await restoreSource(replayed, node.database, node.cluster);
      report = source.report;
      const { engine } = node.replica.stateMachine;
      await keepDefaults(source.machine, engine, pacer(options), request.tables);
      handle = options.folder.open(`${options.prefix}.tables`, { create: true });
      const marks = await currentMarks(client);
      counted = await exportTables(options, source, request, marks, handle, warnings);
    } catch (error) {
      throw asQuorliteError(error, 'not-applied');
    } finally {
      replayed.machine.close();
    }
    const file = fileOf(handle, `the backup at index ${report.index}`);
    const result = await importTables(options, node, client, request, file, warnings);
    for (const { name, action } of result.tables) {
      if (action !== 'create' || !counted.includes(foldCase(name))) continue;
      warnings.push(
        `table ${name} was dropped with its counter, so it generates any ids from after index ${report.index} again: to avoid that, restore the index just before the drop, and then this one, both with \`replace\``,
      );
    }
    return { ...report, ...result, warnings };
  } finally {
    handle?.close();
    await client.close();
    await discardReplay(options);
  }
}

/** Returns the folded names of the tables that promise not to reuse ids, under their original names. */
async function exportTables(
  options: ReplayOptions,
  { machine, report }: ReplayedDatabase,
  request: TableRestoreRequest,
  marks: readonly string[],
  file: FileHandle,
  warnings: string[],
): Promise<string[]> {
  const pace = pacer(options);
  const pages = machine.openExport();
  let snapshot: Snapshot | undefined;
  try {
    snapshot = new Snapshot(pages.readers.take());
    snapshot.begin();
    const found = objectsOf(snapshot, request.tables, report.index);
    const kept = withoutMarked(found, [...marks, ...marksIn(snapshot)], request, warnings);
    const { objects, renames } = renamed(kept, request, warnings);
    const sequences = sequenceStatements(snapshot, request);
    let size = 0;
    for (const chunk of fileChunks(pages, snapshot, objects, renames, sequences)) {
      await pace();
      if (chunk.length === 0) continue;
      // The cluster needs as much space again for the imported rows.
      requireFreeSpace(options.folder, size + chunk.length);
      if (file.write(chunk, size) < chunk.length)
        throw new QuorliteError('STORAGE_FAILED', `${options.folder.label} is full`);
      size += chunk.length;
    }
    return countedTables(snapshot, found);
  } catch (error) {
    throw (error as Error).name === 'SqlError' ? pages.explain(error) : error;
  } finally {
    snapshot?.close();
    pages.close();
  }
}

function countedTables(snapshot: Snapshot, objects: readonly SchemaObject[]): string[] {
  const sequences = snapshot.all(HAS_SEQUENCES).length > 0 ? snapshot.all<[string]>(SEQUENCES) : [];
  const withSequence = new Set(sequences.map(([table]) => foldCase(table)));
  return objects
    .filter(({ kind }) => kind === 'table')
    .filter(
      ({ name, sql }) => withSequence.has(foldCase(name)) || new Tokens(sql!).pass('AUTOINCREMENT'),
    )
    .map(({ name }) => foldCase(name));
}

/** Throws `NOT_FOUND`, `BAD_REQUEST`. */
function objectsOf(snapshot: Snapshot, tables: readonly string[], index: LogIndex): SchemaObject[] {
  let objects: SchemaObject[];
  try {
    objects = readSchema(snapshot, tables);
  } catch (error) {
    if (!(error instanceof QuorliteError)) throw error;
    throw amendError(error, {
      message: `at index ${index} of the backup, ${error.message}`,
      hint: 'choose a point at which the table existed; quorlite log --grep finds the statement that dropped it',
    });
  }
  const view = objects.find(({ kind }) => kind === 'view');
  if (view !== undefined) throw badRequest(`${view.name} is a view, not a table`);
  return objects;
}

/**
 * Index names are unique in a database, so the indexes of a renamed table are renamed too. Its
 * triggers are omitted: they would write to the tables that serve the original, such as a full-text
 * index or an audit log.
 */
function renamed(
  found: readonly SchemaObject[],
  { tables, as }: TableRestoreRequest,
  warnings: string[],
): { objects: readonly SchemaObject[]; renames: string[] } {
  if (as === undefined) return { objects: found, renames: [] };
  const names = new Map(tables.map((table, i) => [foldCase(table), as[i]!]));
  const objects: SchemaObject[] = [];
  const renames: string[] = [];
  for (const object of found) {
    const { kind, name, owner, sql } = object;
    const target = names.get(foldCase(owner))!;
    if (kind === 'shadow' || sql === null) {
      objects.push(object);
    } else if (kind === 'trigger') {
      warnings.push(`trigger ${name} is not restored, because ${owner} is restored as ${target}`);
    } else if (kind === 'index') {
      const tokens = new Tokens(sql);
      tokens.pass('INDEX');
      const own = `${target}_${name}`;
      const rest = sql.slice(tokens.at + tokens.token.length);
      objects.push({ ...object, name: own, sql: sql.slice(0, tokens.at) + quotedName(own) + rest });
    } else {
      objects.push(object);
      renames.push(`ALTER TABLE ${quotedName(name)} RENAME TO ${quotedName(target)}`);
    }
  }
  return { objects, renames };
}

/** Statements that store the sequences of the tables under their new names. An import never lowers a sequence. */
function sequenceStatements(
  snapshot: Snapshot,
  { tables, as = tables }: TableRestoreRequest,
): string[] {
  if (snapshot.all(HAS_SEQUENCES).length === 0) return [];
  const names = new Map(tables.map((table, i) => [foldCase(table), as[i]!]));
  const inserts = snapshot.all<[string, number | bigint]>(SEQUENCES).flatMap(([table, next]) => {
    const name = names.get(foldCase(table));
    return name === undefined
      ? []
      : `INSERT INTO ${SEQUENCES_TABLE} VALUES (${quotedText(name)}, ${next})`;
  });
  return inserts.length === 0 ? [] : [`CREATE TABLE ${SEQUENCES_TABLE} (name, next)`, ...inserts];
}

/** The marked indexes of the running database. A backup can be older than the mark of an index. */
async function currentMarks(client: Client): Promise<string[]> {
  const fresh = { consistency: 'linearizable' } as const;
  const hasMarks = (await client.query(HAS_MARKS, [], fresh)).length > 0;
  return hasMarks ? client.queryColumn<string>(MARKS, [], fresh) : [];
}

function marksIn(snapshot: Snapshot): string[] {
  return snapshot.all(HAS_MARKS).length > 0 ? snapshot.all<[string]>(MARKS).flat() : [];
}

/**
 * The nodes would fill a marked index without the functions of its application, whose queries would then miss rows. Only a
 * table with a new name can do without the index. Throws `NOT_SUPPORTED`.
 */
function withoutMarked(
  objects: readonly SchemaObject[],
  marks: readonly string[],
  { as }: TableRestoreRequest,
  warnings: string[],
): SchemaObject[] {
  const marked = objects.filter(({ kind, name }) => kind === 'index' && marks.includes(name));
  for (const { name, owner, sql } of marked) {
    const table = objects.find((one) => one.kind === 'table' && one.name === owner);
    // A constraint is part of its table, and the nodes would also compute a stored column.
    const canBeOmitted = sql !== null && !new Tokens(table?.sql ?? '').pass('STORED');
    if (as === undefined || !canBeOmitted) {
      const remedy = canBeOmitted
        ? 'restore under another name with `as`'
        : 'run quorlite databases fork --at TIME';
      throw new QuorliteError(
        'NOT_SUPPORTED',
        `${owner} cannot be restored alone, because its index ${name} depends on an application`,
        {
          hint: `nothing was changed: ${remedy}, and copy the rows in that application; or restore the whole database`,
        },
      );
    }
    warnings.push(`index ${name} is not restored, because it depends on an application`);
  }
  return objects.filter((object) => !marked.includes(object));
}

function fileOf(handle: FileHandle, name: string): ImportFile {
  return {
    name,
    size: handle.size(),
    async read(offset, length) {
      const bytes = new Uint8Array(length);
      return bytes.subarray(0, handle.read(bytes, offset));
    },
  };
}

async function importTables(
  options: ReplayOptions,
  node: ImportingNode,
  client: Client,
  { tables, as = tables, replace, allowDangling, dryRun }: TableRestoreRequest,
  file: ImportFile,
  warnings: string[],
): Promise<Pick<TableRestoreResult, 'tables' | 'appliedIndex' | 'undo'>> {
  const { signal, logger } = options;
  // The undo point if there is no continuous backup, or if the import outruns it.
  const securedIndex = replace && !dryRun ? await node.secure(0) : 0;
  let undoIndex = securedIndex;
  try {
    const result = await client.import(file, {
      ...{ [KEEPS_COUNTERS]: true },
      format: 'sqlite',
      only: as,
      existing: 'replace',
      allowDangling,
      dryRun,
      signal,
      onPlan: (plan) => checkPlan(plan, replace === true),
      onProgress({ phase }) {
        if (phase !== 'publishing') return;
        if (node.continuous) undoIndex = node.replica.stateMachine.applied.index;
        // Log the undo point, because the caller may never receive the response.
        logger.warn('restoring tables', {
          ...nameField(node.database),
          tables: as.join(),
          from: file.name,
          undoIndex,
          securedIndex,
        });
      },
    });
    // The tables do not determine these values, so a difference is expected.
    warnings.push(...result.notes.filter((note) => !/^(user_version|application_id) /.test(note)));
    const restored = withoutSequences(result.tables).map(({ name, action, rows }) => ({
      name,
      action: action as 'create' | 'replace',
      rows,
    }));
    const hasUndo = !dryRun && restored.some(({ action }) => action === 'replace');
    if (hasUndo) {
      if (undoIndex !== securedIndex && !(await isRestorable(options, node, undoIndex))) {
        warnings.push(
          `the backups do not cover index ${undoIndex}, so the undo point is index ${securedIndex}, from before the tables were loaded: it lacks the writes in between`,
        );
        undoIndex = securedIndex;
      }
      await node.recordUndo?.(undoIndex).catch(({ message }: Error) => {
        warnings.push(`the undo point is not protected from quorlite backup delete: ${message}`);
      });
    }
    const undo = hasUndo
      ? { cluster: node.cluster, index: undoIndex, ...nameField(node.database) }
      : null;
    return { tables: restored, appliedIndex: result.index, undo };
  } catch (thrown) {
    const error = asQuorliteError(thrown);
    throw amendError(error, { hint: hintFor(error) });
  }
}

/** Flushes the log, and checks that the store covers `index`. False if that cannot be confirmed. */
async function isRestorable(
  { store }: ReplayOptions,
  node: ImportingNode,
  index: LogIndex,
): Promise<boolean> {
  try {
    await node.secure(index);
    const chains = await listChains(store, node.cluster);
    return chains.some(({ bases, end }) => bases[0]!.index <= index && index <= end.index);
  } catch {
    return false;
  }
}

/** An import lists the table of the sequences among the others. */
function withoutSequences(tables: ImportPlan['tables']): ImportPlan['tables'] {
  return tables.filter(({ name }) => name !== SEQUENCES_TABLE);
}

/** Throws `CONFLICT`, `TRANSACTION_TOO_LARGE`. */
function checkPlan({ tables, limits }: ImportPlan, mayReplace: boolean): void {
  const existing = withoutSequences(tables)
    .filter(({ action }) => action !== 'create')
    .map(({ name }) => name);
  if (existing.length > 0 && !mayReplace) {
    throw new QuorliteError('CONFLICT', `the database already has ${existing.join(', ')}`, {
      retryable: false,
      hint: 'nothing was changed: restore under another name with `as`, or discard the current rows with `replace`',
    });
  }
  if (limits.length === 0) return;
  const settings = limits.map(({ setting, needs }) => `${setting}=${needs}`).join(' ');
  throw new QuorliteError('TRANSACTION_TOO_LARGE', limits.map(({ why }) => why).join('; '), {
    hint: `nothing was changed: run quorlite settings ${settings} first`,
  });
}

/** Replaces the hints of an import that name options which a restore does not have. */
function hintFor({ hint }: QuorliteError): string | undefined {
  if (hint?.includes('`allowDangling`'))
    return 'nothing was changed: restore the related tables together, or accept such rows with `allowDangling`';
  if (hint?.includes('`restart`'))
    return 'nothing was changed: wait for it to finish, or run quorlite import --discard';
  if (hint?.includes('set `skip` to'))
    return 'nothing was changed: restore the whole database, or fork it with quorlite databases fork --at TIME';
  if (hint?.includes('`skip`')) return 'nothing was changed: restore under another name with `as`';
  return hint
    ?.replace('the same import', 'the same restore')
    .replace('was imported', 'was restored');
}
