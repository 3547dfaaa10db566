/**
 * The backup service of a node. The leader writes backups; followers poll its progress and spool
 * the log in case they take over. Also reports backup status and serves backup requests.
 */

import type {
  BackupGap,
  BackupPart,
  BackupRequest,
  BackupStatus,
  SpoolRequest,
} from '../node/backup-contract.ts';
import type { ClusterStatus } from '../node/contract.ts';
import type { Node } from '../node/node.ts';
import type { PeerRequest } from '../node/peers/frames.ts';
import { settled } from '../node/recovery/successor-cluster.ts';
import { formatId } from '../node/reports/format-id.ts';
import type { Running } from '../node/statements-contract.ts';
import type { TimerHandle, Timers } from '../platform/contract.ts';
import type { StateMachine } from '../state-machine/contract.ts';
import { webhooks } from '../state-machine/modules/webhooks.ts';
import { must } from '../util/assert.ts';
import { asQuorliteError, badRequest, QuorliteError } from '../util/error.ts';
import { MAIN_ID } from '../wire/databases.ts';
import type { LogIndex } from '../wire/entry.ts';
import { within } from './async-helpers.ts';
import { Downloads } from './downloads.ts';
import { describeChain, listChains, readChain } from './format/catalog.ts';
import type { Codec } from './format/codec.ts';
import { bootstrapRefusal, recordDeletion } from './restore/earlier-backups.ts';
import { NodeRestores } from './restore/node-restores.ts';
import type { BackupSetup } from './setup.ts';
import { ClusterSpool } from './shipping/cluster-spool.ts';
import { BackupLag } from './shipping/lag.ts';
import { RecoveryGaps } from './shipping/recovery-gaps.ts';
import { Shipper } from './shipping/shipper.ts';
import { Spool } from './shipping/spool.ts';
import { SpoolFiles } from './shipping/spool-files.ts';
import { Spooler, UPLOAD_WAIT_MS } from './shipping/spooler.ts';
import { Standby } from './shipping/standby.ts';
import { StoreMarker } from './shipping/store-marker.ts';
import { Uploads } from './shipping/uploads.ts';
import type { BackupStore, Warn } from './stores/contract.ts';

const STATUS_MS = 5000;
const OPTIONAL_STRING = 'string or undefined';
const OPTIONAL_NUMBER = 'number or undefined';
const OPTIONAL_BOOLEAN = 'boolean or undefined';
const POINT = {
  at: OPTIONAL_STRING,
  index: OPTIONAL_NUMBER,
  cluster: OPTIONAL_STRING,
  key: OPTIONAL_STRING,
};
const DATABASE = { database: OPTIONAL_STRING, databaseId: OPTIONAL_NUMBER };

const FIELDS: { readonly [Op in BackupRequest['op']]: { readonly [name: string]: string } } = {
  create: {},
  flush: {},
  list: {},
  read: { name: 'string', cursor: OPTIONAL_STRING },
  restore: { ...POINT, ...DATABASE, dryRun: OPTIONAL_BOOLEAN },
  restoreTables: {
    ...POINT,
    ...DATABASE,
    tables: 'list',
    as: 'list or undefined',
    where: OPTIONAL_STRING,
    triggers: OPTIONAL_STRING,
    replace: OPTIONAL_BOOLEAN,
    allowDangling: OPTIONAL_BOOLEAN,
    dryRun: OPTIONAL_BOOLEAN,
  },
  fork: { ...POINT, from: 'string', to: 'string', limits: 'object or undefined' },
  verify: POINT,
  searchLog: {
    ...DATABASE,
    contains: OPTIONAL_STRING,
    sinceMs: OPTIONAL_NUMBER,
    untilMs: OPTIONAL_NUMBER,
    minIndex: OPTIONAL_NUMBER,
    maxIndex: OPTIONAL_NUMBER,
    limit: OPTIONAL_NUMBER,
    values: OPTIONAL_BOOLEAN,
    cluster: OPTIONAL_STRING,
    key: OPTIONAL_STRING,
  },
  delete: {
    name: OPTIONAL_STRING,
    before: OPTIONAL_STRING,
    beforeIndex: OPTIONAL_NUMBER,
    cluster: OPTIONAL_STRING,
    force: OPTIONAL_BOOLEAN,
    discardUndo: OPTIONAL_BOOLEAN,
    dryRun: OPTIONAL_BOOLEAN,
  },
  close: { cursor: 'string' },
};

