/**
 * Offline mode: an observer with an outbox (decision 0051).
 *
 * 1. `queue` runs a write on the overlay, and stores it in the outbox.
 * 2. The uploader sends it, and the cluster applies or rejects it once.
 * 3. The observer replicates that entry like any other.
 * 4. `#rebase` rebuilds the overlay on the new state, from the writes that the replica does not contain yet.
 *
 * The replica contains a write exactly if its `quorlite_uploads` says so, whether it arrived by entry or by snapshot and
 * whether or not the response was lost. No write is therefore shown twice, or disappears in between.
 */

import { bytesToHex } from '@noble/hashes/utils.js';
import { randomFraction } from '../../../client/remote/runtime.ts';
import { explain } from '../../../node/reports/explain.ts';
import { Watchers } from '../../../node/watchers.ts';
import type {
  ObserverFollower,
  ObserverInside,
  ObserverOptions,
} from '../../../observer/contract.ts';
import type { SchemaCheck } from '../../../observer/schema-check.ts';
import { isUnknownName } from '../../../observer/unknown-names.ts';
import type { FileFolder } from '../../../platform/files.ts';
import type { StateMachine } from '../../../state-machine/contract.ts';
import { arrival } from '../../../state-machine/history/arrival.ts';
import { type Deadline, deadlineOf } from '../../../util/deadline.ts';
import { amendError, asQuorliteError, QuorliteError } from '../../../util/error.ts';
import { releaseOf } from '../../../wire/feature-level.ts';
import { Op } from '../../../wire/operation.ts';
import { parseOrigin } from '../../../wire/position.ts';
import { decodeOutcome, encodeOutcome } from '../../../wire/result.ts';
import * as Since from '../../../wire/since.ts';
import {
  NO_POSITION,
  seedEachStatement,
  WRITE_SEED_BYTES,
  type WritePosition,
} from '../../../wire/upload.ts';
import { epochPrefix, startOfEpoch } from '../../../wire/upload-epochs.ts';
import { checkedOutcome } from './conflicts.ts';
import type { HoldReason, SharedDataStatus } from './contract.ts';
import { LocalReads } from './local-reads.ts';
import { type Author, Outbox, UNKNOWN_USER, type Write } from './outbox.ts';
import { Overlay } from './overlay.ts';
import type { TransferStatus } from './protocol.ts';
import { UploadProgress } from './replica-reads.ts';
import { Uploader } from './uploader.ts';
import { originalOutcome } from './write-forms.ts';
import { WriteRunner } from './write-runner.ts';

const MIB = 1024 * 1024;
/** Limits of the outbox. Pending writes and rejected ones count. */
export const MAX_WRITES = 100_000;
const MAX_BYTES = 128 * MIB;
const MAX_OVERLAY_BYTES = 256 * MIB;
/** An applied write stays in the outbox at least this long, for its client's retry and result, unless they take too much space. */
export const RETAIN_MS = 60_000;
/** After a jump of the date by more than this, that time starts again. */
const DATE_JUMP_MS = 5000;
const MAX_APPLIED_BYTES = 32 * MIB;
/** Minimum interval between the rewrites of the outbox that erase removed writes. */
const ERASE_PAUSE_MS = 60_000;
/** The cluster forgets an epoch by its start time, so a long run begins new ones. */
const EPOCH_MS = 24 * 3_600_000;
/** After a rebase of more writes than this, the next one waits for a multiple of its duration. */
const QUICK_REBASE_WRITES = 256;
const REBASE_PAUSE_FACTOR = 9;
/** Pending writes count as stuck after this time without progress, plus the round trips of a new connection. */
const STUCK = { ms: 3_000, roundTrips: 8 } as const;

const OTHER_USER_HINT = 'sign in as their user to send them, or call sync.discard()';

export type DeviceOptions = Pick<
  ObserverOptions,
  'platform' | 'limits' | 'logger' | 'functions'
> & {
  /** False for `memory` storage. */
  readonly isDurable: boolean;
};
type Done = (error: QuorliteError | null) => void;

