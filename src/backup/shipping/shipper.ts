/**
 * The leader's backup work: ships the log, takes full backups and prunes old ones. A new leader
 * continues the chain whose end is in its own log, or starts a new chain. A full backup is due by
 * the schedule or by the size of the log.
 */

import type { ResolvedBackup } from '../../config/backup-config.ts';
import type { PartOptions } from '../../node/part-options.ts';
import { areRelated } from '../../node/recovery/successor-cluster.ts';
import { formatId } from '../../node/reports/format-id.ts';
import type { Identity } from '../../storage/contract.ts';
import type { QuorliteError } from '../../util/error.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { semaphore } from '../async-helpers.ts';
import { type Chain, chainNames, readChains } from '../format/catalog.ts';
import { newChainName, parseChainName } from '../format/object-keys.ts';
import { ChainWriter, type ChainWriterDeps } from './chain-writer.ts';
import { isDue } from './due-time.ts';
import {
  type Cut,
  cutCheckpoint,
  type FullBackupDeps,
  type FullBackupNode,
  writeFullBackup,
} from './full-backup.ts';
import { Job } from './job.ts';
import { RelativeWatch } from './relatives.ts';
import { prune } from './retention.ts';
import { RetentionClock } from './retention-clock.ts';
import type { Schedule } from './schedule.ts';
import { PIECE_BYTES } from './spool.ts';

/** Number of recent chains that a new leader considers continuing. */
const CANDIDATES = 4;
/** A log larger than this and the last base triggers a full backup, to bound replay time. */
const LONG_LOG_BYTES = 256 * 1024 * 1024;
const PRUNE_MS = 3_600_000;
/** Interval for checking that the newest base is still in the store. A flush always checks. */
const CHECK_MS = 60_000;
const LOG_PAUSE_MS = 5000;
const COPY_PAUSE_MS = 60_000;
const NEW_CHAIN = 'cannot continue the backup, starting a new one';

/** What `Shipper` needs from its node. */
interface ShipperNode extends FullBackupNode {
  readonly options: FullBackupNode['options'] & Pick<PartOptions, 'logger'>;
  readonly identity: Identity;
}

