/**
 * Restores tables into a running cluster: replays the backup, exports the tables as a SQLite file,
 * and imports that file. The import stages the rows while other writes continue, checks foreign
 * keys, and publishes all tables in one log entry. With a condition, the file is a SQL script
 * of the rows to put back (`restore-rows`).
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
import { type RestoringNode, requireUnprotected } from '../../backup/restore/running-cluster.ts';
import type { Client } from '../../client/contract.ts';
import { createEmbeddedClient } from '../../client/embedded.ts';
import type { ImportFile, ImportPlan } from '../../client/import-contract.ts';
import { formatBytes } from '../../config/units.ts';
import { readSchema, type SchemaObject } from '../../features/import-export/export/schema.ts';
import { Snapshot } from '../../features/import-export/export/snapshot.ts';
import { fileChunks } from '../../features/import-export/export/sqlite-file/tables.ts';
import type { NodeService } from '../../node/contract.ts';
import { inDatabase } from '../../node/in-database.ts';
import type { TableRestoreRequest, TableRestoreResult } from '../../node/restore-contract.ts';
import type { FileHandle } from '../../platform/files.ts';
import { fts4ContentOf } from '../../sql/full-text.ts';
import { foldCase, quotedName, quotedText } from '../../sql/names.ts';
import { Tokens } from '../../sql/tokenizer.ts';
import { readOnlyRefusal } from '../../state-machine/catalog/availability.ts';
import { amendError, asQuorliteError, badRequest, QuorliteError } from '../../util/error.ts';
import { MAIN_ID } from '../../wire/databases.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { JOURNAL, KEEPS_COUNTERS } from '../../wire/import-steps.ts';
import { MARKS_TABLE, WRONG_ENTRIES } from '../../wire/index-marks.ts';
import { Op } from '../../wire/operation.ts';
import { SEQUENCES_TABLE } from '../../wire/sequences.ts';
import { checkRowsRequest, checkRowsTarget } from './restore-rows/checks.ts';
import { RowsScript, readerOf } from './restore-rows/script.ts';
import { allRows, type Read } from './restore-rows/table.ts';

const MAX_TABLES = 1000;
const RESERVED = /^(sqlite|quorlite)_/i;
const HAS_SEQUENCES = `SELECT 1 FROM sqlite_schema WHERE name = '${SEQUENCES_TABLE}'`;
const SEQUENCES = `SELECT name, CAST(next AS INTEGER) FROM ${SEQUENCES_TABLE} WHERE typeof(name) = 'text'`;
const HAS_MARKS = `SELECT 1 FROM sqlite_schema WHERE name = '${MARKS_TABLE}'`;
const MARKS = `SELECT name FROM ${MARKS_TABLE} WHERE reason <> '${WRONG_ENTRIES}'`;

const BACKUP_AT = 'the backup at index ';
const UNFINISHED = 'nothing was changed: wait for it to finish, or run quorlite import --discard';

type Tables = TableRestoreResult['tables'];

/** The input of the import. */
interface Restored {
  readonly file: ImportFile;
  /** For a script: the rows that it changes. */
  readonly rows?: Tables;
}

export interface ImportingNode extends RestoringNode {
  readonly service: NodeService;
  /** Whether every log index can be restored, and not only those of full backups. */
  readonly continuous: boolean;
}

/** Throws `BAD_REQUEST`. */
export function checkTables(request: TableRestoreRequest): void {
  const { tables, as = tables } = request;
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
  checkRowsRequest(request);
}