export type Runner = Pick<WriteRunner, 'rebase' | 'runFirst' | 'statementsOf'>;

/** What a replica with only one user's rows adds to `ObserverInside` (`sharing/device/replica.ts`). */
export interface DeviceSharing {
  /** The user of the rows, also while there is no connection. */
  readonly user: string | null;
  /** The origins that the database had before it was moved. */
  readonly origins: readonly string[];
  readonly status: SharedDataStatus;
  /** See `LocalReads.incomplete`. */
  readonly incomplete: readonly string[];
  /** The user whose calls `sync` shows. Undefined while the login is unknown, and null until its first pull. */
  viewer(): string | null | undefined;
  /** Starts the replica, whose requests depend on the outbox. */
  start(overlay: Overlay, outbox: Outbox): Runner;
}

export type DeviceReplica = ObserverInside & { readonly sharing?: DeviceSharing };

export class Device implements ObserverFollower {
  readonly outbox: Outbox;
  readonly reads: LocalReads;
  readonly sharing: DeviceSharing | undefined;
  /** Notified when the status may have changed. */
  readonly watchers: Watchers = new Watchers();
  /** The date minus the monotonic time, at the last tick. */
  #dateOffset: number | undefined;
  #jumpedAt = -Infinity;
  /** The replica's `UploadProgress.horizon`, when it was last read. */
  #horizon = '';
  held: HoldReason | null = null;
  /** Set once the device has stopped. */
  failure: QuorliteError | null = null;
  readonly #options: DeviceOptions;
  readonly #observer: ObserverInside;
  readonly #overlay: Overlay;
  readonly #runner: Runner;
  readonly #uploader: Uploader;
  #epoch: { readonly id: string; readonly startedAt: number; sequence: number } | null = null;
  /** The user of the login's latest connection, or of a shared replica's rows. */
  #user: string | null = null;
  #isOnline = false;
  /** Reports a restore that needed no hold, until the next upload. */
  #restoreNotice: QuorliteError | null = null;
  /** Since when pending writes have waited for the next outcome, in monotonic time. Null while none do. */
  #waitingSince: number | null = null;
  /** The overlay or the hold is outdated for another reason than a new entry. */
  #isDirty = false;
  #isWaitingForEntry = false;
  /** The next upload waits meanwhile, because after a crash the cluster repeats only the results of the last one. */
  #erasesAt = 0;
  #isStoringOutcomes = false;
  /** Monotonic time before which new entries cause no rebase. */
  #pausedUntil = 0;

  /** Throws `CORRUPT` or `STORAGE_FAILED`. */
  constructor(observer: DeviceReplica, folder: FileFolder, options: DeviceOptions) {
    const { clock, entropy, timers } = options.platform;
    const host = {
      wallMs: () => clock.wallMs(),
      monotonicMs: () => clock.monotonicMs(),
      random: (out: Uint8Array) => entropy.fill(out),
    };
    this.#options = options;
    this.#observer = observer;
    this.outbox = new Outbox(folder);
    this.#overlay = new Overlay(host, options.limits, options.functions);
    this.sharing = observer.sharing;
    this.#runner =
      this.sharing?.start(this.#overlay, this.outbox) ??
      new WriteRunner(this.#overlay, this.outbox);
    this.reads = new LocalReads(this.#overlay, options, observer.threads, (request, done) =>
      this.#checkSchema(request, done),
    );
    this.#uploader = new Uploader({
      outbox: this.outbox,
      observer,
      timers,
      now: host.monotonicMs,
      random: () => randomFraction(entropy),
      maySend: () => this.#maySend(),
      settled: (writes, outcomes, index) => this.#settled(writes, outcomes, index),
      failed: () => this.watchers.changed(),
    });
    observer.follow(this);
  }

  get isOnline(): boolean {
    return this.#isOnline;
  }

  get storedUser(): string | undefined {
    const { user } = this.outbox.owner;
    return user === UNKNOWN_USER ? undefined : user;
  }

