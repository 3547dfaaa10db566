/**
 * Records the databases whose indexes another engine may have built: after a switch, a restore, a move or an import of
 * pages. Their SQL is blocked until the leader has checked and rebuilt those indexes (`node/engine-change/index-repair.ts`).
 */

import { SqlError } from '../../../../wasm/engine.ts';
import { ScratchPages } from '../../../../wasm/page-store/scratch.ts';
import type { Trusted } from '../../../../wasm/sqlite/trusted.ts';
import { quotedName } from '../../../sql/names.ts';
import type { LogIndex } from '../../../wire/entry.ts';
import { SWITCH } from '../../../wire/modules/restore.ts';
import { Op } from '../../../wire/operation.ts';
import { isReplacingPart } from '../../../wire/page-commit.ts';
import * as Since from '../../../wire/since.ts';
import { withWriter } from '../../database/engines.ts';
import type { DatabaseState } from '../../database-state.ts';
import { DRAFT } from '../../modules/databases.ts';
import { type AdmittedEntry, isCatalogChange, operationOf } from '../../sessions/admission.ts';
import type { Step, StepHost } from '../contract.ts';
import {
  FILE,
  type IndexCheck,
  indexChecks,
  PLAIN_DEFAULT,
  UNKNOWN,
  VECTOR_INDEX,
} from './state.ts';

const CONDITION = /\bWHERE\b/i;
const GENERATED_COLUMN = /\bAS\b/i;
const TABLES = "SELECT sql FROM sqlite_schema WHERE type = 'table' AND rootpage";
const INDEXES = "SELECT name, tbl_name, sql FROM sqlite_schema WHERE type = 'index'";

export class EngineChangeStep implements Step {
  readonly host: StepHost;
  readonly #inspected = new WeakMap<
    IndexCheck,
    { schemaAt: LogIndex; awaitsIndexCheck: boolean }
  >();

  constructor(host: StepHost) {
    this.host = host;
  }

  afterCommands(database: DatabaseState, entry: AdmittedEntry, index: LogIndex): undefined {
    if (isCatalogChange(entry)) this.#noteArrivals(index);
    else if (database.tables.schemaChangedAt === index) {
      const note = (builtBy: string): void =>
        this.#note(database, { builtBy, since: index, holdsSql: true });
      for (let ordinal = 0; ordinal < entry.count; ordinal++)
        if (operationOf(entry, ordinal)[0] === SWITCH.code) note(UNKNOWN);
      // Only a commit that is alone has been applied, and so is known to be well-formed.
      const first = operationOf(entry, 0);
      const isCommit = entry.count === 1 && first[0] === Op.pages;
      if (isCommit && isReplacingPart(first)) note(FILE);
    }
  }

  /**
   * Reading the schemas of many databases would delay all entries, so that is left to their first use. A cluster that
   * has switched at an earlier level has been using its indexes since, so nothing is blocked when `from` is null.
   */
  afterEngineChange(from: string | null, since: LogIndex): void {
    for (const database of this.host.catalog.all()) {
      const builtBy = this.#checkOf(database.record.id)?.builtBy ?? from ?? UNKNOWN;
      const check = { builtBy, since, holdsSql: from !== null };
      this.#note(database, check, database === this.host.catalog.main);
    }
  }

  holdsSql(database: DatabaseState): boolean {
    const check = this.#checkOf(database.record.id);
    // The leader checks a draft after it is published.
    if (!check?.holdsSql || database.record.name === DRAFT) return false;
    const schemaAt = database.tables.schemaChangedAt;
    const known = this.#inspected.get(check);
    if (known?.schemaAt === schemaAt) return known.awaitsIndexCheck;
    const awaitsIndexCheck = this.#inspect(database, hasDependentIndex);
    // During an entry, the pages may not match `schemaAt`.
    if (!database.isApplying) this.#inspected.set(check, { schemaAt, awaitsIndexCheck });
    return awaitsIndexCheck;
  }

  /** A fork has the indexes of its source. */
  #noteArrivals(since: LogIndex): void {
    const { catalog } = this.host;
    for (const id of catalog.changedIds) {
      const database = catalog.get(id);
      if (database?.tables.schemaChangedAt !== since) continue;
      const { parent } = database.record;
      const source =
        parent === undefined ? { builtBy: UNKNOWN, holdsSql: true } : this.#checkOf(parent);
      if (source === undefined) continue;
      const { builtBy, holdsSql } = source;
      this.#note(database, { builtBy, since, holdsSql }, parent === undefined);
    }
  }

  #checkOf(id: number): IndexCheck | undefined {
    const records = this.host.catalog.main.modules?.recordsIfAny(indexChecks);
    return records?.isEmpty === false ? records.committed(`${id}`, 0) : undefined;
  }

  #note(database: DatabaseState, check: IndexCheck, readsSchema = true): void {
    const { catalog, cluster } = this.host;
    const { id } = database.record;
    if (cluster.settings.level < Since.engineChanges || database.pageCount === 0) return;
    const hasIndex = !readsSchema || this.#inspect(database, hasDependentIndex);
    if (!hasIndex && !this.#inspect(database, hasGeneratedColumn)) return;
    // An observer that applies this entry must hold nothing, because it gets no result of the check.
    const holdsSql = check.holdsSql && hasIndex;
    const records = catalog.main.openModules().recordsOf(indexChecks);
    records.put(`${id}`, { ...check, holdsSql });
    // Observers keep their state until they get a snapshot with checked indexes.
    if (readsSchema && database.awaitsIndexCheck) catalog.entries.requireSnapshot(id, check.since);
  }

  #inspect(database: DatabaseState, test: (sql: Trusted) => boolean): boolean {
    const { engine, cluster } = this.host;
    try {
      const pages = new ScratchPages(database.store.pin());
      return withWriter(engine, pages, cluster.settings.current, test);
    } catch (error) {
      // The leader reports why the schema cannot be read. Other errors may not occur on every replica.
      if (error instanceof SqlError) return true;
      throw error;
    }
  }
}

function hasGeneratedColumn(sql: Trusted): boolean {
  return sql.run<[string]>(TABLES).some(([text]) => GENERATED_COLUMN.test(text));
}

/** A partial index, or one on an expression, a generated column or a column whose default is parsed. */
function hasDependentIndex(sql: Trusted): boolean {
  return sql.run<[string, string, string | null]>(INDEXES).some(([name, table, text]) => {
    if (VECTOR_INDEX.test(text ?? '')) return false;
    if (CONDITION.test(text ?? '')) return true;
    const columns = sql.run(`PRAGMA main.table_xinfo(${quotedName(table)})`);
    return sql.run(`PRAGMA main.index_info(${quotedName(name)})`).some(([, cid]) => {
      // An expression has no column.
      const [, , , , given, , hidden] = columns[Number(cid)] ?? [];
      return hidden !== 0 || !PLAIN_DEFAULT.test(`${given}`);
    });
  });
}
