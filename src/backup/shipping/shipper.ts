/**
 * The leader's backup work: ships the log, takes full backups and prunes old ones. A new leader
 * continues the chain whose end is in its own log, or starts a new chain. A full backup is due by
 * the schedule, or by the size or replay time of the log. One that an earlier leader is still uploading is inherited.
 */

import type { ResolvedBackup } from '../../config/backup-config.ts';
import type { BackupGap } from '../../node/backup-contract.ts';
import type { Node } from '../../node/node.ts';
import { formatId } from '../../node/reports/format-id.ts';
import { QuorliteError } from '../../util/error.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { semaphore, whenAborted } from '../async-helpers.ts';
import type { Base } from '../format/base.ts';
import { type Chain, chainNames, lastPiece, readChain, readChains } from '../format/catalog.ts';
import { shareKey } from '../format/encryption-keys.ts';
import { recordGap } from '../format/gap-records.ts';
import { newChainName } from '../format/object-keys.ts';
import {
  ChainWriter,
  type ChainWriterDeps,
  LOG_NOT_KEPT,
  NOT_MOUNTED,
  OTHER_WRITER,
  workMs,
} from './chain-writer.ts';
import { isDue } from './due-time.ts';
import { type Cut, cutCheckpoint } from './full-backup.ts';
import { type GapReview, reviewGaps } from './gaps.ts';
import { Job } from './job.ts';
import type { RecoveryGaps } from './recovery-gaps.ts';
import { RelativeWatch } from './relatives.ts';
import { prune } from './retention.ts';
import { RetentionClock } from './retention-clock.ts';
import type { Schedule } from './schedule.ts';
import { PIECE_BYTES } from './spool.ts';
import type { StoreMarker } from './store-marker.ts';
import type { Upload, Uploads } from './uploads.ts';

/** Number of recent chains that a new leader considers continuing. */
const CANDIDATES = 4;
/** A log larger than this and the last base triggers a full backup, to bound a restore's download. */
const LONG_LOG_BYTES = 256 * 1024 * 1024;
/** So does a log that takes longer to replay than this, and than the last base takes to download at this rate. */
const LONG_REPLAY_MS = 60_000;
const BASE_BYTES_PER_MS = 50_000;
const PRUNE_MS = 3_600_000;
/** Interval for checking that the newest base is still in the store, and for reading the gap records. A flush always checks. */
const CHECK_MS = 60_000;
const LOG_PAUSE_MS = 5000;
const COPY_PAUSE_MS = 60_000;
/** A scheduled full backup that starts this late was probably interrupted before, so it is not throttled. */
const OVERDUE_MS = 600_000;
const NEW_CHAIN = 'cannot continue the backup, starting a new one';

/** Aborting the signal stops the shipper. */
export interface ShipperDeps extends ChainWriterDeps {
  readonly node: Node;
  readonly signal: AbortSignal;
  readonly partBytes?: number;
  readonly uploads: Uploads;
  readonly recoveryGaps: RecoveryGaps;
  readonly storeMarker: StoreMarker;
  readonly config: ResolvedBackup;
  readonly schedule: Schedule;
  failed(job: string, error: QuorliteError, isFirst: boolean): void;
}

/** A chain that cannot be continued. */
type EndedChain = Pick<ChainWriter, 'name' | 'end' | 'broken' | 'replacedFrom'>;

export class Shipper {
  readonly log: Job;
  readonly copy: Job;
  readonly #pruning: Job;
  readonly #deps: ShipperDeps;
  readonly #exclusively = semaphore(1);
  readonly #relatives: RelativeWatch;
  readonly #ages: RetentionClock;
  /** The highest name among the cluster's chains. */
  #lastName: string | undefined;
  #hasTakenOver = false;
  /** The chain being written, and the previous one, which is used until the new one has a base. */
  #chain: ChainWriter | null = null;
  #previous: ChainWriter | null = null;
  /** The newest chain in the store, if this leader could not take it over. */
  #ended: EndedChain | null = null;
  /** The recent chains that the store had when this leader last looked, and those that it has completed since. */
  #seen = new Set<string>();
  /** The upload into `#chain` that an earlier leader began, until it has ended. */
  #inherited: Upload | null = null;
  /** The last base that this shipper has uploaded or inherited. */
  #copied: Base | null = null;
  /** Only the first full backup of a term may, and not one that was requested, as after an erasure. */
  #mayReuseCleaning = true;
  #review: GapReview | null = null;
  #shipAt = 0;
  #checkAt = 0;
  #flushes = 0;
  #pruneAt: number;
  /** The store's settings are checked once per full backup. */
  #checkedBase: ChainWriter['base'] = null;
  /** An expired base is kept only because there are not two newer ones. */
  #needsSecondBase = false;
  /** Wall-clock time of the next scheduled full backup. */
  copyAt: number = Number.POSITIVE_INFINITY;
  /** The date from which `copyAt` was computed. */
  #scheduledAt = 0;

