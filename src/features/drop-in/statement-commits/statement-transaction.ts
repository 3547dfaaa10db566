/**
 * A transaction that commits its statements, which every replica runs again (decision 0055). It serves tokens without the
 * `pages` right, and gets no new features.
 */

import { SQLITE } from '../../../../wasm/sqlite/codes.ts';
import { tableChangeAt } from '../../../sql/rebuilds.ts';
import { createdBy } from '../../../state-machine/steps/rebuild/statement-events.ts';
import { ByteWriter } from '../../../wire/bytes.ts';
import {
  encodeConnectionLog,
  type LoggedOutcome,
  type LoggedStatement,
  Setting,
} from '../../../wire/connection-log.ts';
import { writeOperation } from '../../../wire/operation.ts';
import type { BoundValue, SqlValue } from '../../../wire/value.ts';
import { RollbackRefusal } from '../aborted-transaction.ts';
import type { Compiled } from '../compiler.ts';
import type { ConnectedFile } from '../connected-file.ts';
import { SqliteFailure } from '../engine/errors.ts';
import type { Task } from '../task.ts';
import {
  allRows,
  CONSTRAINT,
  countersOf,
  LocalTransaction,
  type Send,
  type Step,
} from '../transaction.ts';
import { copyTempObjects, refuseLocalObjects, type TempCopies } from './local-objects.ts';

const COUNTER_FUNCTIONS = ['last_insert_rowid', 'changes', 'total_changes'];
const DEFER_OFF = 'PRAGMA defer_foreign_keys = OFF';
/** Shows the rebuild guard that the transaction has created a table. TEMP tables are sent only when a write reads them. */
const CREATION = ['CREATE TEMP TABLE "a rebuild" (a)', 'DROP TABLE temp."a rebuild"'];
const ONE_CHANGE: LoggedOutcome = { errorCode: 0, changes: 1, rows: [] };
const NO_COPIES: TempCopies = new Map();

export class StatementTransaction extends LocalTransaction {
  /** The writes that a commit sends. Those that were rolled back to a savepoint are gone. */
  #log: LoggedStatement[] = [];
  #copies = NO_COPIES;
  #areCopiesStale = false;
  #hasCreatedTemp = false;

  override run(compiled: Compiled, step: Step): SqlValue[][] {
    const rows = super.run(compiled, step);
    // Switching it off discards the pending violations.
    if (compiled.facts.pragma?.name === 'defer_foreign_keys') {
      const isOff = !(step.settings & Setting.deferForeignKeys);
      if (isOff && this.#log.length > 0) this.#logOwn(step, DEFER_OFF);
    } else if (compiled.kind === 'local') {
      this.#areCopiesStale = true;
      this.#hasCreatedTemp ||= !compiled.changesRows && createdBy(step.sql) !== null;
    }
    return rows;
  }

  protected write(compiled: Compiled, step: Step): SqlValue[][] {
    const { local, compiler } = this.owner;
    const { changesRows, facts } = compiled;
    if (compiled.checkedNames !== local.applicationNames.size) {
      refuseLocalObjects(local, compiled);
      compiled.checkedNames = local.applicationNames.size;
    }
    if (compiler.hasLocalSchemas) this.#copyTempObjects(step);
    if (this.#hasCreatedTemp && tableChangeAt(step.sql)?.verb === 'drop')
      for (const sql of CREATION) this.#logOwn(step, sql);
    const { functions } = facts;
    const usesCounters = functions.size > 0 && COUNTER_FUNCTIONS.some((one) => functions.has(one));
    const counters = usesCounters ? countersOf(local) : null;
    if (counters !== null) {
      // As on the replicas, FTS5 must not write its pending rows inside this statement.
      local.rows('SAVEPOINT quorlite_flush');
      local.rows('RELEASE quorlite_flush');
      local.setCounters(counters);
    }
    const { sql, values, position, wallMs, settings } = step;
    const log = (outcome: LoggedOutcome): number =>
      this.#log.push({ sql, values, position, wallMs, settings, counters, outcome });
    const before = local.totalChanges;
    let rows: SqlValue[][];
    local.linked.hasReadTimeZone = false;
    try {
      rows = allRows(compiled, values);
    } catch (error) {
      this.#refuseLocalTime();
      if (changesRows && mayKeepChanges(error))
        log({ errorCode: error.code, changes: null, rows: [] });
      throw error;
    }
    this.#refuseLocalTime();
    // Replicas load an edited schema immediately.
    const isEdit = changesRows && facts.writesSchema && settings & Setting.writableSchema;
    if (isEdit) local.reloadSchema();
    if (!changesRows || isEdit) this.noteSchemaChange();
    // An INSERT that is ignored can still advance AUTOINCREMENT.
    const isIdle = changesRows && !facts.inserts && local.totalChanges === before;
    if (isIdle || !(changesRows || local.isWriting())) return rows;
    const changes = changesRows ? local.changes : null;
    log(
      changes === 1 && rows.length === 0 ? ONE_CHANGE : { errorCode: 0, changes, rows: [...rows] },
    );
    return rows;
  }

  /**
   * The replicas would repeat the last write in UTC. It has already run here, and a savepoint around each write would
   * make FTS5 differ from the replicas, so the whole transaction is rolled back.
   */
  #refuseLocalTime(): void {
    const { local } = this.owner;
    if (local.linked.timeZone === undefined || !local.linked.hasReadTimeZone) return;
    if (!local.isAutocommit) local.rows('ROLLBACK');
    const message = `a write with 'localtime' or 'utc' cannot be replicated as a statement outside UTC, so its transaction was rolled back: give the token the pages right, or store UTC; also check column defaults, triggers and views`;
    throw new RollbackRefusal('SQLITE_AUTH', message, { outcome: 'not-applied' });
  }

  /** Logs a statement of the driver's own before or in place of `step`. */
  #logOwn(step: Step, sql: string, values: readonly BoundValue[] = []): void {
    this.#log.push({ ...step, sql, values, counters: null, outcome: null });
  }

