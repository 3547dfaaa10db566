/**
 * What replicas cannot derive from the pages of a commit: the tables that it wrote, for guards and live queries, its rows
 * for the change feed, and a sample of its SQL for the log.
 */
import { SqlError } from '../../../wasm/engine.ts';
import { DRIVER_SHADOW_SUFFIXES, SHADOW_SUFFIXES } from '../../sql/full-text.ts';
import { foldCase, quotedName } from '../../sql/names.ts';
import { Capture } from '../../state-machine/capture/capture.ts';
import { Items } from '../../state-machine/capture/items.ts';
import type { CommitSummary, FeedBlock } from '../../wire/page-commit.ts';
import type { Compiled, Facts } from './compiler.ts';
import type { ConnectedFile } from './connected-file.ts';
import { SqliteFailure } from './engine/errors.ts';
import { type LocalRowHook, rowHookOf } from './engine/row-hook.ts';
import type { TransactionOwner } from './transaction.ts';

/** The sample has this many INSERTs and other statements, each up to a length. */
const SAMPLE = { inserts: 4, others: 28, length: 200 } as const;
/** A commit with more written tables counts as a change of all. */
const TABLES_MAX = 64;
/** Statements whose tables are not collected yet. SQLite may add to their facts while they run. */
const PENDING_MAX = 64;
const SUFFIXES = [...SHADOW_SUFFIXES.values(), ...DRIVER_SHADOW_SUFFIXES.values()].flat();
const SHADOW = new RegExp(`_(?:${SUFFIXES.join('|')})$`);

/** The tables of a database, by their names in lower case. */
interface Tables {
  readonly epoch: number;
  readonly ordinary: ReadonlyMap<string, string>;
  /** Views, virtual tables and shadow tables, each with the tables whose readers depend on it too. */
  readonly others: ReadonlyMap<string, readonly string[]>;
}

const known = new WeakMap<ConnectedFile, Tables>();

export class WriteSummary {
  /** Whether any table may have changed. */
  isUnknown = false;
  readonly #owner: TransactionOwner;
  readonly #file: ConnectedFile;
  readonly #pending = new Set<Facts>();
  readonly #written = new Set<string>();
  readonly #sample = new Set<string>();
  #inserts = 0;
  #last: Compiled | null = null;
  /** Null unless it has all changed rows. */
  #capture: Capture | null = null;
  #hook: LocalRowHook | null = null;
  #gaps = 0;
  /** The number of captured items before the running statement, or -1 between statements. */
  #start = -1;

  constructor(owner: TransactionOwner, file: ConnectedFile) {
    this.#owner = owner;
    this.#file = file;
    const { feedBytes } = file.cluster.latest;
    if (feedBytes > 0) this.#startCapture(feedBytes);
    else if (owner.files.length === 1) owner.local.rowHook?.uninstall();
  }

