/**
 * Tracks the download by which an observer catches up, and provides timeouts that its progress
 * restarts. Entries that arrive while the observer keeps up are no download, so a busy cluster
 * extends no timeout.
 */
import { describeLink, type LinkStatus } from '../flow/contract.ts';
import type { Platform } from '../platform/contract.ts';
import { REPORT_AFTER_MS, wholePercent } from '../util/progress.ts';
import type { LogIndex } from '../wire/entry.ts';
import { MIN_CREDIT_BYTES, SLOW_BYTES_PER_SECOND, SLOW_RTT_MS } from './limits.ts';

/** A transfer counts as moving for this long after its last progress, plus two round trips. */
const MOVING_MS = 1_000;

export interface DownloadSource {
  link(): LinkStatus;
  applied(): LogIndex;
  /** See `Resync.progress`. */
  snapshotProgress(): number | null;
}

export class Download {
  /** The feeder's index in its latest position. */
  #target: LogIndex = 0;
  /** The first entry of a frame that has begun to arrive. It is still due after a lost connection. */
  #begun: LogIndex = 0;
  readonly #platform: Platform;
  readonly #source: DownloadSource;
  /** When the observer fell behind, and its index then; null while it keeps up. */
  #start: { readonly at: number; readonly index: LogIndex } | null = null;
  #movedAt = -Infinity;
  #progressAt = -Infinity;
  #progress: number | null = null;

  constructor(platform: Platform, source: DownloadSource) {
    this.#platform = platform;
    this.#source = source;
  }

  get #now(): number {
    return this.#platform.clock.monotonicMs();
  }

  get target(): LogIndex {
    return this.#target;
  }

  set target(index: LogIndex) {
    this.#target = index;
    this.#begun = 0;
  }

  /** Data has arrived, or was applied or stored. */
  moved(): void {
    this.#movedAt = this.#now;
    this.#update();
  }

  #update(): void {
    const { progressAt, receivedBytes, expectedBytes } = this.#source.link();
    const index = this.#source.applied();
    const snapshot = this.#source.snapshotProgress();
    const isLong = this.#start !== null && this.#now - this.#start.at >= REPORT_AFTER_MS;
    this.#movedAt = Math.max(this.#movedAt, progressAt);
    if (isLong) this.#progressAt = this.#movedAt;
    if (isLong && expectedBytes > 0) this.#begun = index + 1;
    if (snapshot === null && index >= Math.max(this.#target, this.#begun) && expectedBytes === 0) {
      this.#start = this.#progress = null;
      return;
    }
    this.#start ??= { at: this.#now, index };
    if (!isLong) return;
    // Without a position ahead, the incoming frame may be the first of many.
    const part =
      index < this.#target || expectedBytes > MIN_CREDIT_BYTES
        ? receivedBytes / (expectedBytes || 1)
        : 0;
    const total = Math.max(this.#target, index + 1) - this.#start.index;
    const entries = (index - this.#start.index + part) / total;
    this.#progress = Math.max(this.#progress ?? 0, wholePercent(snapshot ?? entries));
  }

  /** Rises from 0 to 0.99; null if there is no download. */
  get progress(): number | null {
    this.#update();
    return this.#progress;
  }

  /** When a download last progressed, or -Infinity. */
  get progressAt(): number {
    this.#update();
    return this.#progressAt;
  }

  get isMoving(): boolean {
    return isMoving({ ...this.#source.link(), progressAt: this.progressAt }, this.#now);
  }

  /** A suffix for messages, such as `, 40% done, over a slow link (…)`; '' if there is nothing to report. */
  describe(): string {
    const { progress } = this;
    const link = this.#source.link();
    const done = progress === null ? '' : `, ${Math.round(100 * progress)}% done`;
    return isSlow(link) ? `${done}, over a slow link (${describeLink(link)})` : done;
  }

  /**
   * Calls `run` when `idleMs` have passed without progress, or after `maxMs`. `idleMs` is a function
   * because the round trip may not be known yet. Returns a cancel function.
   */
  timeout(idleMs: () => number, maxMs: number, run: () => void): () => void {
    const { timers } = this.#platform;
    const startedAt = this.#now;
    const check = (): void => {
      const idleAt = Math.max(startedAt, this.progressAt) + idleMs();
      const leftMs = Math.min(idleAt, startedAt + maxMs) - this.#now;
      if (leftMs >= 1) timer = timers.after(leftMs, check);
      else run();
    };
    let timer = timers.after(Math.min(idleMs(), maxMs), check);
    return () => timers.cancel(timer);
  }
}

export function isMoving(link: LinkStatus | null, now: number): boolean {
  return link !== null && now - link.progressAt < MOVING_MS + 2 * link.rttMs;
}

export function isSlow(link: LinkStatus | null): boolean {
  if (link === null) return false;
  return link.rttMs >= SLOW_RTT_MS || (link.bytesPerSecond ?? Infinity) < SLOW_BYTES_PER_SECOND;
}
