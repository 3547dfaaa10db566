/**
 * Writes the SQL script that puts rows of a replayed backup back into the running database. It compares each row with the
 * current row of the same key, so the script has only the rows that are missing or, with `replace`, different.
 *
 * The comparison precedes the script's transaction. A row that takes one of the keys meanwhile makes the INSERT fail.
 */

import type { TableRestoreRequest, TableRestoreResult } from '../../../node/restore-contract.ts';
import { foldCase, quotedName, quotedText } from '../../../sql/names.ts';
import type { StateMachine } from '../../../state-machine/contract.ts';
import { amendError, asQuorliteError, QuorliteError } from '../../../util/error.ts';
import type { SqlValue } from '../../../wire/value.ts';
import {
  allRows,
  literalsOf,
  type Read,
  type Reference,
  referencesTo,
  sameNames,
  type Table,
  tableIn,
  termsOf,
  withKeys,
} from './table.ts';
import { skippedTriggers, triggersIn, withoutTriggers } from './triggers.ts';

/** Bounds the memory for the keys of the selected rows. */
const MAX_ROWS = 2_000_000;
/** The rows, and the characters of their values, that one query compares. */
const BATCH_ROWS = 200;
const BATCH_CHARS = 256 * 1024;
/** The characters of the parent keys in one search for child rows. */
const PARENT_CHARS = 128 * 1024;
const SHOWN_KEYS = 10;
const SHOWN_KEY_CHARS = 80;
const SLICE_MS = 5;
/** The search for one row blocks the node. */
const STEP_MS = 1000;
const RESTORE_AS = 'restore the table under another name with `as`, and copy the rows yourself';

export interface ScriptOptions {
  readonly request: TableRestoreRequest;
  readonly backup: Read;
  readonly live: Read;
  readonly warnings: string[];
  write(sql: string): void;
  progress(text: string): void;
}

/** A table of the backup, and what has been selected from it. Keys are comma-separated literals. */
interface Selection {
  readonly table: Table;
  /** The conflict clause of its statements. */
  readonly or: string;
  readonly seen: Set<string>;
  readonly conflicts: string[];
  inserted: number;
  updated: number;
}

/** Reads a replayed database in time slices. */
export function readerOf(machine: StateMachine, pace: () => Promise<void>): Read {
  return async function* (sql) {
    const limits = { deadlineMs: Infinity, maxRows: Infinity, maxBytes: Infinity };
    const cursor = machine.openRead({ sql, ...limits, maxStepMs: STEP_MS });
    try {
      for (let isDone = false; !isDone; await pace()) {
        const rows: SqlValue[][] = [];
        isDone = cursor.next(rows, BATCH_ROWS, SLICE_MS);
        yield rows;
      }
    } finally {
      cursor.close();
    }
  };
}

export class RowsScript {
  readonly #options: ScriptOptions;
  /** By case-folded name. Null for a table that the running database lacks. */
  readonly #selections = new Map<string, Selection | null>();
  #selected = 0;

  constructor(options: ScriptOptions) {
    this.#options = options;
  }