  #copyTempObjects(step: Step): void {
    const { local, compiler } = this.owner;
    // The rows have passed their constraints here, or were exempt from them.
    const settings = (step.settings & ~Setting.foreignKeys) | Setting.ignoreCheckConstraints;
    const copying = { ...step, settings };
    if (this.#areCopiesStale) {
      for (const sql of this.#copies.values()) this.#logOwn(copying, sql);
      this.#copies = NO_COPIES;
      this.#areCopiesStale = false;
    }
    const copied = copyTempObjects(local, step.sql, this.#copies, compiler.hasChangedLike);
    for (const { sql, values } of copied.statements) this.#logOwn(copying, sql, values);
    this.#copies = copied.copies;
    this.enter(step);
  }

  protected mark(): () => void {
    const [length, copies, areCopiesStale] = [this.#log.length, this.#copies, this.#areCopiesStale];
    return () => {
      this.#log.length = length;
      this.#copies = copies;
      this.#areCopiesStale = areCopiesStale;
    };
  }

  protected forget(): void {
    this.#log = [];
    this.#copies = NO_COPIES;
    this.#areCopiesStale = this.#hasCreatedTemp = false;
  }

  *commit(send: Send, checksLock: boolean): Task<void> {
    const { local, files } = this.owner;
    const file = files[0]!;
    const statements = this.#log;
    if (statements.length > 0 || (checksLock && file.lock?.isExclusive)) {
      const log = encodeConnectionLog({ base: file.pinned!.index, seed: this.seed, statements });
      const index = yield* send(file, log, true);
      if (statements.length > 0) this.applied.set(file, index);
    }
    try {
      // It keeps the changes to TEMP tables.
      local.rows('COMMIT');
      this.outlivesRollback = false;
    } catch (error) {
      // The cluster has the writes, so the application must not take them for failed.
      if (statements.length === 0) throw error;
    }
  }
}

/** Has the replicas run VACUUM. The caller has its thread's turn to write. */
export function* vacuumOnReplicas(file: ConnectedFile): Task<void> {
  if (file.keepsLock) {
    // An ordinary write would wait for this connection's own lock.
    const out = new ByteWriter();
    writeOperation(out, { op: 'execute', sql: 'VACUUM' });
    yield* file.send(out.take(), true);
  } else yield* file.queue.replicate(file.cluster.maintain('VACUUM'));
}

/** Besides `OR FAIL`, SQLite keeps the earlier rows after some errors for which it opens no statement journal. */
function mayKeepChanges(error: unknown): error is SqliteFailure {
  const code = error instanceof SqliteFailure ? error.code & 0xff : 0;
  return code === CONSTRAINT || code === SQLITE.MISMATCH || code === SQLITE.ERROR;
}
