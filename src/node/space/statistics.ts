/**
 * Refreshes the query planner's statistics, as SQLite recommends for long-lived connections.
 *
 * After writes, the leader asks `PRAGMA optimize` on a disposable copy of the database which tables
 * it would analyze. Only if there are any does it log the real statement, which every replica runs
 * like a client's. Such an entry counts as a schema change, so it must be rare.
 */

import type { EngineHost, Writer } from '../../../wasm/engine.ts';
import { refusesWrites } from '../../state-machine/catalog/availability.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import type { ClusterSettings } from '../../state-machine/settings/settings.ts';
import { engineLimits } from '../../state-machine/settings/state.ts';
import type { DatabaseId } from '../../wire/databases.ts';
import { STAGED } from '../../wire/import-steps.ts';
import { ChangedDatabases } from '../database-watchers.ts';
import { reportedName } from '../in-database.ts';
import type { Node } from '../node.ts';
import { writeOf } from '../writes/encode-command.ts';
import { pageUsage, sizeOf } from './page-usage.ts';

/**
 * Analyzes (0x2) every table (0x10000) that has an index without statistics, or has grown or shrunk
 * tenfold, with an `analysis_limit` (0x10).
 */
const OPTIMIZE = 'PRAGMA optimize(0x10012)';
/** With 0x1 it only lists the ANALYZE statements. */
const DRY_RUN = 'PRAGMA optimize(0x10013)';
/**
 * The lines of a dry run that justify an entry. SQLite always lists an empty table without an index.
 * The tables of an unfinished import are analyzed when they are published.
 */
const WORTHWHILE = `SELECT printf('ANALYZE "main"."%w"', tbl_name) FROM sqlite_schema
  WHERE type = 'index' AND tbl_name NOT GLOB '${STAGED}*'`;
/** Minimum interval between checks. */
const PAUSE_MS = 10_000;
/** Interval between checks under writes that change neither the schema nor the size much. */
const ROUTINE_MS = 300_000;
/** The dry run reads no clock and no random bytes that matter. */
const HOST: EngineHost = { wallMs: () => 0, monotonicMs: () => 0, random: () => {} };

export class PlannerStatistics {
  readonly #node: Node;
  readonly #main: DatabaseStatistics;
  readonly #changed: ChangedDatabases;
  /** The other databases that have `autoAnalyzeBytes`, and those of them that have changed or await a check. */
  readonly #large = new Map<DatabaseId, DatabaseStatistics>();
  readonly #active = new Set<DatabaseId>();

  constructor(node: Node) {
    this.#node = node;
    this.#main = new DatabaseStatistics(node);
    this.#changed = new ChangedDatabases(node);
  }

  /** Called periodically. It checks at most one database besides `main`. */
  step(): void {
    const { replica, options } = this.#node;
    const { raft, stateMachine } = replica;
    const { autoAnalyzeBytes } = options.limits;
    // Entries of earlier terms are not new writes.
    const isLeading = raft.role === 'leader' && stateMachine.applied.term === raft.term;
    if (!isLeading || autoAnalyzeBytes === 0) {
      this.#main.reset();
      this.#changed.stop();
      return;
    }
    if (replica.applying || replica.isExecutingLongWrite) return;
    this.#main.step(stateMachine.main);
    const { ids, isComplete } = this.#changed.take();
    if (isComplete) this.#large.clear();
    else for (const id of ids) this.#active.add(id);
    for (const id of this.#active) {
      const machine = stateMachine.databases.get(id);
      if (machine === undefined || sizeOf(machine) < autoAnalyzeBytes) {
        this.#large.delete(id);
        this.#active.delete(id);
        continue;
      }
      const statistics = this.#large.get(id) ?? new DatabaseStatistics(this.#node, 'written');
      this.#large.set(id, statistics);
      const hasChecked = statistics.step(machine);
      if (statistics.isSettled) this.#active.delete(id);
      if (hasChecked) return;
    }
  }
}