/** Aborting the signal stops the shipper. */
export interface ShipperDeps extends ChainWriterDeps, FullBackupDeps {
  readonly node: ShipperNode;
  readonly config: ResolvedBackup;
  readonly schedule: Schedule;
  failed(job: string, error: QuorliteError, isFirst: boolean): void;
}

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
  #shipAt = 0;
  #checkAt = 0;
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
    return this.hasBase ? this.#chain : this.#previous;
  }

  /** Whether the current chain has a base, so that the next leader can find and continue it. */
  get hasBase(): boolean {
    return this.#chain?.base != null;
  }

  get failure(): QuorliteError | null {
    return this.log.failure ?? this.copy.failure ?? this.#pruning.failure;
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
      this.#chain?.base != null && this.#chain.broken === '' && this.#chain.end.index >= index;
    this.#checkAt = 0;
    await this.log.run();
    if (!isBackedUp() && this.copy.running && this.copy.failure === null) {
      await this.copy.running;
      await this.log.run();
    }
    if (!isBackedUp()) await this.copy.run();
  }

  #isCopyDue(): boolean {
    const { node, config, spool } = this.#deps;
    const chain = this.#chain;
    if (!config.continuous && config.cron === 'off') return false;
    if (chain?.base == null || chain.broken !== '') return true;
    if (chain.logBytes > Math.max(LONG_LOG_BYTES, chain.base.bytes)) return true;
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
    await this.#takeOver();
    if (config.continuous) await this.#chain?.shipTo(spool.last);
    if (node.now() < this.#checkAt) return;
    await this.#chain?.check();
    await this.#relatives.check();
    this.#checkAt = node.now() + CHECK_MS;
  }

  async #takeOver(): Promise<void> {
    if (this.#hasTakenOver) return;
    const { node, config, store, catchUp } = this.#deps;
    const names = await chainNames(store);
    const cluster = formatId(node.identity.cluster);
    const own = names.filter((name) => name.startsWith(cluster));
    this.#lastName = own.at(-1);
    await this.#relatives.record(names);
    const foreign = names.filter((name) => !areRelated(parseChainName(name)!.cluster, cluster));
    const chains = await readChains(store, own.slice(-CANDIDATES));
    await catchUp();
    const found = chains
      .sort((a, b) => a.end.index - b.end.index)
      .findLast((chain) => this.#canContinue(chain));
    this.#hasTakenOver = true;
    if (found !== undefined) {
      this.#chain = new ChainWriter(this.#deps, found);
      this.#scheduleAfter(found.bases.at(-1)!.takenAt);
    } else if (chains.length > 0 && config.continuous) {
      const { name, end } = chains.at(-1)!;
      const reason = "it has another key, or its last entry is not in this node's log";
      node.options.logger.warn(NEW_CHAIN, { name, index: end.index, reason });
    } else if (own.length === 0 && foreign.length > 0) {
      const fields = { to: store.label, backups: foreign.length };
      node.options.logger.warn(
        'the store contains backups of another cluster, which are not modified',
        fields,
      );
    }
  }

  /** A chain can be continued only with the same history and the same keys. */
  #canContinue({ bases, end }: Chain): boolean {
    const { config, codec, spool } = this.#deps;
    if (bases.at(-1)!.keys.join() !== codec.sealsFor.join() || end.index > spool.last) return false;
    const crc = spool.crcAt(end.index);
    return crc === end.crc || (crc === null && !config.continuous);
  }

  async #copy(): Promise<void> {
    const { node, config, store, codec } = this.#deps;
    await this.#exclusively(async () => {
      await this.#takeOver();
      // Check before the checkpoint: this waits for an unreachable store, and the log after an
      // older checkpoint may be gone by then.
      if (config.continuous) await this.#chain?.check();
      // The log object that the base starts in then has no entry from before this backup.
      if (config.continuous) await this.#chain?.shipTo(this.#deps.spool.last);
    });
    await this.#cleanCheckpoint();
    const cut = await cutCheckpoint(node);
    try {
      const crc = this.#deps.spool.crcAt(cut.snapshot.meta.index) ?? 0;
      const { chain, piece } = await this.#exclusively(() => this.#chainFor(cut, crc));
      const stalled = (error: QuorliteError | null): void => this.copy.report(error);
      // A lost mark only delays expiry.
      await this.#ages.mark(chain.end.index).catch(() => {});
      const base = await writeFullBackup(this.#deps, chain.name, { ...cut, crc, piece }, stalled);
      await this.#exclusively(() => chain.addBase(base));
      this.#scheduleAfter(cut.localDate);
      this.#pruneAt = 0;
      this.#needsSecondBase = false;
      const { index, storedBytes: bytes } = base;
      const keys = codec.sealsFor.join() || 'not encrypted';
      node.options.logger.info('backup', { to: store.label, name: chain.name, index, bytes, keys });
    } finally {
      cut.snapshot.close();
    }
  }

  /** A backup with deleted data is better than none, for example while the disk has no space for a second checkpoint. */
  async #cleanCheckpoint(): Promise<void> {
    const { node, signal } = this.#deps;
    const error = await new Promise<Error | null>((resolve) =>
      node.reclaimer.cleanCheckpoint(resolve),
    );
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
      if (chain.broken === '') return { chain, piece: chain.pieceAfter(index) };
      const fields = { name: chain.name, index: chain.end.index, reason: chain.broken };
      node.options.logger.warn(NEW_CHAIN, fields);
    }
    const name = newChainName(
      formatId(node.identity.cluster),
      takenAt,
      node.options.platform.entropy,
      this.#lastName,
    );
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
