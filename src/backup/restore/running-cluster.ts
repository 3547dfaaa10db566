/**
 * Restores one database of a running cluster: replay and verify the backup, pause that database's writes, back up the
 * current state, stage the differences, and switch. The data is unchanged until the switch.
 */
import { PAGE_SIZE } from '../../../wasm/page-store.ts';
import { machineOf } from '../../node/in-database.ts';
import type { Node } from '../../node/node.ts';
import { fastForward } from '../../node/recovery/fast-forward.ts';
import { floorsAfter } from '../../node/recovery/renew-numbers.ts';
import { settled } from '../../node/recovery/successor-cluster.ts';
import type { RestoreRequest, RestoreResult } from '../../node/restore-contract.ts';
import { operationBytes, writeOf } from '../../node/writes/encode-command.ts';
import type { TimerHandle } from '../../platform/contract.ts';
import { lastToken } from '../../state-machine/catalog/floors.ts';
import type { FrozenState, StateMachine } from '../../state-machine/contract.ts';
import { requireSchema } from '../../state-machine/database/engines.ts';
import { arrival, arrivalIn } from '../../state-machine/history/arrival.ts';
import { type DatabaseRecord, DRAFT } from '../../state-machine/modules/databases.ts';
import { MAX_FLOOR } from '../../state-machine/modules/fences.ts';
import { reword } from '../../state-machine/replay/rewording.ts';
import { DEFAULT_SETTINGS } from '../../state-machine/settings/settings.ts';
import { PAUSE_MS } from '../../state-machine/steps/restore/state.ts';
import { amendError, asQuorliteError, QuorliteError } from '../../util/error.ts';
import { ByteWriter } from '../../wire/bytes.ts';
import {
  type DatabaseId,
  databaseDeleted,
  databaseProtected,
  MAIN_ID,
} from '../../wire/databases.ts';
import type { LogIndex } from '../../wire/entry.ts';
import type { ModuleOperation } from '../../wire/module-operation.ts';
import { CANCEL, PAUSE, STAGE, SWITCH } from '../../wire/modules/restore.ts';
import { type Operation, writeOperation } from '../../wire/operation.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import type { SqlInput } from '../../wire/value.ts';
import {
  nameField,
  type ReplayedDatabase,
  requireOwnIndex,
  restoreSource,
} from './find-database.ts';
import { keepDefaults } from './keep-defaults.ts';
import { definitionOf, keepSharing } from './keep-sharing.ts';
import { stagedModules } from './module-records.ts';
import { validTokens } from './new-cluster.ts';
import { discardReplay, pacer, type ReplayOptions, replay } from './replay.ts';
import { changedPages, stagedPages } from './staged-bytes.ts';

/** Maximum bytes staged per log entry. */
const STAGE_BYTES = 1024 * 1024;
/** The switch copies all staged data, so it has a longer timeout than the other steps. */
const SWITCH_MS = 600_000;
const ONLY_MAIN =
  'this restores only the database "main": select another with --database, or stop all nodes and restore into a data directory to get all of them';

type Options = Pick<
  ReplayOptions,
  'platform' | 'limits' | 'logger' | 'signal' | 'progress' | 'beforeCommit'
>;

export interface RestoringNode extends Pick<Node, 'session' | 'replica'> {
  readonly cluster: string;
  /** The database to change. */
  readonly database: DatabaseRecord;
  /** Resolves to an index at or after `index` once the store can restore it. */
  secure(index: LogIndex): Promise<LogIndex>;
  /** Records the undo point in the store, which protects it from `backup delete`. */
  recordUndo?(index: LogIndex): Promise<void>;
}

