/**
 * Rebuilds the indexes that another engine has filled with other entries (`state-machine/steps/engine-change`).
 *
 * The leader takes one database at a time, and beside it those for which calls are waiting. It first verifies each table
 * with a read. Each wrong index is then rebuilt by one log entry, which becomes a long write if necessary. The
 * indexes that stay wrong get a mark (`wire/index-marks.ts`), and only then do waiting statements run.
 */
import { quotedName, quotedText } from '../../sql/names.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import { counters } from '../../state-machine/modules/counters.ts';
import { DRAFT } from '../../state-machine/modules/databases.ts';
import {
  FILE,
  type IndexCheck,
  indexChecks,
} from '../../state-machine/steps/engine-change/state.ts';
import { restore } from '../../state-machine/steps/restore/state.ts';
import { asQuorliteError, QuorliteError } from '../../util/error.ts';
import { cleaningOperation } from '../../wire/cleaning.ts';
import { type DatabaseId, MAIN_ID, MIRRORED_MARK } from '../../wire/databases.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { INDEXES_CHECKED } from '../../wire/modules/index-checks.ts';
import * as Since from '../../wire/since.ts';
import type { EngineStatus } from '../contract.ts';
import { reportedName } from '../in-database.ts';
import type { Node } from '../node.ts';
import { type DependentTable, dependentTables } from './dependent-indexes.ts';
import { isLeading, LeaderWork } from './leader-work.ts';
import { anyRowQuery, rewriteSteps } from './rewrite-steps.ts';
import { indexesMarkedAsWrong, inspect } from './schema.ts';

/** The delay after each attempt. The first is short, because a restart may have interrupted that attempt. */
const RETRY_MS = [5000, 60_000, 600_000, 3_600_000, 86_400_000];
/** The interval at which unchanged records are searched for a due one. */
const SEARCH_MS = 5000;
/** The most concurrent checks that begin because calls are waiting. */
const MAX_CHECKS = 4;
/** The indexes are marked as wrong after this many interrupted attempts, because the check itself may be resetting the node. */
const BLOCKING_ATTEMPTS = 3;
/** The databases without such indexes that one entry records. */
const BATCH = 500;
/** The most databases in each list of the status. */
const LISTED = 100;
/** `integrity_check` stops after this many. */
const MAX_FINDINGS = 100;

/** It is replicated, so that neither a restart nor a new leader repeats an expensive attempt early. */
interface Progress {
  readonly attempts: number;
  /** The date, and the database's last schema change, at the last attempt. */
  readonly wall: number;
  readonly schemaAt: LogIndex;
  /** What that attempt has left outdated. */
  readonly hasStaleIndexes?: boolean;
  readonly hasStaleColumns?: boolean;
  /** Whether an attempt has updated the marks of wrong indexes. */
  readonly isMarked?: boolean;
}

export class IndexRepair {
  readonly #node: Node;
  #isInRound = false;
  readonly #checking = new Set<DatabaseId>();
  /** When a check last ended without a recorded result. */
  #failedAt = -Infinity;
  /** The checksum of the records at the last search, and its time. */
  #searched = { digest: 0, at: -Infinity };

  constructor(node: Node) {
    this.#node = node;
  }

  /** Called periodically while the node leads, and there are records. */
  step(): void {
    const at = this.#node.now();
    if (!isLeading(this.#node) || at < this.#failedAt + SEARCH_MS) return;
    for (const id of this.#node.replica.stateMachine.databases.awaitingIndexCheck) {
      if (this.#checking.size >= MAX_CHECKS) break;
      void this.#start(async (work) => {
        const begunAt = this.#appliedIndex;
        if (await this.#check(work, id)) await record(work, begunAt, [id], null);
      });
    }
    const { digest } = this.#records!;
    const isSearched = digest === this.#searched.digest && at < this.#searched.at + SEARCH_MS;
    if (this.#isInRound || isSearched) return;
    this.#searched = { digest, at };
    this.#isInRound = true;
    void this.#start((work) => this.#round(work)).finally(() => {
      this.#isInRound = false;
    });
  }

  #start(job: (work: LeaderWork) => Promise<void>): Promise<void> {
    const work = new LeaderWork(this.#node);
    return job(work).catch(({ message: reason }: Error) => {
      if (work.isAbandoned) return;
      this.#failedAt = this.#node.now();
      this.#node.options.logger.warn('indexes not checked yet', { reason });
    });
  }

  status(): Pick<EngineStatus, 'staleColumns' | 'staleIndexes'> {
    const [staleIndexes, staleColumns]: [DatabaseId[], DatabaseId[]] = [[], []];
    for (const [id, check] of this.#records?.all() ?? []) {
      const progress = progressOf(check);
      if (progress?.hasStaleIndexes && staleIndexes.length < LISTED) staleIndexes.push(Number(id));
      if (progress?.hasStaleColumns && staleColumns.length < LISTED) staleColumns.push(Number(id));
    }
    return {
      ...(staleIndexes.length > 0 && { staleIndexes }),
      ...(staleColumns.length > 0 && { staleColumns }),
    };
  }

  get #records() {
    return this.#node.replica.stateMachine.main.modules?.recordsIfAny(indexChecks);
  }

