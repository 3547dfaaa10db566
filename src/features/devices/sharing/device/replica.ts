/**
 * The replica of a device with `shared: true`: one user's rows at one log index (decision 0077). To `Device`, it looks like
 * an observer.
 *
 * 1. The `Puller` fetches rows, and stages them in `LocalRows`.
 * 2. `#commit` makes them the state at the cluster's index, together with the progress of the outbox's epochs.
 * 3. `Device` rebases its overlay, on which the `ActionRunner` repeats the pending actions.
 */
import { type LinkStatus, plainLinkStatus } from '../../../../flow/contract.ts';
import type { FreshRequest, WriteRequest } from '../../../../node/contract.ts';
import { openThreadPool } from '../../../../node/reads/open-thread-pool.ts';
import { Watchers } from '../../../../node/watchers.ts';
import { copyOperation } from '../../../../node/writes/encode-command.ts';
import {
  newCounters,
  type ObserverCounters,
  type ObserverFollower,
  type ObserverInside,
  type ObserverOptions,
} from '../../../../observer/contract.ts';
import { Download, isSlow } from '../../../../observer/download.ts';
import { loginDigest, USER_HINT } from '../../../../observer/login.ts';
import { foldCase } from '../../../../sql/names.ts';
import type { StateMachine } from '../../../../state-machine/contract.ts';
import { type Deadline, hardLimitMs } from '../../../../util/deadline.ts';
import { QuorliteError } from '../../../../util/error.ts';
import type { LogIndex } from '../../../../wire/entry.ts';
import { type CommandOutcome, decodeOutcome } from '../../../../wire/result.ts';
import { resultBlob } from '../../../../wire/upload-results.ts';
import type { DeviceReplica, DeviceSharing } from '../../offline/device.ts';
import type { Outbox } from '../../offline/outbox.ts';
import { MAX_PULL_EPOCHS, type PullSummary } from '../wire/pull.ts';
import { isInScope, ownerOfScope } from '../wire/pull-scopes.ts';
import { ActionRunner } from './action-runner.ts';
import type { SyncLink } from './link.ts';
import { LocalRows } from './local-rows.ts';
import { Puller } from './puller.ts';
import { ReplicaStore } from './replica-store.ts';

const URL_HINT = 'the stored rows came from other URLs, so connect once with these';
/** The size of a download is unknown, so its progress approaches 1, and is a half at this size. */
const HALF_BYTES = 2 * 1024 * 1024;

export interface SharedOptions extends ObserverOptions {
  readonly link: SyncLink;
  /** For the simulator, whose users have few groups. See `PullExchange`. */
  readonly listedBytes?: number | undefined;
}

type Done = (error: QuorliteError | null) => void;

export class SharedReplica implements DeviceReplica {
  readonly machine: StateMachine;
  readonly storage: ReplicaStore;
  readonly download: Download;
  readonly threads: ObserverInside['threads'];
  readonly boot: string;
  readonly uploadProblem = null;
  readonly watchers: Watchers = new Watchers();
  readonly counters: ObserverCounters = newCounters();
  readonly sharing: DeviceSharing;
  changedIndex: LogIndex;
  isVerified = false;
  failure: QuorliteError | null = null;
  follower: ObserverFollower | undefined;
  /** The stored rows may be another user's, so they are hidden until this is set. */
  knowsUser = false;
  readonly #options: SharedOptions;
  readonly #rows: LocalRows;
  /** The latest result of `#urlsAt`. */
  #hashed: { readonly origin: string; readonly urls: readonly string[] } | undefined;
  #puller: Puller;
  #outbox!: Outbox;
  /** The link's subject when it was last compared with that of the rows. */
  #subject: string | null = null;
  /** The latest epochs of `owner.after`. After a crash, the outbox may name an earlier one again. */
  #confirmedEpochs: string[] = [];