/** Refuses what the running database alone rules out, which saves the replay. The import checks again. */
async function checkTarget(
  node: ImportingNode,
  live: Read,
  request: TableRestoreRequest,
): Promise<void> {
  const { tables, as = tables, where, replace, dryRun, index } = request;
  const schema = await allRows<[string, string, string | null]>(
    live,
    "SELECT type, name, sql FROM sqlite_schema WHERE type <> 'trigger'",
  );
  if (!dryRun) {
    const record = node.replica.stateMachine.databases.recordOf(node.database.id);
    const refusal = record && readOnlyRefusal(record, Op.txn);
    if (refusal) throw refusal;
  }
  if (!dryRun && schema.some(([, name]) => name === JOURNAL)) {
    const query = `SELECT name FROM ${JOURNAL} WHERE state = 'loading'`;
    const [other] = (await allRows<[string]>(live, query)).flat();
    const mayResume =
      index === undefined ? other?.startsWith(BACKUP_AT) : other === BACKUP_AT + index;
    if (other !== undefined && !mayResume) {
      throw new QuorliteError('CONFLICT', `another import is unfinished: ${other}`, {
        retryable: false,
        hint: UNFINISHED,
      });
    }
  }
  if (where !== undefined) return checkRowsTarget(live, request);
  const targets = new Set(as.map(foldCase));
  const existing = schema.filter(([, name]) => targets.has(foldCase(name)));
  if (existing.length === 0) return;
  const view = existing.find(([type]) => type === 'view');
  if (view !== undefined && as === tables && !replace) {
    const hint =
      'nothing was changed: if it was a table then, restore it under another name with `as`';
    throw badRequest(`${view[1]} is a view, not a table`, hint);
  }
  if (!replace) throw alreadyExists(existing.map(([, name]) => name));
  if (!dryRun) await requireUnprotected(node);
  for (const [type, name, sql] of schema) {
    const content = type === 'table' ? fts4ContentOf(sql!) : null;
    if (content === null || !targets.has(content) || targets.has(foldCase(name))) continue;
    const message = `the FTS4 index ${name} would no longer match ${content}, and the nodes cannot rebuild it`;
    throw new QuorliteError('NOT_SUPPORTED', message, {
      hint: 'nothing was changed: restore the whole database, or drop that index in the application first',
    });
  }
}

function alreadyExists(names: readonly string[]): QuorliteError {
  return new QuorliteError('CONFLICT', `the database already has ${names.join(', ')}`, {
    retryable: false,
    hint: 'nothing was changed: put back only some rows with `where`, restore under another name with `as`, or discard the current rows with `replace`',
  });
}