  get #appliedIndex(): LogIndex {
    return this.#node.replica.stateMachine.applied.index;
  }

  async #round(work: LeaderWork): Promise<void> {
    const begunAt = this.#appliedIndex;
    const finished: DatabaseId[] = [];
    for (const [key] of [...this.#records!.all()]) {
      if (await this.#check(work, Number(key))) finished.push(Number(key));
      if (finished.length === BATCH) await record(work, begunAt, finished.splice(0), null);
    }
    if (finished.length > 0) await record(work, begunAt, finished, null);
  }

  /** Makes an attempt if one is due. Returns true if the caller has to delete the record. */
  async #check(work: LeaderWork, id: DatabaseId): Promise<boolean> {
    const { databases, applied } = this.#node.replica.stateMachine;
    if (databases.isDeleted(id)) return true;
    const machine = databases.get(id);
    const check = this.#records?.committed(`${id}`, 0);
    if (machine === undefined || check === undefined || this.#checking.has(id)) return false;
    if (!isDue(machine, check, this.#node.options.platform.clock.wallMs())) return false;
    this.#checking.add(id);
    try {
      await work.pause();
      return await this.#attempt(work, machine, check, (progress, keepsHold) =>
        record(work, applied.index, [id], progress, keepsHold),
      );
    } finally {
      this.#checking.delete(id);
    }
  }

  /** Returns true if the database had nothing to check. Otherwise it records the result. */
  async #attempt(
    work: LeaderWork,
    machine: StateMachine,
    check: IndexCheck,
    record: (progress: Progress | null, keepsHold?: boolean) => Promise<void>,
  ): Promise<boolean> {
    if (machine.isDeleted) return false;
    const { id } = machine.database;
    const last = progressOf(check);
    const attempts = (last?.attempts ?? 0) + 1;
    const now = (): Progress => ({
      attempts,
      wall: this.#node.options.platform.clock.wallMs(),
      schemaAt: machine.schema!.changedAt(),
    });
    const found = {
      hasStaleIndexes: false,
      hasStaleColumns: false,
      isMarked: last?.isMarked === true,
    };
    const names = { database: reportedName(machine, id), builtBy: check.builtBy };
    const wrongIndexes = new Set<string>();
    const fail = (error: unknown, indexes: readonly string[]): void => {
      if (work.isAbandoned) throw error;
      const { message: reason } = asQuorliteError(error);
      const what = 'index not rebuilt: statements that use it fail';
      this.#node.options.logger.error(what, { ...names, index: indexes.join(', '), reason });
      for (const index of indexes) wrongIndexes.add(index);
      found.hasStaleIndexes = true;
    };

    let tables: DependentTable[] = [];
    let marked: readonly string[] = [];
    try {
      const isOfApplication = check.builtBy === FILE || isDriversDatabase(machine);
      [tables, marked] = inspect(
        machine,
        machine.engine,
        (sql) => [dependentTables(sql, isOfApplication), indexesMarkedAsWrong(sql)] as const,
      );
      if (tables.length + marked.length === 0) return true;
    } catch (error) {
      fail(error, []);
    }
    /** Those of some unchecked indexes that may be wrong. One that has lost its mark was rebuilt. */
    const suspects = (indexes: readonly string[]): readonly string[] =>
      last?.isMarked ? indexes.filter((index) => marked.includes(index)) : indexes;

    /** Returns false if the attempt has ended, because the marks could not be stored. */
    const updateMarks = async (): Promise<boolean> => {
      if (machine.level < Since.wrongIndexes) return true;
      const after = [...wrongIndexes];
      const isCurrent =
        after.length === marked.length && marked.every((one) => wrongIndexes.has(one));
      try {
        if (!isCurrent) await work.write(id, cleaningOperation({ kind: 'mark', table: '', after }));
        found.isMarked = true;
        return true;
      } catch (error) {
        fail(error, after);
        await record({ ...now(), ...found }, true);
        return false;
      }
    };

    // The platform may reset the node during the attempt.
    if (check.holdsSql && attempts > BLOCKING_ATTEMPTS) {
      const all = tables.flatMap(({ indexes, skippedIndexes }) => [...indexes, ...skippedIndexes]);
      fail(
        new QuorliteError('TIMEOUT', `the check was interrupted ${BLOCKING_ATTEMPTS} times`),
        all,
      );
      if (await updateMarks()) await record({ ...now(), ...found });
      return false;
    }
    await record({ ...last, ...now() }, true);

    const rebuild = async (table: DependentTable): Promise<boolean> => {
      let isCorrect = true;
      const { wrong, unchecked } = await checkIndexes(work, id, table.name, table.indexes);
      for (const index of [...wrong, ...suspects(unchecked)]) {
        try {
          await work.write(id, cleaningOperation({ kind: 'reindex', table: index }));
          this.#node.options.logger.info('index rebuilt', { ...names, index });
          wrongIndexes.delete(index);
        } catch (error) {
          fail(error, [index]);
          isCorrect = false;
        }
      }
      return isCorrect;
    };

    const checkSkipped = async ({ name, skippedIndexes }: DependentTable): Promise<void> => {
      const { wrong, unchecked } = await checkIndexes(work, id, name, skippedIndexes);
      for (const index of [...wrong, ...suspects(unchecked)])
        fail(new QuorliteError('NOT_SUPPORTED', whySkipped(index)), [index]);
    };

    // An earlier attempt may have left only stored columns.
    if (last?.hasStaleIndexes !== false) {
      for (const table of tables) {
        // The check comes last, because an update of an outdated row makes its index wrong. The rewrite can fail on a wrong index.
        const rewrite = (): Promise<void> => rewriteOutdatedRows(work, id, table);
        await rewrite()
          .catch(async () => (await rebuild(table)) && rewrite())
          .catch((error) => fail(error, suspects(table.indexes)));
        await rebuild(table);
        await checkSkipped(table);
      }
      if (!(await updateMarks())) return false;
    }
    // No call has to wait for the check of stored columns.
    const hasStoredColumns = tables.some(({ storedColumns }) => storedColumns.length > 0);
    if (check.holdsSql && hasStoredColumns) await record({ ...now(), ...found });
    for (const table of tables) {
      for (const { name: column, query } of table.storedColumns) {
        // A column that cannot be checked is left to `quorlite doctor`.
        const rows = await work.scan(id, query).catch(() => null);
        if (rows?.length === 0) continue;
        found.hasStaleColumns = true;
        if (rows === null || last?.hasStaleColumns) continue;
        const what = 'a stored generated column has values that this engine computes differently';
        this.#node.options.logger.warn(what, { ...names, table: table.name, column });
      }
    }
    await record(found.hasStaleIndexes || found.hasStaleColumns ? { ...now(), ...found } : null);
    return false;
  }
}

