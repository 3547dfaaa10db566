/**
 * The first pass over an input: collects its objects and row counts, and finds where it stops being
 * plain.
 * Plain parts only create objects and insert rows, so their order does not matter. A dump is plain
 * throughout. From the first statement that depends on rows, the input is a script.
 */

import { isRowidName } from '../../../../sql/implicit-rowids.ts';
import { foldCase } from '../../../../sql/names.ts';
import { RebuildFinder, tableChangeAt } from '../../../../sql/rebuilds.ts';
import { tempCreatedBy } from '../../../../sql/temp-statements.ts';
import { Tokens } from '../../../../sql/tokenizer.ts';
import { badRequest, QuorliteError } from '../../../../util/error.ts';
import { lookalikeIn } from '../../../../util/lookalikes.ts';
import { utf8Length } from '../../../../util/utf8-length.ts';
import { USAGE_TABLE } from '../../../../wire/action-tables.ts';
import { CONFLICTS, JOURNAL, objectKey, SYSTEM_TABLES } from '../../../../wire/import-steps.ts';
import { isSequencePragma } from '../../../../wire/sequences.ts';
import { UPLOADS_TABLE } from '../../../../wire/upload.ts';
import type { Part, RowBlock } from '../blocks.ts';
import { RECOVER, type SourceStatement } from '../source.ts';
import {
  classifyStatement,
  patternBytes,
  type SchemaName,
  type StatementInfo,
} from '../sql/statements.ts';
import { ForeignKeysPragma, hasKeyAction, replacesOnConflict } from './foreign-keys.ts';

/** An object that the input creates. */
export interface Definition extends SchemaName {
  readonly module: string | null;
  readonly sql: string;
  readonly line: number;
}

/** The database's current schema, by `objectKey`. */
export type LiveSchema = ReadonlyMap<string, Definition>;

/** Size and line of the largest row, statement or pattern. */
export interface Largest {
  readonly bytes: number;
  readonly line: number;
}

/** Statistics of the input's rows for one table. */
export interface Tally {
  readonly name: string;
  rows: number;
  bytes: number;
  largest: Largest;
  /** Rows before the script begins. */
  plainRows: number;
  /** Whether some of those come without the name of a rowid. */
  omitsRowids: boolean;
  /** Whether some rows have a conflict clause, such as OR IGNORE or OR REPLACE. */
  mayMerge: boolean;
  /** Some rows can delete others while the input has foreign keys off. */
  deletesWithKeysOff: boolean;
}