/** Intervals of the check for due work, and of a follower's status request to the leader. */
const STEP_MS = 100;
const POLL_MS = 1000;
/** A store that fails for this long is reported as a problem in the status. Retries continue. */
const STORE_RETRY_MS = 3000;
/** Backup lag beyond `backup.interval` that is reported as a problem. */
const ALARM_MS = 60_000;
const FINAL_FLUSH_MS = 5000;
const CATCH_UP_MS = 10_000;

type LeaderRequest = Exclude<
  BackupRequest,
  { op: 'restore' | 'restoreTables' | 'fork' | 'verify' | 'searchLog' | 'delete' }
>;

export class NodeBackups implements BackupPart {
  readonly #node: Node;
  readonly #setup: BackupSetup;
  readonly #stop = new AbortController();
  readonly #store: BackupStore;
  readonly #spool: Spool;
  readonly #spooler: Spooler;
  readonly #clusterSpool: ClusterSpool;
  readonly #standby: Standby;
  readonly #uploads: Uploads;
  readonly #recoveryGaps: RecoveryGaps;
  readonly #storeMarker: StoreMarker;
  readonly #lag = new BackupLag();
  readonly #downloads = new Downloads();
  readonly #restores: NodeRestores;
  readonly #timers: Timers;
  readonly #warned = new Set<string>();
  #timer: TimerHandle;
  #codec: Codec | null = null;
  #leading: { term: number; shipper: Shipper; stop: AbortController } | null = null;
  #leaderStatus: BackupStatus | null = null;
  /** The gaps that were last known, for the time until a new leader has read the store. */
  #gaps: readonly BackupGap[] = [];
  #pollAt = 0;
  /** A problem that prevents all backups; '' if there is none. */
  #problem = '';
  #failures = 0;
  /** Whether an entry was applied to a database besides `main` that has webhooks. */
  #hasOtherWebhooks = false;

  /** Logs each problem once. */
  readonly #warn: Warn = (problem, hint) => {
    if (this.#warned.has(problem)) return;
    this.#warned.add(problem);
    this.#node.options.logger.warn(problem, { hint });
  };