  /** Throws `CONFIG_INVALID` or `STORAGE_FAILED`. */
  constructor(options: SharedOptions) {
    const { platform, link } = options;
    this.#options = options;
    this.storage = new ReplicaStore(options);
    this.machine = this.storage.machine;
    this.#rows = new LocalRows(this.machine);
    this.storage.resumeErasure(this.#rows.committed.droppedAt);
    this.changedIndex = this.machine.applied.index;
    this.threads = openThreadPool(options, () => this.machine.engine);
    const { replica, boot } = this.storage.files.identity;
    this.boot = `${replica}.${boot}`;
    this.#puller = this.#newPuller();
    this.download = new Download(platform, {
      link: () => link.status ?? plainLinkStatus(0),
      applied: () => this.machine.applied.index,
      snapshotProgress: () => {
        const bytes = this.#puller.roundBytes + (link.status?.receivedBytes ?? 0);
        return bytes === 0 ? null : bytes / (bytes + HALF_BYTES);
      },
    });
    this.sharing = {
      ...this.#describeRows(),
      viewer: () => {
        const { subject, user } = this.#rows.committed;
        if (link.subject === null || link.hasOtherUser || this.#hasOtherUrls) return undefined;
        return link.subject === subject ? user : null;
      },
      start: (overlay, outbox) => {
        this.#outbox = outbox;
        this.#puller.start();
        return new ActionRunner(overlay, outbox, () => this.#rows.committed);
      },
    };
  }

  #describeRows(): Omit<DeviceSharing, 'start' | 'viewer'> {
    const { user, origins, omitted, unlisted, comparisonFailed, schema } = this.#rows.committed;
    const status = {
      omitted: omitted.length + unlisted,
      omittedGroups: omitted
        .filter((scope) => scope[0] === 'g')
        .map((scope) => String(ownerOfScope(scope))),
      comparisonFailed,
    };
    const incomplete = (schema?.tables ?? [])
      .filter(
        (table) =>
          (table.kind === 'group' && unlisted > 0) ||
          omitted.some((scope) => isInScope(table, scope)),
      )
      .map(({ name }) => foldCase(name));
    return { user: user || null, origins, status, incomplete };
  }

  #newPuller(): Puller {
    return new Puller({
      ...this.#options,
      rows: this.#rows,
      epochs: () => this.#epochs(),
      commit: (summary) => this.#commit(summary),
      changed: () => {
        if (this.#puller.error === null) this.download.moved();
        this.watchers.changed();
      },
      worked: () => this.download.moved(),
      failed: (error) => this.fail(error),
    });
  }

  /** Uploads are in order, so only the epochs around the first pending write matter if there are too many. */
  #epochs(): string[] {
    const { owner, applied, pending } = this.#outbox;
    const most = MAX_PULL_EPOCHS / 4;
    const settled = new Set(Array.from(applied.values(), ({ write }) => write.epoch));
    const unsettled = new Set(Array.from(pending.values(), ({ epoch }) => epoch));
    const { epoch } = owner.after;
    if (epoch !== '' && !this.#confirmedEpochs.includes(epoch))
      this.#confirmedEpochs = [...this.#confirmedEpochs.slice(-1), epoch];
    return [
      ...this.#confirmedEpochs,
      ...[...settled].slice(-most),
      ...[...unsettled].slice(0, most),
    ];
  }

  /** `summary` is null for the removal of another user's rows. */
  #commit(summary: PullSummary | null): void {
    if (this.failure !== null) return;
    const rows = this.#rows;
    if (summary !== null) rows.staged = { ...rows.staged, urls: this.#urlsAt(rows.staged.origin) };
    const hasNewUrls = `${rows.committed.urls}` !== `${rows.staged.urls}`;
    const { committed: old, staged, stagedBytes, hasStagedRows, hasNewTables } = rows;
    const before = this.machine.applied.index;
    const index = summary?.cursor.index ?? before;
    // The overlay and the checkpoints notice a change by a higher index of the same log.
    const rewinds = staged.schema !== old.schema || (index === before && hasStagedRows);
    const hasCompared = staged.comparedAt !== old.comparedAt;
    // A write that the replica still lacks at its confirmed index reveals a restore.
    const mayConfirm = before < this.#outbox.owner.afterIndex && index > before;
    const { status } = this.sharing;
    if (rewinds) this.follower?.replacing();
    rows.commit(summary);
    if (index < before && staged.origin === old.origin) this.#forgetLostTail(index, before);
    Object.assign(this.sharing, this.#describeRows());
    const hasNewStatus = hasCompared || status.omitted !== this.sharing.status.omitted;
    if (rewinds || hasStagedRows || stagedBytes > 0 || mayConfirm || hasNewStatus || hasNewUrls) {
      this.changedIndex = index;
      this.counters.entries++;
      this.counters.feedBytes += stagedBytes;
      this.storage.changed(staged.origin, stagedBytes, rewinds);
    }
    if (staged.droppedAt !== old.droppedAt) this.storage.erase();
    if (hasNewTables && summary !== null) this.counters.snapshots++;
    if (staged.comparisonFailed && (hasCompared || !old.comparisonFailed)) {
      this.counters.repairs++;
      this.#options.logger.error(
        'the rows of this device differed from the cluster, and were replaced',
        { index },
      );
    }
    if (summary !== null) this.#subject = this.#options.link.subject;
    this.isVerified = summary !== null;
    this.knowsUser = true;
    this.watchers.changed();
  }

  /** The log has lost its entries after `index`, through `end`. `Device` would wait for them, and show their writes meanwhile. */
  #forgetLostTail(index: LogIndex, end: LogIndex): void {
    const outbox = this.#outbox;
    const isLost = (at: LogIndex): boolean => at > index && at <= end;
    for (const [id, { settlement }] of outbox.applied)
      if (isLost(settlement.index)) outbox.remove(id);
    if (isLost(outbox.owner.afterIndex)) outbox.setOwner({ ...outbox.owner, afterIndex: index });
    outbox.flush((error) => error && this.fail(error));
  }

  tick(): void {
    if (this.machine.failure) this.fail(this.machine.failure);
    if (this.failure !== null) return;
    try {
      this.#checkLogin();
    } catch (error) {
      this.fail(error as Error);
      return;
    }
    this.#puller.tick();
    this.follower?.tick();
    this.storage.tick();
  }

  /** Another login removes the rows without waiting for a connection. */
  #checkLogin(): void {
    const { link, platform } = this.#options;
    const { subject } = link;
    const stored = this.#rows.committed.subject;
    const isNew = subject !== null && subject !== this.#subject;
    this.#subject = subject;
    if (isNew && stored !== '' && stored !== subject) {
      this.#puller.stop();
      this.#rows.clear(platform.clock.wallMs());
      this.#commit(null);
      this.#puller = this.#newPuller();
      this.#puller.start();
    }
    if (this.knowsUser || subject === null) return;
    this.knowsUser = true;
    this.watchers.changed();
  }