class DatabaseStatistics {
  readonly #node: Node;
  /** The page hash at the last step; '' while this node does not lead. */
  #hash: string;
  /** The state at the last check. */
  #checked = { at: Number.NEGATIVE_INFINITY, liveBytes: 0, schemaAt: 0 };
  /** When the next check is due. Only a write schedules one, so an idle cluster stays idle. */
  #dueAt = Number.POSITIVE_INFINITY;
  #isRunning = false;

  /** With a `hash` that no pages have, the first step counts as a write. */
  constructor(node: Node, hash: string = '') {
    this.#node = node;
    this.#hash = hash;
  }

  /** Whether it needs no step until the next write. */
  get isSettled(): boolean {
    return this.#dueAt === Number.POSITIVE_INFINITY && !this.#isRunning && this.#hash !== '';
  }

  reset(): void {
    this.#hash = '';
    this.#dueAt = Number.POSITIVE_INFINITY;
  }

  /** Returns whether it ran a check. */
  step(stateMachine: StateMachine): boolean {
    if (this.#isRunning || refusesWrites(stateMachine.database)) return false;
    const { autoAnalyzeBytes } = this.#node.options.limits;
    const now = this.#node.now();
    const { hash, liveBytes } = pageUsage(stateMachine);
    const state = { at: now, liveBytes, schemaAt: stateMachine.schema?.changedAt() ?? 0 };
    const wasWritten = this.#hash !== '' && hash !== this.#hash;
    this.#hash = hash;
    if (wasWritten && liveBytes >= autoAnalyzeBytes && this.#mayBeStale(state)) {
      this.#dueAt = Math.min(this.#dueAt, now + PAUSE_MS);
    }
    if (now < this.#dueAt) return false;
    this.#dueAt = Number.POSITIVE_INFINITY;
    this.#checked = state;
    this.#refresh(stateMachine);
    return true;
  }

  #mayBeStale({
    at,
    liveBytes,
    schemaAt,
  }: {
    at: number;
    liveBytes: number;
    schemaAt: number;
  }): boolean {
    const checked = this.#checked;
    const isResized = liveBytes > 2 * checked.liveBytes || 2 * liveBytes < checked.liveBytes;
    return isResized || schemaAt !== checked.schemaAt || at - checked.at >= ROUTINE_MS;
  }

  #refresh(stateMachine: StateMachine): void {
    const { session, options } = this.#node;
    const { id } = stateMachine.database;
    const database = reportedName(stateMachine, id);
    const finish = (error: Error | null): void => {
      this.#isRunning = false;
      if (error)
        options.logger.warn('planner statistics not refreshed', { database, error: error.message });
      // Its own entry must not schedule another check.
      this.#hash = '';
      this.#checked.schemaAt = stateMachine.schema?.changedAt() ?? 0;
    };
    try {
      const tables = this.#staleTables(stateMachine);
      if (tables === 0) return;
      this.#isRunning = true;
      options.logger.info('refreshing planner statistics', { database, tables });
      session.write(
        {
          database: id,
          ...writeOf({ op: 'execute', sql: OPTIMIZE }),
          timeoutMs: options.limits.maxRequestTimeoutMs,
        },
        (outcome) => finish(outcome.ok ? null : outcome.error),
      );
    } catch (error) {
      finish(error as Error);
    }
  }

  /** Number of tables with an index that need ANALYZE. */
  #staleTables(stateMachine: StateMachine): number {
    const settings = stateMachine.settings() as ClusterSettings;
    const pages = stateMachine.scratch();
    try {
      const writer = stateMachine.engine.openWriter(pages, HOST, engineLimits(settings));
      try {
        const worthwhile = new Set(firstColumn(writer, WORTHWHILE));
        const listed = writer.privileged(() => firstColumn(writer, DRY_RUN));
        return listed.filter((line) => worthwhile.has(line)).length;
      } finally {
        writer.close();
      }
    } finally {
      pages.close();
    }
  }
}

function firstColumn(writer: Writer, sql: string): string[] {
  const statement = writer.prepare(sql)!;
  const values: string[] = [];
  while (statement.step()) values.push(String(statement.row()[0]));
  statement.reset();
  return values;
}