  /** The user whose writes `sync` shows. See `DeviceSharing.viewer`. */
  get viewer(): string | null | undefined {
    const { login } = this.#observer;
    if (login === undefined) return this.sharing!.viewer();
    return login.mayRead ? (login.user ?? this.outbox.owner.user) : undefined;
  }

  /** A device hides the writes of its other users. */
  shows(author: Author): boolean {
    const { viewer } = this;
    if (typeof viewer !== 'string') return false;
    return [viewer, UNKNOWN_USER].includes(author.user) && !this.#hadOtherSecret(author);
  }

  /** An API secret names no user, so the holders of two clusters' secrets count as different ones. */
  #hadOtherSecret({ cluster, user }: Author): boolean {
    const { login } = this.#observer;
    if (user !== '' || !login?.hadOtherSecret(parseOrigin(cluster).cluster)) return false;
    return !this.#wasMovedFrom(cluster);
  }

  #wasMovedFrom(origin: string): boolean {
    const { modules } = this.#observer.machine;
    const origins =
      this.sharing?.origins ?? modules?.recordsIfAny(arrival)?.committed('', 0)?.origins;
    return origins?.includes(origin) === true;
  }

  get lastError(): QuorliteError | null {
    if (this.failure !== null) return this.failure;
    if (!this.#isOnline) return this.#connectionError ?? this.#stuckError();
    return this.#uploader.lastError ?? this.#stuckError() ?? this.#restoreNotice;
  }

  /** A write that times out while the rows are hidden reports this error's hint. */
  get #connectionError(): QuorliteError | null {
    const { connectionError, login } = this.#observer;
    if (connectionError === null || !login?.isUnknown) return connectionError;
    return amendError(connectionError, { hint: login.hint });
  }

  get #isWaiting(): boolean {
    return this.outbox.pending.size > 0 && this.held === null;
  }

  /** Why the pending writes make no progress, although no upload has failed yet. */
  #stuckError(): QuorliteError | null {
    if (this.#waitingSince === null || !this.#isWaiting) return null;
    const { sendLink, uploadProblem } = this.#observer;
    const since = Math.max(this.#waitingSince, sendLink?.progressAt ?? -Infinity);
    const limitMs = STUCK.ms + STUCK.roundTrips * (sendLink?.rttMs ?? 0);
    if (this.#options.platform.clock.monotonicMs() - since < limitMs) return null;
    if (uploadProblem !== null) return uploadProblem;
    return new QuorliteError('TIMEOUT', `the pending writes are waiting for ${this.#awaited()}`, {
      outcome: 'unknown',
      hint: 'do not repeat them: the device keeps trying',
    });
  }

  #awaited(): string {
    const { pending, durableId } = this.outbox;
    const [firstId] = pending.keys();
    if (this.#isStoringOutcomes || firstId! > durableId) return "this device's storage";
    if (this.#isOnline && !this.#maySend()) return 'the download of the database';
    if (this.#observer.sendLink === null) return 'a connection to the cluster';
    return "the cluster's response, which a transaction, a long write or an election can delay";
  }

  get transfer(): TransferStatus {
    const { progress, hasBegun } = this.#uploader;
    // A write that met a dead connection has not begun an upload.
    const isUploading = this.held === null && (this.#isOnline || hasBegun);
    return { ...this.#observer.transfer(), uploadProgress: isUploading ? progress : null };
  }

  get index(): number {
    return this.#overlay.baseIndex;
  }

  get #wallMs(): number {
    return Math.max(0, Math.floor(this.#options.platform.clock.wallMs()));
  }

  /** Calls `run` once the overlay has data, usually synchronously. Returns a cancel function. */
  whenReady(deadline: Deadline, run: Done): () => void {
    if (this.failure !== null || (this.#overlay.base !== null && this.#observer.hasData)) {
      run(this.failure);
      return () => {};
    }
    let isWanted = true;
    const request = { consistency: 'stale', ...deadlineOf(deadline) } as const;
    const leave = this.#observer.whenFresh(request, (error) => {
      if (error !== null) return run(error);
      this.#observer.machine.betweenEntries(() => {
        if (!isWanted) return;
        this.changed();
        const hasNoData = this.#overlay.base === null;
        run(
          this.failure ??
            (hasNoData ? new QuorliteError('NOT_READY', 'this device has no data yet') : null),
        );
      });
    });
    return () => {
      isWanted = false;
      leave();
    };
  }

  /** Also moves the overlay to the replica's new state. */
  #checkSchema(...[request, done]: Parameters<SchemaCheck>): () => void {
    let leave: (() => void) | undefined;
    const stop = this.#observer.checkSchema!(request, (problem) => {
      this.#pausedUntil = 0;
      this.changed();
      leave = this.whenReady(request, (error) => done(error?.message ?? problem));
    });
    return () => {
      stop();
      leave?.();
    };
  }

  /**
   * Runs writes on the overlay and stores those that succeed. Returns the encoded outcome of each, which counts only
   * after `flushWithBase`. Call it from `whenReady`. See also `STOP_AT_UNKNOWN_NAME`.
   */
  queue(writes: readonly { readonly key: string; readonly operation: Uint8Array }[]): Uint8Array[] {
    const { outbox } = this;
    const time = this.#wallMs;
    const seeds = new Uint8Array(writes.length * WRITE_SEED_BYTES);
    this.#options.platform.entropy.fill(seeds);
    const mayStop = writes.at(-1)?.operation.length === 0;
    const outcomes: Uint8Array[] = [];
    for (const [at, { key, operation }] of writes.entries()) {
      if (mayStop && at === writes.length - 1) {
        outcomes.push(operation);
        break;
      }
      try {
        this.#admit();
        const seed = seeds.subarray(at * WRITE_SEED_BYTES, (at + 1) * WRITE_SEED_BYTES);
        if (this.#overlay.level >= Since.statementSeeds && operation[0] !== Op.execute)
          seedEachStatement(seed);
        // Ids also increase across a loss of the storage, because clients use them as cursors.
        const id = Math.max(outbox.lastId + 1, 1000 * time);
        const write = { id, key, time, seed, operation: operation.slice() };
        const ran = this.#runner.runFirst(write);
        outbox.put({ ...write, ...this.#nextPosition(), ...ran });
        outcomes.push(ran.provisional);
      } catch (thrown) {
        const error = explain(undefined, asQuorliteError(thrown, 'not-applied'));
        outcomes.push(encodeOutcome({ ok: false, index: 0, error }));
        if (mayStop && isUnknownName(error)) break;
      }
    }
    this.reads.changed();
    return outcomes;
  }

  #admit(): void {
    const { pending, rejected, liveBytes } = this.outbox;
    const overlay = this.#overlay;
    if (this.held !== null) {
      throw new QuorliteError(
        'NOT_READY',
        `the write was not queued, because the outbox is held: ${this.held}`,
        {
          retryable: false,
          hint: this.#isOtherUser
            ? OTHER_USER_HINT
            : 'call sync.resume() to send the pending writes anyway, or sync.discard() to give them up',
        },
      );
    }
    if (overlay.level < Since.offlineWrites)
      throw new QuorliteError(
        'NOT_SUPPORTED',
        `offline writes need ${releaseOf(Since.offlineWrites)} on all nodes`,
      );
    const count = pending.size + rejected.size;
    if (count >= MAX_WRITES || liveBytes > MAX_BYTES || overlay.bytes > MAX_OVERLAY_BYTES) {
      throw new QuorliteError(
        'OVERLOADED',
        `the write was not queued: the outbox is full with ${count} writes`,
        {
          hint: 'connect to the cluster, and dismiss rejected writes',
        },
      );
    }
  }

  #nextPosition(): WritePosition {
    const now = this.#wallMs;
    if (this.#epoch === null || now - this.#epoch.startedAt > EPOCH_MS) {
      const random = new Uint8Array(10);
      this.#options.platform.entropy.fill(random);
      const { machine } = this.#observer;
      // With a clock that is far behind, the cluster would forget the epoch early. A horizon can outlast a corrected date.
      const start = Math.max(now, machine.wall, startOfEpoch(this.#horizon) + 1);
      const id = epochPrefix(start) + bytesToHex(random);
      this.#epoch = { id, startedAt: now, sequence: 0 };
    }
    return { epoch: this.#epoch.id, sequence: ++this.#epoch.sequence };
  }

  /** Calls `done` when all changes of the outbox are durable. A failure stops the node. */
  flush(done: Done = () => {}): void {
    this.outbox.flush((error) => {
      if (error !== null && this.failure === null) this.#observer.fail(error);
      done(error);
      this.#uploader.pump();
      this.watchers.changed();
    });
  }

  /**
   * Like `flush`, but also stores the replica under the overlay. After a crash, pending writes run on the checkpoint,
   * and need the rows that they were made on. A storage failure of the checkpoint therefore stops the node too.
   */
  flushWithBase(done: Done): void {
    if (!this.#options.isDurable) {
      this.flush(done);
      return;
    }
    let remaining = 2;
    let failure: QuorliteError | null = null;
    const finish: Done = (error) => {
      failure ??= error;
      if (--remaining === 0) done(failure);
    };
    this.flush(finish);
    this.#observer.store(this.index, (error) => {
      if (error?.code === 'STORAGE_FAILED') this.#observer.fail(error);
      // The checkpoint of a concurrent write may have stopped the node.
      finish(this.failure?.code === 'STORAGE_FAILED' ? this.failure : null);
    });
  }

  #maySend(): boolean {
    const { cluster, user } = this.outbox.owner;
    const isOwner = this.#observer.user === user && this.#observer.cluster === cluster;
    return isOwner && this.held === null && this.failure === null && !this.#isStoringOutcomes;
  }

  #settled(writes: readonly Write[], outcomes: readonly Uint8Array[], index: number): void {
    const { outbox } = this;
    const time = this.#wallMs;
    for (const [at, uploaded] of outcomes.entries()) {
      const write = writes[at]!;
      const outcome = checkedOutcome(write, explained(write, uploaded), () =>
        this.#runner.statementsOf(write.operation),
      );
      const isApplied = outbox.settle({ id: write.id, index, time, outcome });
      // A late response may confirm a write that a restore has already removed from the replica.
      if (!isApplied || index < this.index) this.#isDirty = true;
    }
    const { epoch, sequence } = writes[outcomes.length - 1]!;
    outbox.setOwner({ ...outbox.owner, after: { epoch, sequence }, afterIndex: index });
    this.#restoreNotice = null;
    this.#waitingSince = null;
    this.#isStoringOutcomes = true;
    this.flush(() => (this.#isStoringOutcomes = false));
    this.changed();
  }

  get #isOtherUser(): boolean {
    const { owner } = this.outbox;
    return (this.#user !== null && this.#user !== owner.user) || this.#hadOtherSecret(owner);
  }

  /** See `Sync.resume`. Call it from `whenReady`. */
  resume(): void {
    if (this.held === null) return;
    if (this.#isOtherUser) {
      throw new QuorliteError('FORBIDDEN', 'the pending writes belong to another user', {
        hint: OTHER_USER_HINT,
      });
    }
    const { outbox } = this;
    const { machine } = this.#observer;
    const progress = new UploadProgress(machine, outbox.owner.user);
    this.#horizon = progress.horizon;
    this.#adopt();
    this.#epoch = null;
    for (const write of outbox.pending.values())
      if (write.epoch <= progress.horizon) outbox.put({ ...write, ...this.#nextPosition() });
    // The renumbered writes precede others, so their epoch must not continue.
    this.#epoch = null;
    this.#changedOutbox();
  }

  /** Rejects the pending writes up to the id `through`. */
  discard(through: number): void {
    const { outbox } = this;
    const failure = (outcome: 'unknown' | 'not-applied'): Uint8Array =>
      encodeOutcome({
        ok: false,
        index: 0,
        error: new QuorliteError('ABORTED', 'the write was discarded', { outcome }),
      });
    const [maybeSent, unsent] = [failure('unknown'), failure('not-applied')];
    for (const id of [...outbox.pending.keys()].filter((one) => one <= through)) {
      const outcome = id <= this.#uploader.sentId ? maybeSent : unsent;
      outbox.settle({ id, index: 0, time: this.#wallMs, outcome });
    }
    this.#changedOutbox();
  }

  #changedOutbox(): void {
    this.#waitingSince = null;
    this.#uploader.reset();
    this.#isDirty = true;
    this.#pausedUntil = 0;
    this.changed();
  }

  // Events of the observer.

  changed(): void {
    if (this.failure !== null) return;
    const { user, login, machine, hasData } = this.#observer;
    const knownUser = this.sharing?.user ?? user ?? (login?.mayRead ? login.user : null);
    if (knownUser !== null && knownUser !== this.#user) {
      this.#user = knownUser;
      this.#isDirty = true;
      this.#pausedUntil = 0;
    }
    // A new connection ends the backoff.
    if (user !== null && !this.#isOnline && this.#uploader.lastError !== null)
      this.#uploader.reset();
    this.#isOnline = user !== null;
    if (hasData && !this.#isWaitingForEntry && this.#isRebaseDue(machine)) {
      this.#isWaitingForEntry = true;
      machine.betweenEntries((isOpen) => {
        this.#isWaitingForEntry = false;
        if (!isOpen || this.failure !== null) return;
        try {
          this.#rebase(machine);
        } catch (error) {
          this.#observer.fail(asQuorliteError(error));
        }
      });
    }
    this.#uploader.pump();
    this.watchers.changed();
  }

  /** During a pause the overlay stays consistent, only older. The pauses keep the upload of a long outbox linear. */
  #isRebaseDue(machine: StateMachine): boolean {
    const { base, baseIndex } = this.#overlay;
    if (machine !== base || machine.tableChangedAt('') > baseIndex) return true;
    const isPaused = this.#options.platform.clock.monotonicMs() < this.#pausedUntil;
    return (
      (this.#isDirty || this.#observer.changedIndex > baseIndex) &&
      (!isPaused || this.outbox.pending.size === 0)
    );
  }

  #rebase(machine: StateMachine): void {
    const { clock } = this.#options.platform;
    const { outbox } = this;
    const startedAt = clock.monotonicMs();
    const { index } = machine.applied;
    const progress = this.#updateHold(machine);
    const writes: Write[] = [];
    if (progress !== null) {
      const isMissing = ({ epoch, sequence }: Write): boolean => sequence > progress.lastOf(epoch);
      for (const { write, settlement } of outbox.applied.values())
        if (settlement.index > index && isMissing(write)) writes.push(write);
      for (const write of outbox.pending.values()) if (isMissing(write)) writes.push(write);
    }
    this.#isDirty = false;
    this.#runner.rebase(machine, writes);
    const now = clock.monotonicMs();
    this.#pausedUntil =
      writes.length > QUICK_REBASE_WRITES ? now + REBASE_PAUSE_FACTOR * (now - startedAt) : 0;
    this.reads.incomplete = this.sharing?.incomplete ?? [];
    this.reads.changed();
  }

  /** Decides whether the outbox is held. Returns the replica's progress, or null if it is held. */
  #updateHold(machine: StateMachine): UploadProgress | null {
    const { outbox } = this;
    this.#followMove();
    const [first] = outbox.pending.values();
    const { cluster } = this.#observer;
    const user = this.#user ?? outbox.owner.user;
    const isOtherCluster = cluster !== outbox.owner.cluster;
    const mayAdopt = first === undefined || (!isOtherCluster && outbox.owner.user === UNKNOWN_USER);
    this.held = null;
    if (isOtherCluster || this.#isOtherUser) {
      if (mayAdopt) this.#adopt();
      else return this.#hold(isOtherCluster ? 'other-cluster' : 'other-user');
    }
    const progress = new UploadProgress(machine, user);
    this.#horizon = progress.horizon;
    const { after, afterIndex } = outbox.owner;
    const isKnown = after.epoch > progress.horizon && machine.applied.index >= afterIndex;
    if (isKnown && progress.lastOf(after.epoch) < after.sequence) {
      if (first !== undefined) return this.#hold('restored');
      this.#adopt();
      this.#restoreNotice = new QuorliteError(
        'VERSION_MISMATCH',
        'the cluster was restored from a backup that lacks confirmed writes of this device',
      );
    }
    if (this.#epoch !== null && this.#epoch.id <= progress.horizon) this.#epoch = null;
    return first !== undefined && first.epoch <= progress.horizon
      ? this.#hold('expired')
      : progress;
  }

  /** A database that was moved here has the whole record of its uploads, so the outbox continues where it was. */
  #followMove(): void {
    const { outbox } = this;
    const { cluster } = this.#observer;
    if (cluster === outbox.owner.cluster || !this.#wasMovedFrom(outbox.owner.cluster)) return;
    // Their log indexes mean nothing here, and the replica contains them.
    for (const id of [...outbox.applied.keys()]) outbox.remove(id);
    outbox.setOwner({ ...outbox.owner, cluster, afterIndex: 0 });
    this.#options.platform.timers.soon(() => this.failure ?? this.flush());
  }

  #hold(reason: HoldReason): null {
    this.held = reason;
    this.#uploader.reset();
    return null;
  }

  /** Binds the outbox to the current cluster and user, and forgets what the previous ones have confirmed. */
  #adopt(): void {
    const { outbox } = this;
    const { cluster } = this.#observer;
    const user = this.#user ?? outbox.owner.user;
    if (cluster !== outbox.owner.cluster || user !== outbox.owner.user)
      for (const id of [...outbox.applied.keys()]) outbox.remove(id);
    outbox.setOwner({ cluster, user, after: NO_POSITION, afterIndex: 0 });
    this.#options.platform.timers.soon(() => this.failure ?? this.flush());
  }

  tick(): void {
    if (this.failure !== null) return;
    const now = this.#options.platform.clock.monotonicMs();
    // The wait does not begin offline, but continues there, so that brief connections cannot hide it.
    if (!this.#isWaiting) this.#waitingSince = null;
    else if (this.#observer.connectionError === null) this.#waitingSince ??= now;
    this.reads.expire();
    this.changed();
    const { outbox } = this;
    const { size } = outbox.applied;
    const offset = this.#wallMs - now;
    if (Math.abs(offset - (this.#dateOffset ?? offset)) > DATE_JUMP_MS) this.#jumpedAt = now;
    this.#dateOffset = offset;
    for (const [id, { settlement }] of outbox.applied) {
      const isRecent =
        Math.min(Math.abs(this.#wallMs - settlement.time), now - this.#jumpedAt) < RETAIN_MS &&
        outbox.appliedBytes <= MAX_APPLIED_BYTES;
      if (isRecent || settlement.index > this.#observer.storedIndex) break;
      outbox.remove(id);
    }
    const erases = outbox.hasRemoved && now >= this.#erasesAt;
    if (erases) {
      this.#erasesAt = now + ERASE_PAUSE_MS;
      outbox.eraseRemoved();
    }
    if (erases || outbox.applied.size < size) this.flush();
  }

  replacing(): void {
    this.reads.endReads();
    this.#overlay.detach();
  }

  stop(error: QuorliteError): void {
    if (this.failure !== null) return;
    this.failure = error;
    this.#isOnline = false;
    this.#uploader.reset();
    this.reads.close(error);
    this.#overlay.detach();
    this.watchers.changed();
  }

  close(done: () => void): void {
    this.outbox.close(done);
  }
}

function succeeded(outcome: Uint8Array): boolean {
  return outcome[0] === 1;
}

/** Gives an error the wording and hints that the callers of any node see. */
function explained(write: Write, uploaded: Uint8Array): Uint8Array {
  const encoded = originalOutcome(write, uploaded);
  const outcome = succeeded(encoded) ? null : decodeOutcome(encoded);
  if (outcome?.ok !== false) return encoded.slice();
  return encodeOutcome({ ...outcome, error: explain(undefined, outcome.error) });
}
