/**
 * Runs restores or forks, verifications, log searches and deletions on a running node, at most one of each,
 * using temporary files in its data directory. Also schedules the leader's periodic verification.
 */

import type {
  BackupLogMatches,
  BackupLogSearch,
  BackupStatus,
  BoundDatabase,
  DeleteBackupsRequest,
  DeletedBackups,
} from '../../node/backup-contract.ts';
import { requireManyDatabases } from '../../node/members/single-database.ts';
import type { Node } from '../../node/node.ts';
import { idleDraft } from '../../node/recovery/fast-forward.ts';
import { formatId } from '../../node/reports/format-id.ts';
import type {
  PastForkRequest,
  RestoreRequest,
  RestoreResult,
  TableRestoreRequest,
  TableRestoreResult,
  Verification,
  VerifyRequest,
} from '../../node/restore-contract.ts';
import type { Running } from '../../node/statements-contract.ts';
import { reword } from '../../state-machine/replay/rewording.ts';
import { anotherRestore } from '../../state-machine/steps/restore/state.ts';
import { must } from '../../util/assert.ts';
import { asQuorliteError, badRequest, QuorliteError } from '../../util/error.ts';
import { type DatabaseId, type DatabaseInfo, MAIN } from '../../wire/databases.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { deleteBackups } from '../delete.ts';
import { storedBase } from '../format/base.ts';
import { readChain } from '../format/catalog.ts';
import { parseIdentities } from '../format/encryption-keys.ts';
import { storedPieces } from '../format/log.ts';
import { damaged, putObject, unlessDamaged } from '../format/object.ts';
import { undoKey } from '../format/object-keys.ts';
import { readVerificationRecord } from '../format/verification-record.ts';
import type { BackupSetup } from '../setup.ts';
import { isDue, SKEW_MS } from '../shipping/due-time.ts';
import { deleteChain } from '../shipping/retention.ts';
import type { BackupStore } from '../stores/contract.ts';
import { nameField, requestedName, restoreTarget } from './find-database.ts';
import { missingBackups } from './missing-backups.ts';
import { checkFork, discardDraft, forkPast } from './past-fork.ts';
import { restorePristine } from './pristine-node.ts';
import { clearReplay, type ReplayOptions } from './replay.ts';
import { reportingDamage } from './report-damage.ts';
import { boundOf, notCovered } from './restore-point.ts';
import { type RestoringNode, restoreRunning } from './running-cluster.ts';
import { searchBackups, searchedDatabase } from './search-log.ts';
import { verifyBackup } from './verify.ts';

/** Poll interval for the verification record, and the longest delay before a retry. */
const POLL_MS = 60_000;
const RETRY_MS = 3_600_000;
/** How long a deletion waits for the leader to update its gaps. */
const REVIEW_MS = 3000;

/** File name prefix for each kind of work. */
const WORK = ['restoring', 'verifying', 'searching', 'deleting'] as const;

/** A chain and the index up to which it has been written. */
interface Flushed {
  readonly name: string;
  readonly index: LogIndex;
}

type Work = (typeof WORK)[number];

/** How work appears in the list of statements. */
type Listing = Pick<Running, 'kind' | 'sql' | 'database'>;

interface Job {
  readonly stop: AbortController;
  readonly startedAt: number;
  /** Null if it is not listed. */
  readonly listing: Listing | null;
  phase: string;
  state: Running['state'];
}

export interface NodeRestoresDeps {
  readonly node: Node;
  readonly setup: BackupSetup;
  /** Aborted when the node stops. */
  readonly signal: AbortSignal;
  /** Sends a backup request to the leader. */
  ask(request: { readonly op: 'flush' | 'create' }, timeoutMs: number): Promise<unknown>;
  /** Fetches the leader's current backup status; null if no leader responds. */
  leaderStatus(): Promise<BackupStatus | null>;
}

export class NodeRestores {
  /** Error of the last scheduled verification; '' if it succeeded. */
  problem = '';
  readonly #deps: NodeRestoresDeps;
  readonly #running = new Map<Work, Job>();
  /** Wall-clock time; 0 for never. */
  #verifiedAt = 0;
  /** Monotonic time before which no scheduled verification starts. */
  #retryAt = 0;
  #pollAt = 0;
  /** The draft that was idle at the last poll. */
  #idleDraft: DatabaseId | undefined;