const NOTHING: Largest = { bytes: 0, line: 0 };
/** The modifiers of SQLite's date functions that depend on the time zone. */
const TIME_ZONE = /,\s*['"](?:localtime|utc)['"]/i;

/** Whether a table belongs to SQLite, to migrations, to offline devices, or to an unfinished import. */
export function isSystem(table: string): boolean {
  const name = foldCase(table);
  if (name === UPLOADS_TABLE || name === USAGE_TABLE) return true;
  return name.startsWith('sqlite_') || name.startsWith(JOURNAL) || SYSTEM_TABLES.has(name);
}

/** Whether a statement is `DELETE FROM sqlite_sequence` without `WHERE`. */
export function isCounterReset(meaning: StatementInfo): boolean {
  return meaning.verb === 'clear' && meaning.table === 'sqlite_sequence';
}

/** Whether a statement uses 'localtime' or 'utc'. */
export function dependsOnTimeZone(sql: string): boolean {
  return TIME_ZONE.test(sql);
}

/** Objects are keyed by `objectKey`, and tallies by case-folded table name. */
export class Survey {
  readonly objects: Map<string, Definition> = new Map();
  readonly tallies: Map<string, Tally> = new Map();
  /** Objects that are dropped before the input creates them, if it ever does. */
  readonly dropped: SchemaName[] = [];
  /** Objects that the script creates and drops. */
  readonly createdLater: Map<string, Definition> = new Map();
  readonly droppedLater: Set<string> = new Set();
  /** The case-folded names of the TEMP objects that the script creates. */
  readonly temporary: Set<string> = new Set();
  /** The DROP TABLE statements of the script that rebuild a table, by part number. */
  readonly rebuilds: RebuildFinder = new RebuildFinder();
  /** The last value of each PRAGMA before the script. */
  readonly pragmas: Map<string, string> = new Map();
  /** The start of the script. Parts are numbered from 0. */
  script: { readonly part: number; readonly line: number } | null = null;
  /**
   * If the script uses `last_insert_rowid()` or `changes()`, the last plain row block, where the
   * script must then start. Likewise for a `DELETE FROM sqlite_sequence` that must run.
   */
  looksBackTo: number | null = null;
  /** Whether `DELETE FROM sqlite_sequence` runs. That of a dump does not, so that other tables keep their counters. */
  resetsCounters = false;
  longestStatement: Largest = NOTHING;
  longestPattern: Largest = NOTHING;
  /** Whether the input has queries, whose results an import discards. */
  hasQueries = false;
  rows = 0;
  /** The line of the first statement of the script that depends on the time zone. */
  timeZoneLine: number | null = null;
  readonly #name: string;
  readonly #live: LiveSchema;
  readonly #keys = new ForeignKeysPragma();
  /** Whether the input has defined a foreign key with an action, and has replaced rows with foreign keys on. */
  #hasKeyActions = false;
  #hasReplacedWithKeysOn = false;
  readonly #triggered = new Set<string>();
  readonly #liveTriggered = new Set<string>();
  readonly #plainParts: number;
  #parts = 0;
  #lastPlainRows: number | null = null;
  /** The first `DELETE FROM sqlite_sequence`. */
  #counterReset: { readonly part: number; readonly line: number } | null = null;
  /** Line of an unfinished BEGIN. */
  #open: number | null = null;

  /** Rows after the first `plainParts` parts always belong to the script. */
  constructor(name: string, live: LiveSchema = new Map(), plainParts: number = Infinity) {
    this.#live = live;
    this.#plainParts = plainParts;
    this.#name = name;
    for (const { type, table } of live.values())
      if (type === 'trigger') this.#liveTriggered.add(foldCase(table));
  }

  /** Throws `BAD_REQUEST`. */
  take(part: Part): void {
    if (part.kind === 'block') this.#count(part);
    else this.#statement(part);
    this.#parts++;
  }

  /** Throws `BAD_REQUEST` for an empty or truncated input, and for counters that cannot be set. */
  end(hasHeader: boolean = false): void {
    if (this.#parts === 0 && !hasHeader)
      throw badRequest(`${this.#name} contains nothing to import`);
    this.#decideCounterReset();
    if (this.#open === null) return;
    throw this.#error(
      this.#open,
      'the file ends before the COMMIT of this transaction',
      'the file may be truncated; otherwise add COMMIT; at its end',
    );
  }

  /** A dump deletes the counters before it inserts its own, of which it may have none. */
  #decideCounterReset(): void {
    if (this.#counterReset === null) return;
    const { part, line } = this.#counterReset;
    const createsTables = [...this.objects.values()].some(({ type }) => type === 'table');
    if (this.tallies.has('sqlite_sequence')) {
      if (this.script === null || createsTables) return;
      throw this.#error(
        line,
        'a script cannot lower counters with DELETE and INSERT on sqlite_sequence',
        'nothing was imported; use UPDATE sqlite_sequence, or run the script with quorlite sql -f',
      );
    }
    this.resetsCounters = this.script !== null || !createsTables;
    if (this.resetsCounters && part < (this.script?.part ?? Infinity))
      this.looksBackTo = Math.min(this.looksBackTo ?? part, part);
  }

  #count({ table, columns, conflict, count, bytes, largest }: RowBlock): void {
    const name = foldCase(table);
    if (columns !== 'stored' && this.#dependsOnOrder(name)) this.#beginScript(largest.line);
    const replaces = CONFLICTS[conflict] === 'OR REPLACE' || this.#replacesOnConflict(name);
    if (replaces && this.#keys.value) {
      // Staged tables have no foreign keys, so REPLACE would not cascade in them.
      if (this.#hasKeyActions) this.#beginScript(largest.line);
      this.#hasReplacedWithKeysOn = true;
    }
    if (this.script === null && !isSystem(name)) this.#lastPlainRows = this.#parts;
    const tally = this.tallies.get(name) ?? {
      name: table,
      rows: 0,
      bytes: 0,
      largest,
      plainRows: 0,
      omitsRowids: false,
      mayMerge: false,
      deletesWithKeysOff: false,
    };
    this.tallies.set(name, tally);
    tally.rows += count;
    tally.bytes += bytes.length;
    tally.omitsRowids ||=
      this.script === null && columns !== 'stored' && !columns.some(isRowidName);
    tally.mayMerge ||= conflict > 0;
    tally.deletesWithKeysOff ||=
      (replaces && !this.#keys.value) ||
      (this.#keys.value === false && this.#liveTriggered.has(name));
    if (this.script === null || isSystem(name)) tally.plainRows += count;
    if (largest.bytes > tally.largest.bytes) tally.largest = largest;
    this.rows += count;
  }

  #replacesOnConflict(table: string): boolean {
    const key = objectKey('table', table);
    return [this.objects, this.#live].some((schema) => replacesOnConflict(schema.get(key)?.sql));
  }

  /**
   * Rows after a trigger must fire it, and rows after an AUTOINCREMENT counter must continue from
   * it. Dumps do neither.
   */
  #dependsOnOrder(table: string): boolean {
    if (this.#parts >= this.#plainParts || this.#triggered.has(table)) return true;
    const isDump = this.#counterReset !== null || this.pragmas.get('foreign_keys') === 'OFF';
    if (isDump || !this.tallies.has('sqlite_sequence')) return false;
    return new Tokens(this.objects.get(objectKey('table', table))?.sql ?? '').pass('AUTOINCREMENT');
  }

  #statement({ sql, line }: SourceStatement): void {
    const meaning = classifyStatement(sql);
    this.#keys.take(meaning);
    if (this.#isOmitted(meaning, sql, line)) return;
    if (isCounterReset(meaning)) {
      this.#counterReset ??= { part: this.#parts, line };
      if (this.#parts >= this.#plainParts) this.#beginScript(line);
    }
    if ('table' in meaning && meaning.verb !== 'write' && isSystem(meaning.table)) return;
    this.longestStatement = larger(this.longestStatement, utf8Length(sql), line);
    this.longestPattern = larger(this.longestPattern, patternBytes(sql), line);
    if (this.script === null && this.#takePlain(meaning, sql, line)) return;
    if (line === 0) throw this.#error(line, `the schema is inconsistent at ${sql.slice(0, 60)}`);
    this.#beginScript(line);
    this.rebuilds.add(this.#parts, tableChangeAt(sql));
    const temporary = tempCreatedBy(sql);
    if (temporary !== null) this.temporary.add(temporary.name);
    if (dependsOnTimeZone(sql)) this.timeZoneLine ??= line;
    if (/\blast_insert_rowid\b|\bchanges\s*\(/i.test(sql)) this.looksBackTo = this.#lastPlainRows;
    if (meaning.verb === 'create')
      this.createdLater.set(objectKey(meaning.type, meaning.name), { ...meaning, sql, line });
    if (meaning.verb === 'drop') this.droppedLater.add(objectKey(meaning.type, meaning.name));
  }

  /** Whether to omit a statement: an import is one transaction and returns no rows. */
  #isOmitted({ verb }: StatementInfo, sql: string, line: number): boolean {
    if (verb === 'unknown') {
      const hint =
        sql[0] === '.'
          ? 'remove the line, because an import runs only SQL; quorlite sql -f runs the dot commands that its .help lists'
          : (lookalikeIn(sql.slice(0, 20)) ??
            "the input must be SQL in SQLite's dialect; for CSV, TSV or JSON, set `format`");
      throw this.#error(
        line,
        `an import cannot run ${JSON.stringify(/^.{0,40}/.exec(sql)![0])}`,
        hint,
      );
    }
    if (verb === 'rollback')
      throw this.#error(
        line,
        'the file contains a ROLLBACK',
        `remove the transaction that it undoes; if sqlite3's .dump wrote it, the database is damaged: ${RECOVER}`,
      );
    if (verb === 'begin') this.#open = line;
    if (verb === 'commit') this.#open = null;
    this.hasQueries ||= verb === 'idle' && !/^ANALYZE\W+sqlite_/i.test(sql);
    return verb === 'begin' || verb === 'commit' || verb === 'idle';
  }

  /** Returns false if the statement is not plain. */
  #takePlain(meaning: StatementInfo, sql: string, line: number): boolean {
    switch (meaning.verb) {
      case 'create':
        return !meaning.selects && this.#define({ ...meaning, sql, line });
      case 'drop': {
        const key = objectKey(meaning.type, meaning.name);
        if (this.objects.has(key) || this.tallies.has(foldCase(meaning.name))) return false;
        this.dropped.push(meaning);
        return true;
      }
      case 'clear':
        return (
          this.objects.has(objectKey('table', meaning.table)) &&
          !this.tallies.has(foldCase(meaning.table))
        );
      case 'pragma':
        if (isSequencePragma(meaning.name)) return false;
        if (meaning.value !== null) this.pragmas.set(meaning.name, meaning.value);
        return true;
      default:
        return false;
    }
  }

  #define(definition: Definition): boolean {
    const { type, name, table } = definition;
    const key = objectKey(type, name);
    const belongs = type === 'index' || type === 'trigger';
    const isPlain = belongs
      ? this.objects.has(objectKey('table', table))
      : !this.tallies.has(foldCase(name));
    if (!isPlain || this.objects.has(key)) return false;
    if (type === 'table' && hasKeyAction(definition.sql)) {
      // Staged rows are published first, so an earlier REPLACE of a parent would delete them.
      if (this.#hasReplacedWithKeysOn) return false;
      this.#hasKeyActions = true;
    }
    this.objects.set(key, definition);
    if (type === 'trigger') this.#triggered.add(foldCase(table));
    return true;
  }

  #beginScript(line: number): void {
    this.script ??= { part: this.#parts, line };
  }

  #error(line: number, what: string, hint?: string): QuorliteError {
    return new QuorliteError('BAD_REQUEST', `${this.#name}${line > 0 ? `:${line}` : ''}: ${what}`, {
      hint,
    });
  }
}

function larger(largest: Largest, bytes: number, line: number): Largest {
  return bytes > largest.bytes ? { bytes, line } : largest;
}