/** `request` must have passed `checkTables`. */
export async function restoreTables(
  options: ReplayOptions,
  node: ImportingNode,
  request: TableRestoreRequest,
): Promise<TableRestoreResult> {
  const { id } = node.database;
  const client = createEmbeddedClient(
    id === MAIN_ID ? node.service : inDatabase(node.service, id),
    { platform: options.platform },
  );
  let handle: FileHandle | undefined;
  let counted: string[] = [];
  let restored: Restored;
  async function* live(sql: string): ReturnType<Read> {
    const { signal } = options;
    yield (await client.queryRaw(sql, [], { consistency: 'linearizable', signal })).rows;
  }
  try {
    await checkTarget(node, live, request).catch((error: unknown) => {
      throw amendError(asQuorliteError(error), { outcome: 'not-applied' });
    });
    const replayed = await replay(options, request, node.cluster);
    let { report } = replayed;
    const warnings = [...report.warnings];
    try {
      const source = await restoreSource(replayed, node.database, node.cluster);
      report = source.report;
      const isOfRows = request.where !== undefined;
      const { engine } = node.replica.stateMachine;
      await keepDefaults(
        source.machine,
        engine,
        pacer(options),
        isOfRows ? undefined : request.tables,
      );
      handle = options.folder.open(`${options.prefix}.tables`, { create: true });
      if (isOfRows) restored = await exportRows(options, source, request, live, handle, warnings);
      else {
        const marks = await currentMarks(client);
        counted = await exportTables(options, source, request, marks, handle, warnings);
        restored = { file: fileOf(handle, BACKUP_AT + report.index) };
      }
    } catch (error) {
      throw asQuorliteError(error, 'not-applied');
    } finally {
      replayed.machine.close();
    }
    const { rows } = restored;
    if (rows !== undefined && (request.dryRun || rows.length === 0))
      return { ...report, tables: rows, appliedIndex: null, undo: null, warnings };
    const result = await importTables(options, node, client, request, restored, warnings);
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

async function exportRows(
  options: ReplayOptions,
  { machine, report }: ReplayedDatabase,
  request: TableRestoreRequest,
  live: Read,
  handle: FileHandle,
  warnings: string[],
): Promise<Restored> {
  const encoder = new TextEncoder();
  let size = 0;
  function write(sql: string): void {
    size = append(options, handle, encoder.encode(sql), size);
  }
  const backup = readerOf(machine, pacer(options));
  const progress = options.progress ?? (() => {});
  const script = new RowsScript({ request, backup, live, warnings, write, progress });
  const { tables, before, after } = await script.run();
  write(after);
  const keys = request.allowDangling ? '' : 'PRAGMA foreign_keys = ON;\n';
  const file = fileOf(handle, BACKUP_AT + report.index, encoder.encode(keys + before));
  return { file, rows: tables };
}

/** Returns the new size of the file. */
function append(
  { folder }: ReplayOptions,
  file: FileHandle,
  bytes: Uint8Array,
  size: number,
): number {
  if (bytes.length === 0) return size;
  // The cluster needs as much space again for the imported rows.
  requireFreeSpace(folder, size + bytes.length);
  if (file.write(bytes, size) < bytes.length)
    throw new QuorliteError('STORAGE_FAILED', `${folder.label} is full`);
  return size + bytes.length;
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
      size = append(options, file, chunk, size);
      options.progress?.(`copying the tables: ${formatBytes(size)}`);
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

/** The content of `handle`, after `head`. */
function fileOf(
  handle: FileHandle,
  name: string,
  head: Uint8Array = new Uint8Array(0),
): ImportFile {
  return {
    name,
    size: head.length + handle.size(),
    async read(offset, length) {
      const bytes = new Uint8Array(length);
      const start = head.subarray(offset, offset + length);
      bytes.set(start);
      const read = handle.read(bytes.subarray(start.length), Math.max(0, offset - head.length));
      return bytes.subarray(0, start.length + read);
    },
  };
}

async function importTables(
  options: ReplayOptions,
  node: ImportingNode,
  client: Client,
  { tables, as = tables, replace, allowDangling, dryRun }: TableRestoreRequest,
  { file, rows }: Restored,
  warnings: string[],
): Promise<Pick<TableRestoreResult, 'tables' | 'appliedIndex' | 'undo'>> {
  const { signal, logger } = options;
  // The undo point if there is no continuous backup, or if the import outruns it.
  const securedIndex = replace && !dryRun ? await node.secure(0) : 0;
  let undoIndex = securedIndex;
  let hasBegun = false;
  try {
    const result = await client.import(file, {
      ...(rows ? { format: 'sql' } : { [KEEPS_COUNTERS]: true, format: 'sqlite', only: as }),
      existing: 'replace',
      allowDangling,
      dryRun,
      signal,
      onPlan: (plan) => checkPlan(plan, replace === true || rows !== undefined),
      onProgress({ phase, rows: done, totalRows }) {
        hasBegun ||= phase !== 'reading';
        options.progress?.(`${phase} rows: ${done}${totalRows ? ` of ${totalRows}` : ''}`);
        if (phase !== 'publishing') return;
        options.beforeCommit?.();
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
    const notes = result.notes.filter((note) => !/^(user_version|application_id) /.test(note));
    // The notes on a script describe statements that the caller has not written.
    if (rows === undefined) warnings.push(...notes);
    const restored: Tables =
      rows ??
      withoutSequences(result.tables).map(({ name, action, rows }) => ({
        name,
        action: action as 'create' | 'replace',
        rows,
      }));
    const hasUndo =
      !dryRun && restored.some(({ action }) => action === 'replace' || action === 'update');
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
    if (rows === undefined) throw amendError(error, { hint: hintFor(error) });
    // The next attempt compares the rows again, so it could not resume this import.
    const isLeftOver = hasBegun && error.outcome === 'not-applied' && error.code !== 'CONFLICT';
    if (isLeftOver) await client.discardImport().catch(() => {});
    throw rowsError(error, file);
  }
}

/** The lines of the script mean nothing to the caller. */
function rowsError(error: QuorliteError, { name }: ImportFile): QuorliteError {
  const message = error.message.replace(new RegExp(`^${name}(?::\\d+)?: `), '');
  let hint = hintFor(error)?.replace(' yet: run the same restore again to resume', '');
  if (error.sqliteCode === 'SQLITE_CONSTRAINT_FOREIGNKEY')
    hint =
      'nothing was changed: restore the missing parent rows first, or accept such rows with `allowDangling`';
  else if (error.code === 'SQL_CONSTRAINT')
    hint =
      'nothing was changed: exclude the row that violates it in `where`, or change the current row that it collides with';
  return amendError(error, { message, hint });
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
  if (existing.length > 0 && !mayReplace) throw alreadyExists(existing);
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
  if (hint?.includes('`restart`')) return UNFINISHED;
  if (hint?.includes('set `skip` to'))
    return 'nothing was changed: restore the whole database, or fork it with quorlite databases fork --at TIME';
  if (hint?.includes('`skip`')) return 'nothing was changed: restore under another name with `as`';
  return hint
    ?.replace('the same import', 'the same restore')
    .replace('was imported', 'was restored');
}