  constructor(deps: NodeRestoresDeps) {
    this.#deps = deps;
    // Remove the files that a killed process left.
    for (const prefix of WORK)
      clearReplay({ folder: must(deps.node.options.storage.folder), prefix });
    deps.signal.addEventListener('abort', () => {
      for (const { stop } of this.#running.values()) stop.abort(deps.signal.reason);
    });
  }

  get isBusy(): boolean {
    return this.#running.size > 0;
  }

  running(): Running[] {
    return [...this.#running.values()].flatMap((job) => {
      const { stop, startedAt, listing, phase, state } = job;
      if (listing === null) return [];
      const cancel = state === 'committed' ? undefined : stop.abort.bind(stop);
      return { ...listing, key: job, state, phase, token: null, startedAt, cancel };
    });
  }

  /** -1 if no verification is known, or its date is in the future. */
  get verifiedAgeMs(): number {
    const ageMs = Math.floor(this.#wallMs - this.#verifiedAt);
    return this.#verifiedAt === 0 || ageMs < -SKEW_MS ? -1 : Math.max(0, ageMs);
  }

  get #wallMs(): number {
    return this.#deps.node.options.platform.clock.wallMs();
  }

  get #cluster(): string {
    return formatId(this.#deps.node.identity.cluster);
  }