export async function restoreRunning(
  options: ReplayOptions,
  node: RestoringNode,
  request: RestoreRequest,
): Promise<RestoreResult> {
  requireOwnIndex(request, node.replica.stateMachine.databases.get(node.database.id), node.cluster);
  if (!request.dryRun) await requireUnprotected(node);
  const replayed = await replay(options, request, node.cluster);
  try {
    const { machine, report: found } = await restoreSource(replayed, node.database, node.cluster);
    requireCompatible(machine, machineOf(node.replica.stateMachine, node.database.id));
    const warnings = [...found.warnings, ...tokenWarnings(options, node, replayed)];
    const hasOthers = [machine, node.replica.stateMachine].some(
      ({ databases }) => databases.count > 1,
    );
    if (hasOthers && node.database.id === MAIN_ID && request.database === undefined)
      warnings.push(ONLY_MAIN);
    const report = { ...found, warnings };
    if (request.dryRun) return { ...report, appliedIndex: null, undo: null };
    return await replaceWith(options, node, { machine, report, endIndex: replayed.endIndex });
  } finally {
    replayed.machine.close();
    await discardReplay(options);
  }
}

/** Saves the replay of a restore that the state machine would refuse. Throws `FORBIDDEN`. */
export async function requireUnprotected({ replica, database }: RestoringNode): Promise<void> {
  if (!database.protected) return;
  // This node may not have applied the removal of the protection yet.
  const fresh = { consistency: 'linearizable', timeoutMs: PAUSE_MS } as const;
  await settled((done) => replica.reads.whenFresh(fresh, done));
  if (replica.stateMachine.databases.recordOf(database.id)?.protected)
    throw databaseProtected(database.name);
}

/** A running cluster keeps its own tokens, so those of another cluster's backup are lost. */
function tokenWarnings(
  { platform }: Options,
  node: RestoringNode,
  replayed: ReplayedDatabase,
): string[] {
  if (replayed.report.cluster === node.cluster) return [];
  const now = platform.clock.wallMs();
  const own = validTokens(node.replica.stateMachine.main, now);
  const { length } = [...validTokens(replayed.machine, now)].filter((id) => !own.has(id));
  if (length === 0) return [];
  return [
    `the backup has API tokens that this cluster does not have (${length}), and they are not restored: issue new ones with quorlite token create, or stop all nodes and restore into a data directory with --with-tokens`,
  ];
}

/** Replaces the state of a database with a replayed one. */
export async function replaceWith(
  options: Options,
  node: RestoringNode,
  replayed: ReplayedDatabase,
): Promise<RestoreResult> {
  const { engine } = node.replica.stateMachine;
  await keepDefaults(replayed.machine, engine, pacer(options));
  // `requireCompatible` has checked the schema on the cluster's engine.
  replayed.machine.setEngine(node.replica.stateMachine.engineName);
  const floor = Math.min(MAX_FLOOR, versionFloor(options, node, replayed));
  await fastForward(replayed.machine, options.platform.clock.wallMs());
  return new Replacement(options, node, replayed, floor).run();
}

/** The lower bound for fencing tokens and versions; 0 if the cluster is the backup's and knows its own. */
function versionFloor(
  { platform }: Options,
  node: RestoringNode,
  { machine, report, endIndex = 0 }: ReplayedDatabase,
): number {
  // The rows of a fork may contain the fencing tokens of its source.
  if (node.database.name === DRAFT) return lastToken(machine);
  return report.cluster === node.cluster ? 0 : floorsAfter(machine, endIndex, platform).version;
}

/** Throws `NOT_SUPPORTED`, `TRANSACTION_TOO_LARGE`. */
export function requireCompatible(restored: StateMachine, current: StateMachine): void {
  const hint = 'stop all nodes and restore into a data directory instead';
  if (restored.level > current.level) {
    const message = `the backup has feature level ${restored.level}, but this cluster has ${current.level}`;
    throw new QuorliteError('NOT_SUPPORTED', message, {
      hint: `upgrade all nodes first, or ${hint}`,
    });
  }
  // The limits of a database do not apply to a restore.
  const { dateForm, numberBinding, maxPageCount } = current.databases.get(MAIN_ID)!.settings();
  if (restored.settings()['dateForm'] !== dateForm) {
    const message = 'the backup and this cluster have different dateForm settings';
    throw new QuorliteError('NOT_SUPPORTED', message, { hint });
  }
  const binding = restored.settings()['numberBinding'];
  if (binding !== numberBinding) {
    const message = 'the backup and this cluster have different numberBinding settings';
    throw new QuorliteError('NOT_SUPPORTED', message, {
      hint: `run quorlite settings numberBinding=${binding} first, or ${hint}`,
    });
  }
  requireSchema(restored, current.engine);
  const pages = restored.stats()['pages']!;
  if (pages > maxPageCount!) throw tooLarge(pages, 'the cluster setting maxPageCount');
}

