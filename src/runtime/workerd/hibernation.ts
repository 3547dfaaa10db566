/**
 * Stops the node of a Durable Object when it is idle or has failed. A running node has timers and connections, which
 * keep the object from hibernating. Its owner starts a new node on the next use, and clients reconnect on their next call.
 */
import type { ObjectNode } from './object-server.ts';
import { awaitsRetry, webhookDueAt } from './pending-work.ts';

/** The default idle time after which a node stops. */
export const SLEEP_MS = 10_000;
/** Bounds of the interval between idle checks. */
const IDLE_CHECK_MS = { min: 1000, max: 3_600_000 } as const;
/** A learner that cannot catch up hibernates after this long. */
const CATCH_UP_LIMIT_MS = 300_000;
/** A delivery that cannot finish, for example because storage is refused, delays hibernation for this long. */
const DELIVERY_LIMIT_MS = 300_000;

export interface SleepOptions {
  readonly sleepMs: number;
  /** Whether the owner wakes the object for a retry. Otherwise the node stays awake for it. */
  readonly hasAlarm: boolean;
  /** Called if the node is a voter in a multi-node cluster, or becomes one. Such a node never hibernates. */
  readonly staysAwake?: () => void;
  /** Runs after the idle node has stopped, and before another can start. */
  readonly asleep?: () => Promise<void>;
}

export function maySleep(node: ObjectNode): boolean {
  return node.mayHibernate || node.service.status().members.length <= 1;
}

export class Hibernation {
  #node: ObjectNode | null = null;
  #closing: Promise<void> | null = null;
  #afterClose: (() => void)[] = [];
  #timer: ReturnType<typeof setTimeout> | null = null;
  #startedAt = 0;
  #holds = 0;
  #releasedAt = 0;

  /** The running node. */
  get node(): ObjectNode | null {
    return this.#node;
  }

  /** Pending while a node stops. No other may start meanwhile. It never rejects. */
  get closing(): Promise<void> | null {
    return this.#closing;
  }

  /** Takes over a node that has just started. */
  watch(node: ObjectNode, options: SleepOptions): void {
    this.#node = node;
    this.#startedAt = Date.now();
    if (node.configuredMembers > 1 && !node.mayHibernate) options.staysAwake?.();
    else this.#sleepLater(node, options);
    // The failure may have happened already.
    node.service.whenFailed?.(() => {
      if (this.#node === node) void this.close();
    });
  }

  /** Counts as a request in progress until the returned function is first called. */
  hold(): () => void {
    let isHeld = true;
    this.#holds++;
    return () => {
      if (!isHeld) return;
      isHeld = false;
      this.#holds--;
      this.#releasedAt = Date.now();
    };
  }

  /** Calls `run` once no node is stopping, synchronously if possible. Calls keep their order. */
  afterClose(run: () => void): void {
    if (this.#closing === null) run();
    else this.#afterClose.push(run);
  }

  /** Stops the node, then runs `next` with the error of that shutdown, or null. A new node can start only after both. */
  close(next: (error: unknown) => Promise<void> = async () => {}): Promise<void> {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timer = null;
    const node = this.#node;
    this.#node = null;
    const stopped = node?.shutdown() ?? this.#closing ?? Promise.resolve();
    const closed = stopped.then(() => next(null), next);
    const over = (): void => {
      if (this.#closing !== closing) return;
      this.#closing = null;
      for (const run of this.#afterClose.splice(0)) this.afterClose(run);
    };
    const closing = closed.then(over, over);
    this.#closing = closing;
    return closed;
  }

  #sleepLater(node: ObjectNode, options: SleepOptions): void {
    const leftMs = this.#lastUse(node) + options.sleepMs - Date.now();
    const ms = Math.min(Math.max(leftMs, IDLE_CHECK_MS.min), IDLE_CHECK_MS.max);
    this.#timer = setTimeout(() => {
      this.#timer = null;
      if (!maySleep(node)) options.staysAwake?.();
      // After a failed shutdown, the next start either succeeds or reports the error.
      else if (this.#isIdle(node, options)) void this.close(options.asleep);
      else this.#sleepLater(node, options);
    }, ms);
  }

  #lastUse(node: ObjectNode): number {
    return Math.max(node.lastUse, this.#releasedAt);
  }

  #isIdle(node: ObjectNode, { sleepMs, hasAlarm }: SleepOptions): boolean {
    const now = Date.now();
    if (this.#holds > 0 || node.activeRequests > 0) return false;
    if (now - this.#lastUse(node) < sleepMs || node.service.backups?.isReplaying) return false;
    const isDelivering =
      webhookDueAt(node) <= now && now - this.#lastUse(node) - sleepMs < DELIVERY_LIMIT_MS;
    if (hasAlarm ? isDelivering : awaitsRetry(node)) return false;
    const backup = node.service.backups?.status();
    if (!node.mayHibernate) return node.peers === 0 && !(backup?.copying && backup.problem === '');
    return node.caughtUp || now - this.#startedAt >= CATCH_UP_LIMIT_MS;
  }
}