  constructor(deps: ShipperDeps) {
    this.#deps = deps;
    const { clock } = deps.node.options.platform;
    const job = (name: string, pauseMs: number, work: () => Promise<void>): Job =>
      new Job(clock, work, pauseMs, (error, isFirst) => deps.failed(name, error, isFirst));
    this.log = job('log', LOG_PAUSE_MS, () => this.#exclusively(() => this.#ship()));
    this.copy = job('copy', COPY_PAUSE_MS, () => this.#copy());
    this.#pruning = job('prune', PRUNE_MS, () => this.#prune());
    this.#pruneAt = deps.node.now() + PRUNE_MS;
    const cluster = formatId(deps.node.identity.cluster);
    this.#relatives = new RelativeWatch(deps.store, cluster, deps.node.options.logger);
    this.#ages = new RetentionClock(deps.store, cluster, clock, deps.config.keep);
  }

  /** The newest chain that can be restored. */
  get newest(): ChainWriter | null {
    return this.#chain?.base != null ? this.#chain : this.#previous;
  }

  /** Whether the current chain has a base for this node's keys, so that the next leader can continue it without this node. */
  get hasBase(): boolean {
    return this.#chain?.base != null && !this.#chain.hasOtherKeys;
  }

  get failure(): QuorliteError | null {
    return this.log.failure ?? this.copy.failure ?? this.#pruning.failure;
  }

  /** Undefined until the store has been read. */
  get gaps(): readonly BackupGap[] | undefined {
    return this.#review?.gaps;
  }

  /** The gap or damage that keeps the latest state from being restored until the next full backup; '' if there is none. */
  get openGap(): string {
    const broken = (this.#chain ?? this.#ended)?.broken;
    if (broken && this.#deps.config.continuous) return `${NEW_CHAIN}: ${broken}`;
    const review = this.#review;
    return review?.base === (this.#current?.base ?? null) ? review.problem : '';
  }

  /** Without continuous backup, a chain stays current until the next one has its base. */
  get #current(): ChainWriter | null {
    return this.#deps.config.continuous ? this.#chain : this.newest;
  }

  async #reviewGaps(current: ChainWriter | null = this.#current): Promise<void> {
    const { node, store, config } = this.#deps;
    const cutoff = node.options.platform.clock.wallMs() - config.keep;
    this.#review = await reviewGaps(store, formatId(node.identity.cluster), current, cutoff);
  }

  step(): void {
    const { node, config, spool } = this.#deps;
    const now = node.now();
    const isFilling = spool.bytes >= Math.min(PIECE_BYTES, config.spoolBytes / 4);
    if (now >= this.#shipAt || isFilling) this.log.startIfIdle();
    if (this.#hasTakenOver && this.#isCopyDue()) this.copy.startIfIdle();
    // Retry only storage failures: corruption is permanent, and detecting it costs a download.
    if (now >= this.#pruneAt || this.#pruning.failure?.code === 'STORAGE_FAILED')
      this.#pruning.startIfIdle();
  }

  /** Resolves when all applied entries can be restored. Ships only the log if possible. */
  async flush(): Promise<void> {
    const index = this.#deps.spool.last;
    const isBackedUp = (): boolean =>
      this.hasBase &&
      this.#chain?.broken === '' &&
      this.#chain.end.index >= index &&
      this.openGap === '';
    this.#checkAt = 0;
    this.#flushes++;
    await this.log.run();
    const isCopying = this.copy.running !== null || this.#inherited !== null;
    if (!isBackedUp() && isCopying && this.copy.failure === null) {
      await this.#withinTerm(this.copy.running ?? this.copy.run());
      await this.log.run();
    }
    if (!isBackedUp()) await this.#withinTerm(this.create());
  }

  /** Resolves to a full backup with all applied entries. Once its upload has begun, the leader may change. */
  async create(): Promise<Base> {
    const index = this.#deps.spool.last;
    this.#mayReuseCleaning = false;
    do await this.copy.run();
    while (this.#copied === null || this.#copied.index < index);
    return this.#copied;
  }

  /** Rejects when the term ends, although an upload continues. */
  #withinTerm(work: Promise<unknown>): Promise<unknown> {
    const { signal } = this.#deps;
    return new Promise((resolve, reject) => {
      work.then(resolve, reject);
      const unsubscribe = whenAborted(signal, () => reject(signal.reason));
      work.then(unsubscribe, unsubscribe);
    });
  }

  #isCopyDue(): boolean {
    const { node, config, spool } = this.#deps;
    const chain = this.#chain;
    if (this.openGap !== '' || this.#inherited !== null) return true;
    if (!config.continuous && config.cron === 'off') return false;
    if (chain?.base == null || chain.broken !== '' || chain.hasOtherKeys) return true;
    if (chain.logBytes > Math.max(LONG_LOG_BYTES, chain.base.bytes)) return true;
    const maxReplayMs = Math.max(LONG_REPLAY_MS, chain.base.bytes / BASE_BYTES_PER_MS);
    if (config.continuous && chain.replayMs > maxReplayMs) return true;
    if (this.#needsSecondBase && config.cron !== 'off') return true;
    const wallMs = node.options.platform.clock.wallMs();
    if (isDue(this.#scheduledAt, this.copyAt, wallMs)) {
      // A base with a future date could never start the retention period.
      if (spool.last !== chain.base.index || chain.base.takenAt > wallMs) return true;
      this.#scheduleAfter(wallMs);
    }
    return this.copy.failure !== null;
  }

  #scheduleAfter(wallMs: number): void {
    this.#scheduledAt = wallMs;
    this.copyAt = this.#deps.schedule(wallMs);
  }

  async #ship(): Promise<void> {
    const { node, config, spool } = this.#deps;
    this.#shipAt = node.now() + config.interval;
    const [hasTakenOver, flushes] = [this.#hasTakenOver, this.#flushes];
    await this.#takeOver();
    if (config.continuous) await this.#chain?.shipIfMounted(spool.last);
    if (node.now() < this.#checkAt) return;
    await this.#chain?.check();
    await this.#relatives.check();
    if (hasTakenOver) await this.#reviewGaps();
    // A flush that arrived meanwhile needs a check of its own.
    if (flushes === this.#flushes) this.#checkAt = node.now() + CHECK_MS;
  }

  async #takeOver(): Promise<void> {
    if (this.#hasTakenOver) return;
    const { node, config, store, catchUp, uploads, recoveryGaps } = this.#deps;
    // In this order, an upload that is about to finish is either reported or in the store.
    const running = await uploads.all();
    const names = await chainNames(store);
    const cluster = formatId(node.identity.cluster);
    const own = names.filter((name) => name.startsWith(cluster));
    this.#lastName = [...own, ...running.map(({ chain }) => chain)].sort().at(-1);
    if (config.continuous)
      await recoveryGaps.record(store, cluster, Math.floor(node.options.platform.clock.wallMs()));
    await this.#relatives.record(names);
    const chains = await readChains(store, own.slice(-CANDIDATES));
    this.#seen = new Set(chains.map(({ name }) => name));
    await catchUp();
    // Each voter may have its own directory by mistake. Continuing a backup of another one would hide that.
    const here = running.filter(({ chain }) => !store.canBeUnmounted || own.includes(chain));
    const upload = this.#chooseUpload(here, chains);
    const isFirstBase = upload !== undefined && !chains.some(({ name }) => name === upload.chain);
    const found =
      isFirstBase && config.continuous ? undefined : await this.#findContinuable(chains);
    const continued = found === undefined ? null : new ChainWriter(this.#deps, found);
    const chain = isFirstBase ? await this.#chainOf(upload) : continued;
    // The status must not name the backup before it has the gaps.
    await this.#reviewGaps(continued ?? chain);
    this.#hasTakenOver = true;
    if (chain !== null) {
      this.#chain = chain;
      if (isFirstBase) this.#previous = continued;
      if (upload?.chain === chain.name) this.#inherited = upload;
      if (found !== undefined) this.#scheduleAfter(found.bases.at(-1)!.takenAt);
    } else if (this.#ended !== null && config.continuous) {
      const { name, end, broken: reason } = this.#ended;
      node.options.logger.warn(NEW_CHAIN, { name, index: end.index, reason });
    }
  }

  /** Chooses among the uploads that would give the newest base. A later chain has replaced an earlier one. */
  #chooseUpload(running: readonly Upload[], chains: readonly Chain[]): Upload | undefined {
    const keys = this.#deps.codec.sealsFor.join();
    const useful = running.filter(
      (upload) =>
        upload.keys.join() === keys &&
        chains.every(
          ({ name, bases }) => name < upload.chain || bases.at(-1)!.index < upload.index,
        ),
    );
    return useful.find(({ chain }) => useful.every((other) => other.chain <= chain));
  }

  /** Continues a chain whose first base is still being uploaded. Its uploader is a member, so it has this history. */
  async #chainOf({ chain: name, index, wall, crc, piece }: Upload): Promise<ChainWriter> {
    const tail = await lastPiece(this.#deps.store, name, piece);
    await this.#deps.catchUp();
    const end = tail !== null && tail.index > index ? tail : { index, wall, crc };
    return new ChainWriter(this.#deps, { name, end, bases: [], tail });
  }

  /** Returns the longest chain that can be continued. Sets `#ended` if that is not the longest of all. */
  async #findContinuable(chains: readonly Chain[]): Promise<Chain | undefined> {
    const { config, store, spool, clusterSpool, catchUp } = this.#deps;
    const others = chains.toSorted((a, b) => a.end.index - b.end.index);
    const longest = others.pop();
    if (longest === undefined) return undefined;
    const { name, end } = longest;
    const asksMembers = config.continuous && this.#obstacle(longest, null) === LOG_NOT_KEPT;
    const crc = await (asksMembers ? clusterSpool : spool).crcAt(end.index);
    const broken = this.#obstacle(longest, crc);
    if (broken === '') return longest;
    // The previous leader may still be uploading, and members drop what it has uploaded.
    const again = broken === LOG_NOT_KEPT ? await readChain(store, name) : null;
    if (again !== null && again.end.index > end.index) {
      await catchUp();
      return this.#findContinuable([...others, again]);
    }
    this.#ended = { name, end, broken, replacedFrom: undefined };
    // A chain that precedes a gap of this history would come to overlap its successor.
    if (broken === LOG_NOT_KEPT) return undefined;
    return others.findLast(
      (chain) =>
        this.#hasOwnKeys(chain) && this.#obstacle(chain, spool.crcAt(chain.end.index)) === '',
    );
  }

  #hasOwnKeys({ bases }: Chain): boolean {
    return bases.at(-1)!.keys.join() === this.#deps.codec.sealsFor.join();
  }

  /** Why a chain cannot be continued, or ''. `crc` is this history's checksum at its end. */
  #obstacle(chain: Chain, crc: number | null): string {
    const { config, codec, spool } = this.#deps;
    const { bases, end } = chain;
    // The log is only encrypted to this node's keys, and one key must decrypt a whole chain.
    const canFinish = config.continuous && shareKey(bases.at(-1)!.keys, codec.sealsFor);
    if (!this.#hasOwnKeys(chain) && !canFinish) return 'backup.publicKey was changed';
    if (end.index > spool.last) return OTHER_WRITER;
    if (crc !== null) return crc === end.crc ? '' : OTHER_WRITER;
    // Below feature level 6, an erasure keeps no checksum. The time of the last write also identifies a history.
    const isAtCheckpoint = end.index === spool.start.index && end.wall === spool.start.wall;
    return isAtCheckpoint || !config.continuous ? '' : LOG_NOT_KEPT;
  }

  /** Precedes the new chain's base at `next`, so that no crash can hide the gap. */
  async #recordGap({ name, end, broken, replacedFrom }: EndedChain, next: LogIndex): Promise<void> {
    const { node, store } = this.#deps;
    const first = replacedFrom ?? end.index + 1;
    if (first >= next) return;
    const kind = replacedFrom === undefined ? 'lost' : 'log';
    const problem = `indexes ${first} to ${next - 1} cannot be restored from ${name}: ${broken}`;
    const foundAt = Math.floor(node.options.platform.clock.wallMs());
    await recordGap(store, { chain: name, kind, at: String(first) }, { problem, foundAt });
    await this.#reviewGaps(null);
  }

  /**
   * Records the gap before a first base at `next` if the directory has only other chains than before, as when its volume
   * has returned. This leader need not have seen the volume leave.
   */
  async #recordRemount(next: LogIndex): Promise<void> {
    const { node, store, config } = this.#deps;
    if (!store.canBeUnmounted || !config.continuous) return;
    const own = await chainNames(store, formatId(node.identity.cluster));
    const chains = await readChains(store, own.slice(-CANDIDATES));
    const names = chains.map(({ name }) => name);
    const returned = chains.at(-1);
    if (returned && !names.some((name) => this.#seen.has(name) || name === this.#chain?.name))
      await this.#recordGap({ ...returned, broken: NOT_MOUNTED, replacedFrom: undefined }, next);
    this.#seen = new Set(names);
  }

  async #copy(): Promise<void> {
    const { node, config, codec, signal, partBytes, uploads } = this.#deps;
    signal.throwIfAborted();
    await this.#exclusively(async () => {
      await this.#takeOver();
      // Check before the checkpoint: this waits for an unreachable store, and the log after an
      // older checkpoint may be gone by then.
      if (config.continuous) await this.#chain?.check();
      // The log object that the base starts in then has no entry from before this backup.
      if (config.continuous) await this.#chain?.shipTo(this.#deps.spool.last);
    });
    if (await this.#awaitInherited()) return;
    await this.#cleanCheckpoint();
    const cut = await cutCheckpoint(node);
    const workAtCut = workMs(node);
    try {
      const crc = this.#deps.spool.crcAt(cut.snapshot.meta.index) ?? 0;
      const { chain, piece } = await this.#exclusively(() => this.#chainFor(cut, crc));
      const stalled = (error: QuorliteError | null): void => this.copy.report(error);
      // A lost mark only delays expiry.
      await this.#ages.mark(chain.end.index).catch(() => {});
      // The next leader may already have asked for the uploads.
      signal.throwIfAborted();
      const base = await uploads.run({
        chain: chain.name,
        source: { ...cut, crc, piece },
        codec,
        partBytes,
        term: signal,
        isUrgent: this.#isUrgent(cut),
        stalled,
      });
      try {
        if (!signal.aborted) await this.#addBase(chain, base, cut.localDate, workAtCut);
      } catch (error) {
        // The term may end while the pointers are written. The base is complete, and usable without them.
        if (error !== signal.reason) throw error;
      }
      this.#copied = base;
      const { index, storedBytes: bytes } = base;
      const [to, keys] = [this.#deps.store.label, codec.sealsFor.join() || 'not encrypted'];
      node.options.logger.info('backup', { to, name: chain.name, index, bytes, keys });
    } finally {
      cut.snapshot.close();
    }
  }

  /** Whether nothing that is being written can be restored yet, or the schedule has been missed. */
  #isUrgent({ localDate }: Cut): boolean {
    return this.#current?.base == null || localDate > this.copyAt + OVERDUE_MS;
  }

  /** Returns whether an earlier leader's upload has given the chain a base. */
  async #awaitInherited(): Promise<boolean> {
    const [upload, chain] = [this.#inherited, this.#chain];
    if (upload === null || chain === null) return false;
    const base = await this.#deps.uploads.follow(
      upload,
      this.#deps,
      () => chain.broken === '',
      (problem) =>
        this.copy.report(
          problem === '' ? null : new QuorliteError('STORAGE_FAILED', problem, { retryable: true }),
        ),
    );
    this.#inherited = null;
    if (base === null || chain.broken !== '') return false;
    await this.#addBase(chain, base, base.takenAt);
    this.#copied = base;
    return true;
  }

  async #addBase(chain: ChainWriter, base: Base, date: number, workAtCut?: number): Promise<void> {
    await this.#exclusively(() => chain.addBase(base, workAtCut));
    this.#seen.add(chain.name);
    this.#deps.storeMarker.set(formatId(this.#deps.node.identity.cluster));
    this.#scheduleAfter(date);
    // The base may have begun before the damage. The next check repeats a review that fails.
    if (this.gaps?.length) await this.#exclusively(() => this.#reviewGaps()).catch(() => {});
    this.#pruneAt = 0;
    this.#needsSecondBase = false;
  }

  /** The record lists the event in the status until it is acknowledged, although the new backup works. */
  async #reportIfEmptied(chain: string): Promise<void> {
    const { node, store, storeMarker } = this.#deps;
    if (!(await storeMarker.isEmptied(store))) return;
    const hint = store.canBeUnmounted
      ? 'check that the volume is mounted; a new backup starts in this directory'
      : 'check who emptied the store; a new backup starts in it';
    node.options.logger.error('the backup store had backups, but is empty', {
      to: store.label,
      hint,
    });
    const problem = `the earlier backups are missing from ${store.label}: ${hint}`;
    const foundAt = Math.floor(node.options.platform.clock.wallMs());
    await recordGap(store, { chain, kind: 'empty', at: '0' }, { problem, foundAt });
    await this.#reviewGaps(null);
  }

  /** A backup with deleted data is better than none, for example while the disk has no space for a second checkpoint. */
  async #cleanCheckpoint(): Promise<void> {
    const { node, signal, uploads } = this.#deps;
    const error = await uploads.clean(!this.#mayReuseCleaning);
    this.#mayReuseCleaning = false;
    signal.throwIfAborted();
    if (error)
      node.options.logger.warn('this full backup may contain deleted data', {
        reason: error.message,
      });
  }

  /** A base joins a chain only after the chain's log has reached it, so a chain has no gaps. */
  async #chainFor(
    { snapshot, takenAt }: Cut,
    crc: number,
  ): Promise<{ chain: ChainWriter; piece: LogIndex }> {
    const { node, config } = this.#deps;
    const { index, wall } = snapshot.meta;
    const chain = this.#chain;
    if (chain !== null && config.continuous) {
      await chain.shipTo(index);
      if (chain.broken === '' && !chain.hasOtherKeys) {
        // The volume may have returned during an earlier attempt.
        if (chain.base === null) await this.#recordRemount(index);
        return { chain, piece: chain.pieceAfter(index) };
      }
      const fields = { name: chain.name, index: chain.end.index, reason: chain.broken };
      if (chain.broken !== '')
        node.options.logger.warn(NEW_CHAIN, { ...fields, to: this.#deps.store.label });
    }
    await this.#recordRemount(index);
    const ended = chain ?? this.#ended;
    if (ended !== null && config.continuous) await this.#recordGap(ended, index);
    const name = newChainName(
      formatId(node.identity.cluster),
      takenAt,
      node.options.platform.entropy,
      this.#lastName,
    );
    await this.#reportIfEmptied(name);
    // A new chain releases the spool, which the next leader may need.
    this.#deps.signal.throwIfAborted();
    this.#lastName = name;
    this.#previous = this.newest;
    this.#chain = new ChainWriter(this.#deps, {
      name,
      end: { index, wall, crc },
      bases: [],
      tail: null,
    });
    return { chain: this.#chain, piece: index + 1 };
  }

  async #prune(): Promise<void> {
    const { node, store, config } = this.#deps;
    const chain = this.#chain;
    this.#pruneAt = node.now() + PRUNE_MS;
    if (chain === null) return;
    await this.#exclusively(() => chain.check());
    if (chain.base === null) return;
    if (chain.base !== this.#checkedBase) {
      // The check only warns, so its failure must not stop retention.
      await store.checkSettings?.().catch(() => {});
      this.#checkedBase = chain.base;
    }
    const { base } = chain;
    // A full store must still be pruned.
    await this.#ages.mark(chain.end.index, CHECK_MS).catch(() => {});
    const now = node.options.platform.clock.wallMs();
    const cutoff = { wall: now - config.keep, index: this.#ages.expiredIndex, now };
    const isHeldBack = await prune(store, chain.name, cutoff);
    this.#needsSecondBase = isHeldBack && chain.base === base;
  }
}