  constructor(node: Node, setup: BackupSetup) {
    const { config } = setup;
    this.#node = node;
    this.#setup = setup;
    this.#timers = node.options.platform.timers;
    this.#store = this.#openStore(this.#stop.signal);
    const folder = must(node.options.storage.folder);
    const files = new SpoolFiles(folder, node, node.replica.raft.firstIndex);
    if (!config.continuous) files.discardBefore(Infinity);
    const spool = new Spool(config.spoolBytes, node, files);
    this.#spool = spool;
    this.#spooler = new Spooler({
      node,
      config,
      spool,
      requestUpload: () => this.#requestUpload(),
    });
    this.#clusterSpool = new ClusterSpool(node, spool);
    this.#uploads = new Uploads({
      node,
      clusterSpool: this.#clusterSpool,
      signal: this.#stop.signal,
      openStore: (signal) => this.#openStore(signal),
    });
    this.#recoveryGaps = new RecoveryGaps(folder);
    this.#storeMarker = new StoreMarker(folder, this.#store);
    this.#standby = new Standby(this.#store, node.options.platform.clock);
    this.#restores = new NodeRestores({
      node,
      setup,
      signal: this.#stop.signal,
      ask: this.ask.bind(this),
      leaderStatus: this.#fetchLeaderStatus.bind(this),
    });
    this.#timer = this.#scheduleStep();
    node.watchers.watch(() => (node.replica.stopped ? this.#close() : this.#record()));
    setup.codec.then(
      (codec) => (this.#codec = codec),
      (error: QuorliteError) => {
        this.#problem = error.message;
        this.#failed('keys', error, true);
      },
    );
  }

  #openStore(signal: AbortSignal): BackupStore {
    return this.#setup.openStore({ signal, patienceMs: STORE_RETRY_MS, warn: this.#warn });
  }

  /** Runs after each applied entry: the only cost of backups on the write path. */
  #record(): void {
    const { raft, stateMachine } = this.#node.replica;
    const { index } = stateMachine.applied;
    const spool = this.#spool;
    if (index === spool.last) return;
    const { databases } = stateMachine;
    if (databases.applying !== MAIN_ID)
      this.#hasOtherWebhooks ||= hasWebhooks(databases.get(databases.applying));
    if (this.#setup.config.continuous && index === spool.last + 1 && index >= raft.firstIndex) {
      const entry = raft.entries(index, index, Number.POSITIVE_INFINITY)[0]!;
      spool.add({ entry, wall: stateMachine.wall, hash: databases.hash() });
    } else spool.skipTo(index);
  }

  #scheduleStep(): TimerHandle {
    return this.#timers.after(Math.min(STEP_MS, this.#setup.config.interval), () => {
      this.#timer = this.#scheduleStep();
      this.#step();
    });
  }

  #step(): void {
    const node = this.#node;
    this.#downloads.expire();
    this.#lagMs();
    this.#gaps = this.#leading?.shipper.gaps ?? this.#leaderStatus?.gaps ?? this.#gaps;
    this.#spooler.step();
    if (this.#codec === null || node.shuttingDown) return;
    const shipper = this.#shipper();
    if (node.replica.raft.role === 'leader') shipper?.step();
    else if (node.now() >= this.#pollAt) void this.#pollLeader();
    if (this.#backedUpIndex > 0) {
      this.#storeMarker.set(formatId(node.identity.cluster));
      this.#uploads.noteNewest(this.status().copiedAt);
      this.#restores.step();
    }
    if (shipper !== null && this.#codec.sealsFor.length === 0) this.#warnOfWebhookSecrets();
  }

  /** A restored cluster resumes its webhooks, so backups must contain their secrets. */
  #warnOfWebhookSecrets(): void {
    if (!this.#hasOtherWebhooks && !hasWebhooks(this.#node.replica.stateMachine.main)) return;
    this.#warn(
      'backups are not encrypted and contain the secrets and URLs of webhooks',
      'set backup.publicKey (see quorlite backup keygen), then rotate the secrets',
    );
  }

  /**
   * Returns the current term's shipper while this node is the leader. A node that transferred
   * leadership to shut down retains its shipper, to upload the last entries.
   */
  #shipper(): Shipper | null {
    const { role, term, ready } = this.#node.replica.raft;
    const leads = role === 'leader' && ready;
    const isOver = leads ? this.#leading?.term !== term : this.#node.handOverDeadline === undefined;
    if (isOver) {
      this.#leading?.stop.abort(new QuorliteError('LEADER_CHANGED', 'the leader changed'));
      this.#leading = null;
      if (leads && this.#codec !== null && !this.#stop.signal.aborted)
        this.#lead(term, this.#codec);
    }
    return this.#leading?.shipper ?? null;
  }

  #lead(term: number, codec: Codec): void {
    const stop = new AbortController();
    const { signal } = stop;
    const shipper = new Shipper({
      ...this.#setup,
      node: this.#node,
      spool: this.#spool,
      clusterSpool: this.#clusterSpool,
      uploads: this.#uploads,
      recoveryGaps: this.#recoveryGaps,
      storeMarker: this.#storeMarker,
      store: this.#openStore(signal),
      codec,
      signal,
      catchUp: () => this.#catchUp(),
      failed: (...failure) => signal.aborted || this.#failed(...failure),
    });
    this.#leading = { term, shipper, stop };
    this.#leaderStatus = null;
    this.#problem = '';
  }

  #catchUp(): Promise<void> {
    const { refusal } = this.#node.joining;
    if (refusal) return Promise.reject(refusal);
    const request = { consistency: 'linearizable', timeoutMs: CATCH_UP_MS } as const;
    return settled((done) => this.#node.replica.reads.whenFresh(request, done));
  }

  #failed(job: string, { message }: Pick<Error, 'message'>, isFirst: boolean): void {
    this.#failures++;
    if (isFirst) this.#node.options.logger.error('backup failed', { job, error: message });
  }

  async #pollLeader(): Promise<void> {
    this.#pollAt = this.#node.now() + POLL_MS;
    try {
      this.#leaderStatus = await leaderBackups(this.#node);
      this.#spool.markUploaded(this.#leaderStatus.uploadedIndex ?? this.#leaderStatus.index);
      this.#setProblem(this.#standby.problemWith(this.#leaderStatus, must(this.#codec).sealsFor));
      if (this.#leaderStatus.name !== null) await this.#recordRecoveryGaps();
    } catch (thrown) {
      const error = asQuorliteError(thrown);
      if (error.code !== 'NOT_SUPPORTED') return;
      this.#setProblem(error.message);
      // No upload would ever erase the files.
      if (!this.#spool.files.isEmpty) this.#spooler.abandon(error.message);
    }
  }

  /** For a recovered node that lost the leadership before it reached the store. The next poll repeats a failure. */
  async #recordRecoveryGaps(): Promise<void> {
    if (!this.#recoveryGaps.isPending || !this.#setup.config.continuous) return;
    const { identity, options } = this.#node;
    const now = Math.floor(options.platform.clock.wallMs());
    await this.#recoveryGaps.record(this.#store, formatId(identity.cluster), now);
  }

  /** Ignored on the leader, where nothing would clear a late response's problem. */
  #setProblem(message: string): void {
    if (this.#leading !== null) return;
    if (message !== '') this.#failed('leader', { message }, this.#problem === '');
    this.#problem = message;
  }

  async #fetchLeaderStatus(): Promise<BackupStatus | null> {
    const { role, leader } = this.#node.replica.raft;
    if (role === 'leader') return this.status();
    return leader === 0 ? null : leaderBackups(this.#node).catch(() => null);
  }

  /** The last index that can be restored. */
  get #backedUpIndex(): LogIndex {
    return this.#leading?.shipper.newest?.end.index ?? this.#leaderStatus?.index ?? 0;
  }

  releaseLog(index: LogIndex, isUrgent: boolean): LogIndex | null {
    if (!this.#setup.config.continuous) return index;
    return this.#spooler.release(index, isUrgent);
  }

  bootstrapRefusal(): Promise<QuorliteError | null> {
    return bootstrapRefusal(this.#store, this.#node);
  }

  recordDeletion(): Promise<void> {
    return recordDeletion(this.#setup.openStore({ patienceMs: STORE_RETRY_MS }));
  }

  readSpool(request: SpoolRequest): unknown {
    return request.read === 'upload' ? this.#uploads.own : this.#clusterSpool.serve(request);
  }

  /** A failure shows in the status. */
  #requestUpload(): boolean {
    if (this.status().problem !== '') return false;
    const [request, timeoutMs] = [{ op: 'flush' } as const, UPLOAD_WAIT_MS];
    const flush =
      this.#node.replica.raft.role === 'leader'
        ? this.ask(request, timeoutMs)
        : askLeader(this.#node, { op: 'backup', request, timeoutMs }, timeoutMs);
    void flush.catch(() => {}).then(() => (this.#pollAt = 0));
    return true;
  }

  #lagMs(): number {
    return this.#lag.measure(this.#node.now(), this.#spool.last, this.#backedUpIndex);
  }

  get isReplaying(): boolean {
    return this.#restores.isBusy;
  }

  running(): Running[] {
    return this.#restores.running();
  }

  status(): BackupStatus {
    const { continuous, interval } = this.#setup.config;
    const shipper = this.#leading?.shipper;
    const known =
      shipper === undefined && this.#leaderStatus !== null
        ? this.#leaderStatus
        : this.#localStatus(shipper);
    const lagMs = this.#lagMs();
    const isLagging = continuous && lagMs > interval + ALARM_MS;
    // Without a known backup, the lag is only the time since this node started.
    const lagProblem = isLagging
      ? `writes of the last ${Math.round(lagMs / 1000)} s are not ${known.name === null ? 'known to be ' : ''}backed up`
      : '';
    return { ...known, lagMs, problem: this.#problem || known.problem || lagProblem };
  }

  #localStatus(shipper: Shipper | undefined): Omit<BackupStatus, 'lagMs'> {
    return {
      to: this.#store.label,
      node: shipper ? this.#node.options.node : null,
      continuous: this.#setup.config.continuous,
      keys: this.#codec?.sealsFor ?? [],
      name: shipper?.newest?.name ?? null,
      index: this.#backedUpIndex,
      copiedAt: timeOf(shipper?.newest?.base?.takenAt),
      nextCopyAt: timeOf(shipper?.copyAt),
      copying: Boolean(shipper?.copy.running),
      problem: shipper?.failure?.message ?? (this.#restores.problem || shipper?.openGap || ''),
      gaps: shipper?.gaps ?? this.#gaps,
      uploadedIndex: this.#spool.uploaded,
    };
  }

  numbers(): { readonly [name: string]: number } {
    const { index, lagMs, copiedAt, problem, gaps = [] } = this.status();
    const wallMs = this.#node.options.platform.clock.wallMs();
    const { verifiedAgeMs } = this.#restores;
    return {
      backup_ok: problem === '' ? 1 : 0,
      backup_index: index,
      backup_lag_ms: lagMs,
      backup_copy_age_ms: copiedAt === null ? -1 : Math.max(0, wallMs - Date.parse(copiedAt)),
      // Verifying an outdated backup again must not lower the age.
      backup_verified_age_ms: verifiedAgeMs < 0 ? -1 : Math.max(verifiedAgeMs, lagMs),
      backup_spool_bytes: this.#spool.bytes,
      backup_spool_disk_bytes: this.#spool.files.bytes,
      backup_gaps: gaps.length,
      backup_failures_total: this.#failures,
    };
  }

  get detectsStalls(): boolean {
    return this.#store.detectsStalls === true;
  }

  async ask(request: BackupRequest, timeoutMs: number, isForwarded = false): Promise<unknown> {
    const timeoutError = (): Error =>
      new QuorliteError('TIMEOUT', `the backup request timed out after ${timeoutMs} ms`, {
        outcome: 'unknown',
        hint: /restore|fork|verify|search|delete/.test(request.op)
          ? 'the operation is cancelled unless its final step has started'
          : 'the operation continues in the background: see quorlite backup status',
      });
    try {
      checkRequest(request);
      return await within(
        this.#timers,
        timeoutMs,
        this.#route(request, timeoutMs, isForwarded),
        timeoutError,
      );
    } catch (error) {
      throw asQuorliteError(error);
    }
  }

  /** Without a leader, backups can still be listed and read. */
  async #route(request: BackupRequest, timeoutMs: number, isForwarded: boolean): Promise<unknown> {
    if (request.op === 'verify') return this.#restores.verify(request, timeoutMs);
    if (request.op === 'searchLog') return this.#restores.searchLog(request, timeoutMs);
    if (request.op === 'delete') return this.#restores.delete(request, timeoutMs);
    const { pristine, joining } = this.#node;
    if (pristine) await joining.backupCheck.running;
    if (joining.refusal && request.op === 'restore')
      return this.#restores.restorePristine(request, timeoutMs);
    if (['restoreTables', 'restore', 'fork', 'create', 'flush'].includes(request.op))
      await this.#catchUp();
    if (request.op === 'restoreTables') return this.#restores.restoreTables(request, timeoutMs);
    if (request.op === 'fork') return this.#restores.fork(request, timeoutMs);
    if (request.op === 'restore') return this.#restores.restore(request, timeoutMs);
    const { role, leader } = this.#node.replica.raft;
    const isOurs = role === 'leader' || leader === 0 || isForwarded;
    if (isOurs) return this.#handle(request);
    // A leader without backups would never respond.
    await leaderBackups(this.#node);
    return askLeader(this.#node, { op: 'backup', request, timeoutMs }, timeoutMs);
  }

  async #handle(request: LeaderRequest): Promise<unknown> {
    switch (request.op) {
      case 'list':
        return (await listChains(this.#store)).map(describeChain);
      case 'read':
        return this.#downloads.read(this.#store, request.name, request.cursor);
      case 'close':
        this.#downloads.close(request.cursor);
        return null;
      case 'create': {
        const { chain } = await (await this.#writer()).create();
        return describeChain(must(await readChain(this.#store, chain)));
      }
      case 'flush': {
        const shipper = await this.#writer();
        await shipper.flush();
        const { name, end } = must(shipper.newest);
        return { name, index: end.index };
      }
    }
  }

  async #writer(): Promise<Shipper> {
    await this.#setup.codec;
    const shipper = this.#shipper();
    if (shipper === null) throw new QuorliteError('LEADER_CHANGED', 'the leader changed');
    return shipper;
  }

  last(done: () => void): void {
    const shipper = this.#setup.config.continuous ? this.#shipper() : null;
    // A former leader does not delay its shutdown for a chain without a base: its successor takes
    // a full backup instead.
    const isDue = shipper?.hasBase || this.#node.replica.raft.role === 'leader';
    if (shipper === null || !isDue || this.#stop.signal.aborted) {
      done();
      return;
    }
    within(
      this.#timers,
      FINAL_FLUSH_MS,
      shipper.flush(),
      () => new Error(`not finished in ${FINAL_FLUSH_MS} ms`),
    )
      .catch(({ message }: Error) => {
        const fields = { shippedTo: this.#backedUpIndex, error: message };
        this.#node.options.logger.warn('the last log entries are not backed up yet', fields);
      })
      .finally(done);
  }

  #close(): void {
    const reason = new QuorliteError('SHUTTING_DOWN', 'this node has stopped');
    this.#timers.cancel(this.#timer);
    this.#stop.abort(reason);
    this.#leading?.stop.abort(reason);
  }
}

function hasWebhooks(database: StateMachine | undefined): boolean {
  return database?.modules?.recordsIfAny(webhooks)?.isEmpty === false;
}

function timeOf(wallMs: number | undefined): string | null {
  return Number.isFinite(wallMs) ? new Date(wallMs!).toISOString() : null;
}

/** Throws `BAD_REQUEST`. */
function checkRequest({ op, ...rest }: BackupRequest): void {
  if (!Object.hasOwn(FIELDS, op)) throw badRequest(`unknown backup operation '${op}'`);
  const types = new Map(Object.entries(FIELDS[op]));
  const given = new Map(Object.entries(rest));
  for (const name of [...given.keys(), ...types.keys()]) {
    const type = types.get(name);
    if (type === undefined) throw badRequest(`unknown field '${name}'`);
    const value = given.get(name);
    if (!type.includes(Array.isArray(value) ? 'list' : typeof value))
      throw badRequest(`${name} must be a ${type}`);
  }
}

/** Throws `NOT_SUPPORTED` if the leader has no backups configured. */
async function leaderBackups(node: Node): Promise<BackupStatus> {
  const status = (await askLeader(node, { op: 'status' }, STATUS_MS)) as ClusterStatus;
  if (status.backup !== undefined) return status.backup;
  const problem = `node ${status.node} is the leader but has no backup configured: configure backup on every voter`;
  throw new QuorliteError('NOT_SUPPORTED', problem);
}

function askLeader(
  { requests, replica }: Node,
  request: PeerRequest,
  timeoutMs: number,
): Promise<unknown> {
  return new Promise((resolve, reject) => {
    requests.ask(replica.raft.leader, request, timeoutMs, (error, response) =>
      error ? reject(error) : resolve(response),
    );
  });
}