  /** Writes the rows. Resolves to their counts, and the SQL that must surround them. Throws `NOT_FOUND`, `CONFLICT`. */
  async run(): Promise<{ tables: TableRestoreResult['tables']; before: string; after: string }> {
    const { request, backup, live } = this.#options;
    const name = request.tables[0]!;
    const root = (await tableIn(backup, name)) && (await this.#selectionOf(name));
    if (root === null) {
      throw new QuorliteError('NOT_FOUND', `there was no table ${name} at that point`, {
        hint: 'nothing was changed: choose a point at which the table existed',
      });
    }
    const matches = await this.#matches(root);
    if (matches.length === 0) this.#warn(`no row of ${name} matched the condition at that point`);
    const pending = [{ parent: root, keys: await this.#restore(root, matches, request.replace) }];
    for (const { parent, keys } of pending) {
      for (const reference of keys.length > 0 ? await referencesTo(backup, parent.table) : []) {
        const children = await this.#childrenOf(parent, keys, reference);
        if (children !== null) pending.push(children);
      }
    }
    const selections = [...this.#selections.values()].filter((one) => one !== null);
    refuseConflicts(selections, root);
    const changed = selections.filter(({ inserted, updated }) => inserted + updated > 0);
    const triggers = await triggersIn(live);
    const names = changed.map(({ table }) => table.name);
    const [before, after] = withoutTriggers(triggers, skippedTriggers(triggers, names, request));
    for (const { name, table, event, isOfIndex } of triggers) {
      if (event === 'DELETE' && !isOfIndex && this.#selections.get(table)?.inserted)
        this.#warn(`whatever trigger ${name} did when the rows were deleted is not undone`);
    }
    const tables = changed.flatMap(({ table: { name }, inserted, updated }) => [
      { name, action: 'insert' as const, rows: inserted },
      { name, action: 'update' as const, rows: updated },
    ]);
    if (matches.length > 0 && changed.length === 0)
      this.#warn(`all rows of ${name} that match the condition exist, with the same values`);
    return { tables: tables.filter(({ rows }) => rows > 0), before, after };
  }

  /** The table must exist in the backup. Throws `CONFLICT` if its rows no longer fit. */
  async #selectionOf(name: string): Promise<Selection | null> {
    const known = this.#selections.get(foldCase(name));
    if (known !== undefined) return known;
    const table = (await tableIn(this.#options.backup, name))!;
    const current = await tableIn(this.#options.live, name);
    if (current === null) {
      this.#selections.set(foldCase(name), null);
      this.#warn(`the rows of ${name} are not restored, because that table no longer exists`);
      return null;
    }
    const lost = columnsOnlyIn(table, current);
    if (lost.length > 0 || !sameNames(table.key, current.key)) {
      const change =
        lost.length > 0 ? `has lost the columns ${lost.join(', ')}` : 'has another key';
      throw new QuorliteError('CONFLICT', `since that point, ${name} ${change}`, {
        retryable: false,
        hint: `nothing was changed: ${RESTORE_AS}`,
      });
    }
    for (const column of columnsOnlyIn(current, table))
      this.#warn(`${name}.${column} was added later, so inserted rows get its default`);
    const or = current.resolvesConflicts ? ' OR ABORT' : '';
    const selection = {
      table,
      or,
      seen: new Set<string>(),
      conflicts: [],
      inserted: 0,
      updated: 0,
    };
    this.#selections.set(foldCase(name), selection);
    return selection;
  }

  async #matches({ table }: Selection): Promise<string[]> {
    const name = quotedName(table.name);
    const isMatch = `CASE WHEN (${this.#options.request.where}\n) THEN 1 END`;
    try {
      return await this.#keysIn(
        table,
        `SELECT ${isMatch}, ${termsOf(name, table.key)} FROM ${name}`,
      );
    } catch (thrown) {
      const error = asQuorliteError(thrown);
      if (!error.code.startsWith('SQL_')) throw error;
      throw amendError(error, {
        message: `the condition failed in the backup: ${error.message}`,
        hint: `nothing was changed: use a simpler condition, or ${RESTORE_AS}`,
        offset: undefined,
      });
    }
  }

  /** The query returns every row that it visits, with a flag before its key, so that a scan can yield. */
  async #keysIn(table: Table, query: string): Promise<string[]> {
    const keys: string[] = [];
    let visited = 0;
    for await (const rows of this.#options.backup(query)) {
      for (const row of rows) if (row[0]) keys.push(literalsOf(row, 1).join());
      visited += rows.length;
      this.#options.progress(`searching ${table.name}: ${keys.length} of ${visited} rows match`);
      if (this.#selected + keys.length <= MAX_ROWS) continue;
      throw new QuorliteError('TRANSACTION_TOO_LARGE', `more than ${MAX_ROWS} rows match`, {
        hint: 'nothing was changed: restore the rows in parts with narrower conditions, or omit `where`',
      });
    }
    this.#selected += keys.length;
    return keys;
  }

  /** Restores the rows that a cascade removed with these parents, and returns them as the next parents. */
  async #childrenOf(
    parent: Selection,
    parentKeys: readonly string[],
    reference: Reference,
  ): Promise<{ parent: Selection; keys: string[] } | null> {
    const { backup } = this.#options;
    const child = (await tableIn(backup, reference.child))!;
    const isIndexed = await hasIndex(backup, child, reference.from[0]!);
    let keys: string[] = [];
    for (const batch of batchesOf(parentKeys, Infinity, PARENT_CHARS)) {
      const query = childQuery(parent.table, batch, child, reference, isIndexed);
      keys = keys.concat(await this.#keysIn(child, query));
    }
    if (keys.length === 0) return null;
    if (!reference.cascades) {
      this.#warn(
        `${child.name}.${reference.from.join()} is not restored in the rows whose parent was deleted: its ON DELETE action has overwritten it`,
      );
      return null;
    }
    const selection = await this.#selectionOf(child.name);
    return selection && { parent: selection, keys: await this.#restore(selection, keys) };
  }

  /** Resolves to the keys of the rows that are inserted. */
  async #restore(
    selection: Selection,
    found: readonly string[],
    mayUpdate: boolean = false,
  ): Promise<string[]> {
    const { backup, live, write, progress } = this.#options;
    const { table, seen } = selection;
    // A primary key that is not a rowid may be NULL in several rows.
    if (new Set(found).size < found.length) {
      throw new QuorliteError('CONFLICT', `several rows of ${table.name} have NULL as their key`, {
        retryable: false,
        hint: `nothing was changed: ${RESTORE_AS}`,
      });
    }
    const inserted: string[] = [];
    const unseen = found.filter((key) => !seen.has(key));
    for (const keys of batchesOf(unseen, BATCH_ROWS, PARENT_CHARS)) {
      const wanted = await rowsWith(backup, table, keys);
      const sizeOf = (key: string): number => wanted.get(key)!.join().length;
      for (const part of batchesOf(keys, BATCH_ROWS, BATCH_CHARS, sizeOf)) {
        const current = await rowsWith(live, table, part);
        let sql = '';
        for (const key of part) {
          const [row, existing] = [wanted.get(key)!, current.get(key)];
          seen.add(key);
          if (existing === undefined) {
            inserted.push(key);
            sql += insertOf(selection, row);
          } else if (row.some((value, i) => value !== existing[i])) {
            if (mayUpdate) sql += updateOf(selection, key, row, existing);
            else selection.conflicts.push(key);
          }
        }
        write(sql);
      }
      progress(`comparing ${table.name} with the current rows: ${seen.size} rows`);
    }
    return inserted;
  }

  #warn(warning: string): void {
    const { warnings } = this.#options;
    if (!warnings.includes(warning)) warnings.push(warning);
  }
}

function insertOf(selection: Selection, row: readonly string[]): string {
  const { table, or } = selection;
  selection.inserted++;
  return `INSERT${or} INTO ${quotedName(table.name)} (${table.columns.map(quotedName)}) VALUES (${row});\n`;
}

/** Sets only the columns that differ. */
function updateOf(
  selection: Selection,
  key: string,
  row: readonly string[],
  existing: readonly string[],
): string {
  const { table, or } = selection;
  selection.updated++;
  const changes = table.columns.flatMap((column, i) =>
    row[i] === existing[i] ? [] : `${quotedName(column)} = ${row[i]}`,
  );
  return `UPDATE${or} ${quotedName(table.name)} SET ${changes} WHERE (${table.key.map(quotedName)}) IS (${key});\n`;
}

async function rowsWith(
  read: Read,
  table: Table,
  keys: readonly string[],
): Promise<Map<string, string[]>> {
  const query = `SELECT v.column1, ${termsOf('t', table.columns)} FROM ${withKeys(table, keys)}`;
  const rows = await allRows(read, query);
  return new Map(rows.map((row) => [keys[row[0] as number]!, literalsOf(row, 1)]));
}

/** Without an index, one scan of the child table serves all parents. The parent's collation compares the keys. */
function childQuery(
  parent: Table,
  parentKeys: readonly string[],
  child: Table,
  { from, to }: Reference,
  isIndexed: boolean,
): string {
  const terms = termsOf('c', child.key);
  const refers = to.map((column, i) => `t.${quotedName(column)} = c.${quotedName(from[i]!)}`);
  const on = `ON ${refers.join(' AND ')}`;
  const children = `${quotedName(child.name)} AS c`;
  if (isIndexed)
    return `SELECT 1, ${terms} FROM ${withKeys(parent, parentKeys)} CROSS JOIN ${children} ${on}`;
  const key = parent.key.map((column) => `t.${quotedName(column)}`);
  const isChosen = `(${key}) IN (VALUES ${parentKeys.map((one) => `(${one})`)})`;
  return `SELECT ${isChosen}, ${terms} FROM ${children} LEFT JOIN ${quotedName(parent.name)} AS t ${on}`;
}

async function hasIndex(read: Read, { name }: Table, column: string): Promise<boolean> {
  const query = `SELECT 1 FROM pragma_index_list(${quotedText(name)}) AS i, pragma_index_info(i.name) AS c
    WHERE NOT i.partial AND c.seqno = 0 AND c.name = ${quotedText(column)} COLLATE NOCASE`;
  return (await allRows(read, query)).length > 0;
}

function columnsOnlyIn(table: Table, other: Table): string[] {
  const others = new Set(other.columns.map(foldCase));
  return table.columns.filter((column) => !others.has(foldCase(column)));
}

function* batchesOf(
  keys: readonly string[],
  maxKeys: number,
  maxChars: number,
  sizeOf: (key: string) => number = (key) => key.length + 10,
): Generator<string[]> {
  for (let start = 0, end = 0; start < keys.length; start = end) {
    for (let chars = 0; end < keys.length && end - start < maxKeys && chars < maxChars; end++)
      chars += sizeOf(keys[end]!);
    yield keys.slice(start, end);
  }
}

/** Such a row was changed later, or is a new row that has reused the key. */
function refuseConflicts(selections: readonly Selection[], root: Selection): void {
  const problems = selections
    .filter(({ conflicts }) => conflicts.length > 0)
    .map(({ table, conflicts }) => {
      const shown = conflicts.slice(0, SHOWN_KEYS).map((key) => key.slice(0, SHOWN_KEY_CHARS));
      const keys = shown.map((key) => (table.key.length > 1 ? `(${key})` : key)).join(', ');
      const more = conflicts.length > SHOWN_KEYS ? ', …' : '';
      return `${conflicts.length} in ${table.name} (${table.key.join(', ')}: ${keys}${more})`;
    });
  if (problems.length === 0) return;
  const remedy = root.conflicts.length > 0 ? 'overwrite them with `replace`' : RESTORE_AS;
  throw new QuorliteError(
    'CONFLICT',
    `some rows exist with the same key and other values: ${problems.join('; ')}`,
    {
      retryable: false,
      hint: `nothing was changed: they were updated, or are new rows that reuse a key; exclude them in \`where\`, or ${remedy}`,
    },
  );
}