  get hasData(): boolean {
    const mayRead = this.knowsUser && !this.#options.link.hasOtherUser && !this.#hasOtherUrls;
    return this.#rows.committed.schema !== null && mayRead;
  }

  /** The same subject may be another person in another database. */
  get #hasOtherUrls(): boolean {
    const { urls, origin } = this.#rows.committed;
    return urls.length > 0 && !urls.some((url) => this.#urlsAt(origin).includes(url));
  }

  /** See `DeviceState.urls`. */
  #urlsAt(origin: string): readonly string[] {
    if (this.#hashed?.origin !== origin) {
      const { replica } = this.storage.files.identity;
      const urls = this.#options.urls.map((url) => loginDigest(replica, `${origin} ${url}`));
      this.#hashed = { origin, urls };
    }
    return this.#hashed.urls;
  }

  get cluster(): string {
    return this.#rows.committed.origin;
  }

  get storedIndex(): LogIndex {
    return this.storage.index;
  }

  get user(): string | null {
    return this.#puller.isOnline ? this.sharing.user : null;
  }

  get connectionError(): QuorliteError | null {
    return this.#puller.error;
  }

  get sendLink(): LinkStatus | null {
    return this.#options.link.status;
  }

  /** What the device is waiting for; '' while it keeps up. */
  waiting(): string {
    if (this.#puller.isOnline) return '';
    return this.connectionError?.message ?? `its first pull is running${this.download.describe()}`;
  }

  transfer(): ReturnType<ObserverInside['transfer']> {
    const slowLink = this.connectionError === null && isSlow(this.sendLink);
    return { downloadProgress: this.download.progress, slowLink };
  }

  /** Waits for data. The service refuses the levels that promise more. */
  whenFresh(request: FreshRequest, done: Done): () => void {
    return this.until(() => this.hasData, request, done);
  }

  /** A download restarts the timeout. */
  until(isReady: () => boolean, deadline: Deadline, done: Done): () => void {
    const stopTimer = this.download.timeout(
      () => deadline.timeoutMs,
      hardLimitMs(deadline),
      () => {
        const cause = this.connectionError ?? undefined;
        const state = this.hasData ? 'is not up to date' : 'has no data yet';
        const message = `this device ${state}: ${this.waiting() || 'a pull is running'}`;
        const reason = this.#hasOtherUrls ? URL_HINT : cause?.hint;
        const hint = this.knowsUser ? reason : USER_HINT;
        leave();
        done(new QuorliteError('NOT_READY', message, { cause, hint }));
      },
    );
    const leave = this.watchers.until(
      () => this.failure ?? (isReady() ? null : undefined),
      (error) => {
        stopTimer();
        done(error);
      },
    );
    return () => {
      leave();
      stopTimer();
    };
  }

  send({ operation }: WriteRequest, done: (outcome: CommandOutcome) => void): () => void {
    return this.#options.link.upload(copyOperation(operation), (error, bytes) => {
      const outcome: CommandOutcome = error
        ? { ok: false, index: 0, error }
        : uploadOutcome(bytes!);
      // After a failure, the pull reveals a restore, another cluster or a lost connection.
      this.refresh(outcome.ok ? outcome.index : null);
      done(outcome);
    });
  }

  /** See `Puller.refresh`. */
  refresh(index: LogIndex | null): void {
    this.#puller.refresh(index);
  }

  store(_index: LogIndex, done: Done): void {
    this.storage.store(done);
  }

  follow(follower: ObserverFollower): void {
    this.follower = follower;
    this.watchers.watch(() => follower.changed());
  }

  wake(): void {
    this.#options.link.wake();
    this.#puller.wake();
  }

  fail(cause: Error): void {
    if (this.failure !== null) return;
    const message = `this device has stopped: ${cause.message}`;
    this.#options.logger.error('device has stopped', { error: cause.message });
    this.stop(new QuorliteError('STORAGE_FAILED', message, { outcome: 'unknown', cause }));
  }

  /** The state machine stays open. */
  stop(error: QuorliteError): void {
    if (this.failure !== null) return;
    this.failure = error;
    this.#puller.stop();
    this.follower?.stop(error);
    this.#options.link.close();
    this.#rows.abort();
    this.watchers.changed();
  }
}

/** A malformed response, as from a captive portal, must not have a code that rejects the writes. */
function uploadOutcome(bytes: Uint8Array): CommandOutcome {
  try {
    const outcome = decodeOutcome(bytes);
    if (outcome.ok) resultBlob(outcome.result);
    return outcome;
  } catch (cause) {
    const message = 'the response to an upload is malformed';
    const error = new QuorliteError('NOT_READY', message, { outcome: 'unknown', cause });
    return { ok: false, index: 0, error };
  }
}