  restore(request: RestoreRequest & BoundDatabase, timeoutMs: number): Promise<RestoreResult> {
    return this.#restoring('database', request, timeoutMs, !request.dryRun, (options, node) =>
      restoreRunning(options, node, request),
    );
  }

  /** Restores all databases into a node that has refused to bootstrap. */
  restorePristine(request: RestoreRequest, timeoutMs: number): Promise<RestoreResult> {
    const { node } = this.#deps;
    if (this.#running.has('restoring')) throw reword(anotherRestore());
    if ((request.database ?? MAIN) !== MAIN) throw node.joining.refusal;
    const listing = { kind: 'restore', sql: '(restore cluster)' } as const;
    return this.#work('restoring', listing, request, timeoutMs, (options) =>
      restorePristine(options, node, request),
    );
  }

  async restoreTables(
    request: TableRestoreRequest & BoundDatabase,
    timeoutMs: number,
  ): Promise<TableRestoreResult> {
    const { checkTables, restoreTables } = await import(
      '../../features/import-export/restore-tables.ts'
    );
    checkTables(request);
    const needsUndo = request.replace === true && !request.dryRun;
    const { continuous } = this.#deps.setup.config;
    const { service } = this.#deps.node;
    const what = `${request.where === undefined ? 'table' : 'rows of'} ${request.tables.join(', ')}`;
    return this.#restoring(what, request, timeoutMs, needsUndo, (options, node) =>
      restoreTables(options, { ...node, service, continuous }, request),
    );
  }

  fork(request: PastForkRequest, timeoutMs: number): Promise<DatabaseInfo> {
    requireManyDatabases(this.#deps.node);
    checkFork(this.#deps.node.replica.stateMachine.main, request);
    return this.#restoring('as a fork', request, timeoutMs, false, (options, node) =>
      forkPast(options, node, request),
    );
  }

  /** Runs a restore once the store has its point and, with `needsUndo`, the current state. */
  async #restoring<T>(
    what: string,
    request: RestoreRequest & BoundDatabase,
    timeoutMs: number,
    needsUndo: boolean,
    restore: (options: ReplayOptions, node: RestoringNode) => Promise<T>,
  ): Promise<T> {
    const { node, setup, ask } = this.#deps;
    const { session, replica } = node;
    const cluster = this.#cluster;
    if (this.#running.has('restoring')) throw reword(anotherRestore());
    const database = restoreTarget(replica.stateMachine.main, request);
    const { wall } = boundOf(request, this.#wallMs);
    const until = node.now() + timeoutMs;
    const leftMs = (): number => Math.max(1, Math.ceil(until - node.now()));
    const flush = () => ask({ op: 'flush' }, leftMs()) as Promise<Flushed>;
    const secure = async (): Promise<LogIndex> => (await flush()).index;
    const listing = { kind: 'restore', sql: `(restore ${what})`, ...nameField(database) } as const;
    const result = await this.#work('restoring', listing, request, timeoutMs, async (options) => {
      const { store } = options;
      // Flush, because the restore point may be within the last second. Without continuous backup,
      // the undo point is a new full backup.
      const flushed = setup.config.continuous ? await flush() : null;
      const check = (point: Flushed) =>
        reportingDamage({ store, platform: options.platform }, () => checkUndoPoint(store, point));
      if (flushed && needsUndo && (await unlessDamaged(check(flushed))) === null) {
        await ask({ op: 'create' }, leftMs());
        await checkUndoPoint(store, await flush());
      }
      const status = await this.#deps.leaderStatus();
      if (
        status?.continuous === false &&
        request.at !== undefined &&
        cluster.startsWith(request.cluster ?? '')
      )
        requireFullBackupCovers(status, wall, replica.stateMachine.applied.index);
      const recordUndo = (index: LogIndex) => putObject(store, undoKey(cluster), { index });
      return restore(
        { ...options, current: status?.name, missing: missingBackups(status) },
        { session, replica, cluster, database, secure, recordUndo },
      );
    });
    // Until this flush, the newest backup holds the replaced data. A failure shows in the backup
    // status.
    if (needsUndo) secure().catch(() => {});
    return result;
  }

  async searchLog(
    request: BackupLogSearch & BoundDatabase,
    timeoutMs: number,
  ): Promise<BackupLogMatches> {
    if (this.#running.has('searching'))
      throw new QuorliteError('CONFLICT', 'this node is already searching the backups');
    const { stateMachine } = this.#deps.node.replica;
    const cluster = this.#cluster;
    const name = requestedName(stateMachine.main, request);
    const isOwn = cluster.startsWith(request.cluster?.slice(0, cluster.length) ?? '');
    const known = isOwn ? stateMachine.databases.find(name)?.database : undefined;
    const listing = { kind: 'search', sql: '(search the backups)' } as const;
    return this.#work('searching', listing, request, timeoutMs, async (options) => {
      const database = known ?? (await searchedDatabase(options, request, name, cluster));
      return searchBackups(options, request, database, cluster);
    });
  }

  async delete(request: DeleteBackupsRequest, timeoutMs: number): Promise<DeletedBackups> {
    const { setup, ask, leaderStatus } = this.#deps;
    if (this.#running.has('deleting') || this.#running.has('restoring'))
      throw new QuorliteError('CONFLICT', 'this node is restoring or deleting a backup', {
        hint: 'nothing was deleted: retry when it has finished',
      });
    return this.#work('deleting', null, {}, timeoutMs, async ({ store }) => {
      const status = await leaderStatus();
      const current = status?.name;
      const result = await deleteBackups(store, request, this.#wallMs, this.#cluster);
      const isCurrentGone = result.deleted.some(({ name, from }) => name === current && !from);
      if (!setup.config.continuous || request.dryRun) return result;
      if (isCurrentGone) {
        // The leader appends to the deleted chain until a flush makes it start a new one. A failure
        // shows in the backup status.
        await ask({ op: 'flush' }, timeoutMs).catch(() => {});
        await deleteChain(store, must(current));
      } else if (status?.gaps?.length && status.problem === '') {
        // A flush makes the leader drop the gaps of what was deleted.
        await ask({ op: 'flush' }, Math.min(timeoutMs, REVIEW_MS)).catch(() => {});
      }
      return result;
    });
  }

  async verify(request: VerifyRequest, timeoutMs?: number): Promise<Verification> {
    if (this.#running.has('verifying')) {
      throw new QuorliteError('CONFLICT', 'this node is already verifying a backup');
    }
    const listing = { kind: 'verify', sql: '(verify a backup)' } as const;
    const report = await this.#work('verifying', listing, request, timeoutMs, async (options) => {
      const status = await this.#deps.leaderStatus();
      const uploaded = { current: status?.name, currentIndex: status?.index };
      const missing = missingBackups(status);
      return verifyBackup({ ...options, ...uploaded, missing }, request, this.#cluster);
    });
    await this.#refreshVerifiedAt();
    return report;
  }

  /** Aborts the work on timeout: a restore must not take effect after its caller has given up. */
  async #work<T>(
    prefix: Work,
    listing: Listing | null,
    { key }: VerifyRequest,
    timeoutMs: number | undefined,
    run: (options: ReplayOptions) => Promise<T>,
  ): Promise<T> {
    const { node, setup } = this.#deps;
    this.#deps.signal.throwIfAborted();
    const stop = new AbortController();
    const { signal } = stop;
    const timeout = new QuorliteError('TIMEOUT', `${prefix} timed out after ${timeoutMs} ms`);
    const { timers } = node.options.platform;
    const timer =
      timeoutMs === undefined ? null : timers.after(timeoutMs, () => stop.abort(timeout));
    const job: Job = { stop, startedAt: node.now(), listing, phase: 'starting', state: 'running' };
    this.#running.set(prefix, job);
    try {
      const codec = await (key === undefined ? setup.codec : this.#codecWith(key));
      const [store, folder] = [setup.openStore({ signal }), must(node.options.storage.folder)];
      // A flush makes the leader read the record. A failure shows in the backup status.
      const damageRecorded = () => void this.#deps.ask({ op: 'flush' }, POLL_MS).catch(() => {});
      return await run({
        ...node.options,
        damageRecorded,
        store,
        codec,
        folder,
        prefix,
        signal,
        sharesDisk: true,
        progress(text) {
          job.phase = text;
        },
        beforeCommit() {
          signal.throwIfAborted();
          job.phase = 'committing';
          job.state = 'committed';
        },
      });
    } finally {
      if (timer !== null) timers.cancel(timer);
      this.#running.delete(prefix);
    }
  }

  async #codecWith(key: string): BackupSetup['codec'] {
    try {
      return await this.#deps.setup.createCodec({ identities: parseIdentities(key) });
    } catch (thrown) {
      const { message, hint } = asQuorliteError(thrown);
      throw badRequest(message, hint);
    }
  }

  /** Called periodically once the cluster has a backup. */
  step(): void {
    const { node, setup } = this.#deps;
    if (node.now() < this.#pollAt) return;
    this.#pollAt = Number.POSITIVE_INFINITY;
    this.#discardAbandonedDraft();
    void this.#verifyIfDue().then(() => {
      this.#pollAt = node.now() + Math.min(POLL_MS, setup.config.verifyEvery || POLL_MS);
    });
  }

  /** Frees the draft of a fork whose node has died. */
  #discardAbandonedDraft(): void {
    const { node } = this.#deps;
    const idle =
      node.replica.raft.role === 'leader' ? idleDraft(node.replica.stateMachine.main) : undefined;
    if (idle !== undefined && idle === this.#idleDraft) void discardDraft(node, idle);
    this.#idleDraft = idle;
  }

  async #verifyIfDue(): Promise<void> {
    const { node, setup, signal } = this.#deps;
    const { verifyEvery } = setup.config;
    await this.#refreshVerifiedAt();
    if (verifyEvery === 0 || node.replica.raft.role !== 'leader' || this.isBusy) return;
    if (node.now() < this.#retryAt) return;
    if (!isDue(this.#verifiedAt, this.#verifiedAt + verifyEvery, this.#wallMs)) return;
    this.#retryAt = node.now() + Math.min(verifyEvery, RETRY_MS);
    try {
      const { index, hash } = await this.verify({});
      this.problem = '';
      node.options.logger.info('backup verified', { index, hash });
    } catch (thrown) {
      const { message, hint } = asQuorliteError(thrown);
      this.problem = `the last verification failed: ${message}`;
      if (!signal.aborted)
        node.options.logger.error('backup verification failed', { error: message, hint });
    }
  }

  /** If the store is unreachable, the last known verification stays in effect and ages. */
  async #refreshVerifiedAt(): Promise<void> {
    const { setup, signal } = this.#deps;
    const record = await readVerificationRecord(
      setup.openStore({ signal, patienceMs: 0 }),
      this.#cluster,
    ).catch(() => null);
    if (record === null || record.provenAt === this.#verifiedAt) return;
    // The first record that this node reads may be older than its failed attempt, and is then still due.
    const { provenAt } = record;
    if (this.#verifiedAt > 0 || !isDue(provenAt, provenAt + setup.config.verifyEvery, this.#wallMs))
      this.problem = '';
    this.#verifiedAt = provenAt;
  }
}

/** Without continuous backup, "10m ago" must not silently resolve to last night's full backup. */
function requireFullBackupCovers(
  { index, copiedAt }: BackupStatus,
  wall: number,
  applied: LogIndex,
): void {
  if (copiedAt !== null && wall > Date.parse(copiedAt) && index < applied)
    throw notCovered(`the newest full backup is at index ${index} (${copiedAt})`);
}

/**
 * Checks that the undo point can be restored, by reading the newest base and the log up to `index`.
 * The writer cannot know about corruption in the store. Throws `CORRUPT`.
 */
async function checkUndoPoint(store: BackupStore, { name, index }: Flushed): Promise<void> {
  const base = (await readChain(store, name))?.bases.at(-1);
  if (base === undefined) throw damaged(name, 'has no full backup');
  for await (const _ of storedBase(store, base));
  if (base.index >= index) return;
  for await (const { header } of storedPieces(store, base)) if (header.index >= index) return;
  throw damaged(`${name}/log`, `ends before index ${index}`);
}
