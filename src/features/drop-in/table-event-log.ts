/** Collects the table events of one database for a commit of pages, from which replicas cannot derive them. */
import { foldCase } from '../../sql/names.ts';
import type { RowWrite } from '../../sql/row-writes.ts';
import {
  copyEvents,
  copyOutline,
  createdBy,
  schemaEvents,
  type Tables,
  type WritingStatement,
} from '../../state-machine/steps/rebuild/statement-events.ts';
import type { TableEvent } from '../../wire/table-events.ts';
import type { Compiled } from './compiler.ts';
import type { ConnectedFile } from './connected-file.ts';
import type { LocalDatabase } from './engine/database.ts';
import { SqliteFailure } from './engine/errors.ts';

const SQLITE_ERROR = 1;
/** The events may take this share of an entry, counted in characters. */
const ENTRY_SHARE = 1 / 16;
/** They replace a longer list. Such a transaction is taken for a whole migration that may have changed any table. */
const TOO_MANY: readonly TableEvent[] = [['create'], ['writeAll']];

const outlines = new WeakMap<Compiled, RowWrite | null>();

/** False for an ordinary INSERT, UPDATE or DELETE. */
export function mayHaveEvents(compiled: Compiled): boolean {
  return !compiled.changesRows || outlineOf(compiled) !== null;
}

export class TableEventLog {
  readonly #local: LocalDatabase;
  readonly #tables: Tables;
  #events: TableEvent[] = [];
  /** The number of characters that further events may take. */
  #capacity: number;
  /** The tables whose rows have changed since the last event. */
  readonly #written: Set<string>;

  /** `written` are the tables that the transaction has changed so far. */
  constructor(
    local: LocalDatabase,
    { schema, cluster }: ConnectedFile,
    written: readonly string[],
  ) {
    this.#capacity = cluster.latest.entryBytes * ENTRY_SHARE;
    this.#local = local;
    this.#written = new Set(written.map(foldCase));
    this.#tables = {
      schema,
      changes: () => Number(local.changes),
      rows(sql) {
        try {
          return local.rows(sql, false);
        } catch (error) {
          if (error instanceof SqliteFailure && error.code === SQLITE_ERROR) return null;
          throw error;
        }
      },
    };
  }

  get events(): readonly TableEvent[] {
    this.#flush();
    return this.#capacity < 0 ? TOO_MANY : this.#events;
  }

  /** Call it before a write to the database, and call its result afterwards. */
  begin(compiled: Compiled): (hasSucceeded: boolean) => void {
    const local = this.#local;
    const writtenBy = (): string[] =>
      Array.from(compiled.facts.written.get(foldCase(this.#tables.schema)) ?? [], foldCase);
    const lowerCase = (): string[] => writtenBy().map((name) => name.toLowerCase());
    if (!compiled.changesRows) {
      const events = schemaEvents(this.#tables, describe(compiled), lowerCase());
      return (hasSucceeded) => {
        if (hasSucceeded) this.#add(events);
      };
    }
    const outline = outlineOf(compiled);
    const events = outline && copyEvents(this.#tables, describe(compiled), outline, lowerCase());
    const changesBefore = local.totalChanges;
    return (hasSucceeded) => {
      // SQLite may have kept some rows of a failed statement.
      if (!hasSucceeded || local.totalChanges !== changesBefore)
        for (const name of writtenBy()) this.#written.add(name);
      if (hasSucceeded && events) this.#add(events());
    };
  }

  /** Adds a statement that has changed a TEMP or memory database. A rebuild may keep its rows there. */
  addLocal({ sql }: Compiled): void {
    if (createdBy(sql) !== null) this.#add([['create']]);
  }

  addUnknownWrites(): void {
    this.#add([['writeAll']]);
  }

  mark(): number {
    return this.#events.length;
  }

  /** Forgets the events after a `mark`. Writes stay, because they may precede it. */
  undo(mark: number): void {
    this.#events = this.#events.filter(([verb], at) => at < mark || verb === 'write');
  }

  #add(events: readonly TableEvent[]): void {
    if (events.length === 0) return;
    this.#flush();
    for (const event of events) this.#push(event);
  }

  #flush(): void {
    if (this.#written.size > 0) this.#push(['write', ...this.#written]);
    this.#written.clear();
  }

  #push(event: TableEvent): void {
    this.#capacity -= JSON.stringify(event).length + 1;
    if (this.#capacity >= 0) this.#events.push(event);
  }
}

function outlineOf(compiled: Compiled): RowWrite | null {
  if (!compiled.facts.inserts) return null;
  let outline = outlines.get(compiled);
  if (outline === undefined) outlines.set(compiled, (outline = copyOutline(describe(compiled))));
  return outline;
}

function describe({ sql, statement, facts }: Compiled): WritingStatement {
  return { sql, hasParameters: statement.parameterCount > 0, read: () => [...facts.sources] };
}