  #startCapture(feedBytes: number): void {
    const hook = rowHookOf(this.#owner.local);
    if (!hook.install()) return;
    this.#hook = hook;
    this.#gaps = hook.gaps;
    this.#capture = new Capture(feedBytes);
    this.#capture.attachSource((listener) =>
      hook.sourceOf(this.#file.schema, (table, hasBefore, hasAfter) => {
        if (this.#start >= 0 && !this.#tables.others.has(foldCase(table)))
          listener(table, hasBefore, hasAfter);
      }),
    );
  }

  before(compiled: Compiled): void {
    if (compiled !== this.#last) this.#note(compiled);
    // A capture follows one statement at a time.
    if (this.#start >= 0) this.#capture = null;
    this.#start = this.#capture?.count ?? 0;
    if (this.#capture === null) return;
    const { sql, changesRows } = compiled;
    const command = { schema: this.#owner.compiler.epoch, mayOffload: false, canonical: true };
    this.#capture.before({ sql, from: 0, readonly: false }, changesRows ? 'rows' : 'none', command);
  }

  succeeded(): void {
    this.#start = -1;
    this.#capture?.after([], true);
  }

  /** SQLite may have kept some rows of the statement. */
  failed(error: unknown): void {
    const start = this.#start;
    const { local } = this.#owner;
    this.#start = -1;
    if (this.#capture === null || local.isAutocommit) return;
    const { code = 1, codeName = '' } = error instanceof SqliteFailure ? error : {};
    const { facts, changesRows } = this.#last!;
    const written = [...this.#writtenBy(facts)].map((name) => name.toLowerCase());
    const failure = new SqlError('sql', code, codeName, '');
    this.#capture.afterFailure(failure, start, written, changesRows ? local.changes : 0);
  }

  #writtenBy({ written }: Facts): Iterable<string> {
    return written.get(foldCase(this.#file.schema)) ?? [];
  }

  #note(compiled: Compiled): void {
    const { facts, sql, kind } = compiled;
    this.#last = compiled;
    if (this.#pending.size === PENDING_MAX && this.#start < 0) this.#collect();
    this.#pending.add(facts);
    if (!compiled.writes(this.#file.schema)) return;
    // VACUUM may renumber rows.
    this.isUnknown ||= kind === 'vacuum' && this.#capture === null;
    const sample = this.#sample;
    const isInsert = /^\s*(?:insert|replace)/i.test(sql);
    const isFull = isInsert
      ? this.#inserts >= SAMPLE.inserts
      : sample.size - this.#inserts >= SAMPLE.others;
    if (isFull) return;
    const { size } = sample;
    sample.add(sql.trim().slice(0, SAMPLE.length).toWellFormed());
    if (isInsert) this.#inserts += sample.size - size;
  }

  #collect(): void {
    for (const facts of this.#pending)
      for (const name of this.#writtenBy(facts)) this.#written.add(name);
    this.#pending.clear();
  }

  /** The tables that its statements have written so far. */
  get written(): string[] {
    this.#collect();
    return [...this.#written];
  }

  mark(): number {
    return this.#capture?.count ?? 0;
  }

  /** Forgets the rows after a `mark`. */
  undo(mark: number): void {
    this.#capture?.undo(mark);
  }

  /** Call it while the connection has the commit's pages. It can be called again. */
  finish(): CommitSummary {
    this.#collect();
    const written = [...this.#written];
    const folded = written.map(foldCase);
    const isUnknown = this.isUnknown || this.#last === null || folded.includes('sqlite_dbpage');
    const tables = new Set<string>();
    for (const name of folded)
      for (const table of this.#tables.others.get(name) ?? [name]) tables.add(table);
    const changesSchema =
      isUnknown ||
      tables.size > TABLES_MAX ||
      folded.some((name) => name.startsWith('sqlite_stat'));
    return {
      sql: [...this.#sample],
      tables: changesSchema ? [] : [...tables],
      changesSchema,
      changes: this.#changes(isUnknown, written),
    };
  }

  /** Without the rows, listeners are told to read the written tables again. */
  #changes(isUnknown: boolean, written: readonly string[]): FeedBlock[] | null {
    const { feedBytes, entryBytes } = this.#file.cluster.latest;
    if (feedBytes === 0) return null;
    const capture = isUnknown || this.#hook?.gaps !== this.#gaps ? null : this.#capture;
    this.#capture = null;
    const blocks = capture && blocksOf(capture);
    if (blocks !== null && sizeOf(blocks) <= entryBytes / 2) return blocks;
    const tables = this.#tables;
    return resetsOf(
      [...written, ...(isUnknown ? tables.ordinary.values() : [])],
      tables,
      feedBytes,
    );
  }

  get #tables(): Tables {
    const { local, compiler } = this.#owner;
    const cached = known.get(this.#file);
    if (cached?.epoch === compiler.epoch) return cached;
    const rows = local.rows(
      `SELECT name, type = 'view', rootpage FROM ${quotedName(this.#file.schema)}.sqlite_schema WHERE type IN ('table', 'view')`,
      false,
    ) as [string, number, number][];
    const tables = { epoch: compiler.epoch, ...classify(rows) };
    known.set(this.#file, tables);
    return tables;
  }
}

type SchemaRow = readonly [name: string, isView: number, rootPage: number];

/** The feed of a commit that may have changed any row of these tables. */
export function resetsOfSchema(rows: readonly SchemaRow[], feedBytes: number): FeedBlock[] {
  const tables = classify(rows);
  return resetsOf(tables.ordinary.values(), tables, feedBytes);
}

function resetsOf(
  names: Iterable<string>,
  { others }: Pick<Tables, 'others'>,
  feedBytes: number,
): FeedBlock[] {
  const resets = new Items(feedBytes);
  for (const name of names) {
    const folded = foldCase(name);
    if (!others.has(folded) && !/^(?:sqlite|quorlite)_/.test(folded)) resets.reset(name);
  }
  return blocksOf(resets);
}

function classify(rows: readonly SchemaRow[]): Pick<Tables, 'ordinary' | 'others'> {
  const ordinary = new Map<string, string>();
  const others = new Map<string, string[]>();
  const virtual = new Set<string>();
  for (const [name, isView, rootPage] of rows) {
    if (rootPage) continue;
    others.set(foldCase(name), [foldCase(name)]);
    if (!isView) virtual.add(foldCase(name));
  }
  for (const [name, , rootPage] of rows) {
    if (!rootPage) continue;
    const folded = foldCase(name);
    const owner = folded.replace(SHADOW, '');
    if (owner === folded || !virtual.has(owner)) ordinary.set(folded, name);
    else {
      others.get(owner)!.push(folded);
      others.set(folded, [folded, owner]);
    }
  }
  return { ordinary, others };
}

function blocksOf(items: Items): FeedBlock[] {
  const blocks: FeedBlock[] = [];
  items.drain(({ tables, items }) => blocks.push({ tables, items: items.slice() }));
  return blocks;
}

function sizeOf(blocks: readonly FeedBlock[]): number {
  let size = 0;
  for (const { tables, items } of blocks)
    size += tables.reduce((sum, { bytes }) => sum + 2 * bytes.length, items.length);
  return size;
}