function record(
  work: LeaderWork,
  begunAt: LogIndex,
  ids: readonly DatabaseId[],
  progress: Progress | null,
  keepsHold: boolean = false,
): Promise<void> {
  const params = [begunAt, progress && JSON.stringify(progress), Number(keepsHold), ...ids];
  return work.write(MAIN_ID, { op: 'call', code: INDEXES_CHECKED.code, params });
}

async function rewriteOutdatedRows(
  work: LeaderWork,
  database: DatabaseId,
  { negativeZeros, indexedStoredColumns }: DependentTable,
): Promise<void> {
  for (const rewrite of [...negativeZeros, ...indexedStoredColumns]) {
    const found = await work.scan(database, anyRowQuery(rewrite)).catch(() => null);
    if (found?.length === 0) continue;
    for await (const step of rewriteSteps(rewrite, (...args) => work.query(database, ...args)))
      await work.write(database, cleaningOperation(step));
  }
}

/** Indexes are unchecked if `integrity_check` cannot run, or stops early. */
async function checkIndexes(
  work: LeaderWork,
  database: DatabaseId,
  table: string,
  indexes: readonly string[],
): Promise<{ wrong: readonly string[]; unchecked: readonly string[] }> {
  if (indexes.length === 0) return { wrong: [], unchecked: [] };
  const check = `PRAGMA main.integrity_check(${quotedText(table)})`;
  const rows = await work.scan(database, check).catch(() => null);
  if (rows === null) return { wrong: [], unchecked: indexes };
  const wrong = indexes.filter((index) =>
    rows.some(([text]) => `${text} `.includes(`index ${index} `)),
  );
  const isComplete = rows.flatMap(([text]) => String(text).split('\n')).length < MAX_FINDINGS;
  return { wrong, unchecked: isComplete ? [] : indexes.filter((index) => !wrong.includes(index)) };
}

function whySkipped(index: string): string {
  return `it calls a function that the application may have replaced: create the index again or run REINDEX ${quotedName(index)}, through the application's driver if it replaces the function`;
}

function progressOf({ progress }: IndexCheck): Progress | undefined {
  try {
    return progress === undefined ? undefined : (JSON.parse(progress) ?? undefined);
  } catch {
    return undefined;
  }
}

/** A schema change shortens the delay, because the application may have dropped or replaced the index. */
function isDue(machine: StateMachine, check: IndexCheck, wallMs: number): boolean {
  const { name, outgoing } = machine.database;
  const isRestoring = machine.modules?.recordsIfAny(restore)?.get('') !== undefined;
  if (isRestoring || name === DRAFT || outgoing?.state === 'paused') return false;
  const last = progressOf(check);
  if (last === undefined || (check.holdsSql && !last.hasStaleIndexes)) return true;
  const lacksMarks = !last.isMarked && machine.level >= Since.wrongIndexes;
  const isUrgent =
    last.hasStaleIndexes && (lacksMarks || machine.schema!.changedAt() > last.schemaAt);
  const delayMs = RETRY_MS[isUrgent ? 0 : last.attempts - 1] ?? RETRY_MS.at(-1)!;
  return Math.abs(wallMs - last.wall) >= delayMs;
}

function isDriversDatabase({ database, modules }: StateMachine): boolean {
  const mark = modules?.recordsIfAny(counters)?.committed(MIRRORED_MARK, 0);
  return database.file !== undefined || Boolean(mark);
}