function tooLarge(pages: number, limit: string): QuorliteError {
  const message = `the restore needs at least ${pages} pages of ${PAGE_SIZE} bytes`;
  return new QuorliteError('TRANSACTION_TOO_LARGE', message, {
    hint: `raise ${limit}, or stop all nodes and restore into a data directory`,
  });
}

export function writeTo(
  { session }: Pick<RestoringNode, 'session'>,
  database: DatabaseId,
  operation: Operation,
  timeoutMs: number = PAUSE_MS,
): Promise<Extract<CommandOutcome, { ok: true }>> {
  const bytes = operationBytes((out) => writeOperation(out, operation));
  return new Promise((resolve, reject) => {
    session.write({ ...writeOf(bytes), database, timeoutMs }, (outcome) =>
      outcome.ok ? resolve(outcome) : reject(reword(outcome.error)),
    );
  });
}

export function whenApplied(
  { replica }: Pick<RestoringNode, 'replica'>,
  minIndex: LogIndex,
): Promise<void> {
  const fresh = { consistency: 'session', minIndex, timeoutMs: PAUSE_MS } as const;
  return settled((done) => replica.reads.whenFresh(fresh, done));
}

class Replacement {
  readonly #options: Options;
  readonly #node: RestoringNode;
  readonly #replayed: ReplayedDatabase;
  readonly #floor: number;
  readonly #isFork: boolean;
  /** Set during the pause. */
  #restored!: FrozenState;
  #warnings: string[] = [];
  #since: LogIndex = 0;
  #renewal: TimerHandle | null = null;

  constructor(options: Options, node: RestoringNode, replayed: ReplayedDatabase, floor: number) {
    this.#options = options;
    this.#node = node;
    this.#replayed = replayed;
    this.#isFork = node.database.name === DRAFT;
    this.#floor = floor;
  }

  async run(): Promise<RestoreResult> {
    const { report } = this.#replayed;
    const name = nameField(this.#node.database);
    const undo = { cluster: this.#node.cluster, index: await this.#prepare(), ...name };
    const { cluster, index } = report;
    // Log the undo point, because the caller may never receive the response.
    if (!this.#isFork)
      this.#options.logger.warn('restoring a backup', {
        ...name,
        cluster,
        index,
        undoIndex: undo.index,
      });
    const { pageCount, pageHash } = this.#restored.meta;
    try {
      const appliedIndex = await this.#call(SWITCH, [pageCount, pageHash, this.#floor], SWITCH_MS);
      return { ...report, warnings: [...report.warnings, ...this.#warnings], appliedIndex, undo };
    } catch (error) {
      if (this.#isFork) throw error;
      const hint = `restoring index ${index} again is safe; the undo point is index ${undo.index}`;
      throw amendError(asQuorliteError(error), { hint });
    }
  }

  /** Resolves to the index of the undo point. */
  async #prepare(): Promise<LogIndex> {
    try {
      // An empty database needs a header, which records where the database ends.
      if (machineOf(this.#node.replica.stateMachine, this.#node.database.id).stats()['pages'] === 0)
        await this.#write({ op: 'execute', sql: 'VACUUM' });
      this.#since = await this.#write({ op: 'call', code: PAUSE.code, params: [] });
      this.#renewLater();
      this.#options.progress?.('backing up the current state, and comparing pages');
      await whenApplied(this.#node, this.#since);
      const undo = await this.#node.secure(this.#since);
      const { machine } = this.#replayed;
      const definition = await this.#readCurrent(definitionOf);
      this.#warnings = await keepSharing(machine, definition, pacer(this.#options));
      this.#restored = machine.freeze!([]);
      await this.#stageAll();
      // The engine may have been switched since the first check.
      requireSchema(machine, this.#node.replica.stateMachine.engine);
      await this.#node.recordUndo?.(undo);
      this.#options.beforeCommit?.();
      return undo;
    } catch (error) {
      // If this fails too, the pause expires by itself.
      if (this.#since > 0) await this.#call(CANCEL, []).catch(() => {});
      throw amendError(asQuorliteError(error), { outcome: 'not-applied' });
    } finally {
      if (this.#renewal !== null) this.#options.platform.timers.cancel(this.#renewal);
    }
  }

  #renewLater(): void {
    this.#renewal = this.#options.platform.timers.after(PAUSE_MS / 6, () => {
      this.#renewLater();
      // The next step detects an expired pause.
      this.#call(STAGE, [1, new Uint8Array(0)]).catch(() => {});
    });
  }

  async #stageAll(): Promise<void> {
    const current = await this.#readCurrent((machine) => machine.freeze!([]));
    const differing = await changedPages(this.#restored, current, pacer(this.#options)).finally(
      () => current.release(),
    );
    const limit = Math.min(
      STAGE_BYTES,
      this.#node.replica.stateMachine.main.settings()['entryBytes']! / 2,
    );
    const out = new ByteWriter(limit + PAGE_SIZE);
    const stored = this.#node.replica.stateMachine.databases.storedBytes / PAGE_SIZE;
    const others = Math.max(0, stored - current.meta.pageCount);
    let end = current.meta.pageCount;
    const flush = async (): Promise<void> => {
      const first = end + 1;
      end += out.length / PAGE_SIZE;
      this.#requireCapacity(end, current.meta.pageCount, differing.length, others);
      await this.#call(STAGE, [first, out.view()]);
      out.length = 0;
      this.#options.progress?.(`sending the changed pages: ${end - current.meta.pageCount} sent`);
      this.#options.signal?.throwIfAborted();
    };
    for (const page of this.#staged(current.meta, differing)) {
      out.raw(page);
      if (out.length >= limit) await flush();
    }
    await flush();
  }

  #readCurrent<T>(read: (current: StateMachine) => T): Promise<T> {
    const machine = this.#node.replica.stateMachine;
    return new Promise((resolve, reject) => {
      machine.betweenEntries((isOpen) => {
        const current = machine.databases.get(this.#node.database.id);
        try {
          if (current === undefined) throw databaseDeleted();
          if (!isOpen) throw new QuorliteError('NOT_READY', 'this node cannot read its state now');
          resolve(read(current));
        } catch (error) {
          reject(error);
        }
      });
    });
  }

  *#staged(current: FrozenState['meta'], differing: readonly number[]): Generator<Uint8Array> {
    const { machine, report, endIndex } = this.#replayed;
    yield* stagedPages(this.#restored, current.pageCount, differing);
    const shiftMs = current.elapsed - current.wall - (machine.elapsed - machine.wall);
    const running = this.#node.replica.stateMachine.databases.get(this.#node.database.id);
    yield* stagedModules(machine, {
      shiftMs,
      index: this.#since,
      numbering: arrivalIn(running?.modules?.recordsIfAny(arrival)),
      otherEnd: report.cluster === this.#node.cluster ? undefined : endIndex,
      isFork: this.#isFork,
    });
  }

  /**
   * Rejects a restore that would stop a node with all pages in memory. A replaced or truncated page
   * exists twice until its entry is applied. `others` counts the pages of the other databases.
   */
  #requireCapacity(end: number, before: number, replaced: number, others: number): void {
    const peak = 2 * end - Math.min(before, this.#restored.meta.pageCount - replaced);
    const { pageCacheBytes, maxPageBytes } = this.#options.limits;
    if (pageCacheBytes === 0 && (peak + others) * PAGE_SIZE > maxPageBytes)
      throw tooLarge(peak + others, 'limits.maxPageBytes');
    const limit = Math.max(
      this.#node.replica.stateMachine.main.settings()['maxPageCount']!,
      DEFAULT_SETTINGS.maxPageCount,
    );
    if (peak > limit) throw tooLarge(peak, 'the cluster setting maxPageCount');
  }

  #call({ code }: ModuleOperation, args: SqlInput[], timeoutMs?: number): Promise<LogIndex> {
    return this.#write({ op: 'call', code, params: [this.#since, ...args] }, timeoutMs);
  }

  async #write(operation: Operation, timeoutMs?: number): Promise<LogIndex> {
    return (await writeTo(this.#node, this.#node.database.id, operation, timeoutMs)).index;
  }
}
