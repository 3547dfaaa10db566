/**
 * Restarts a tab's node in a new worker after the site's data was cleared, or with backoff after a
 * failed download.
 */
import { asQuorliteError, type QuorliteError } from '../../../util/error.ts';
import { backoff } from '../../../util/retry.ts';
import { connectedPort, type LinkPort, refusePort } from '../links/message-link.ts';
import type { HostEvents, NodeHost } from './host-in-worker.ts';
import type { RestartReason } from './takeover.ts';
import { notInThisTab } from './worker-messages.ts';

export type StartHost = (events: HostEvents) => Promise<NodeHost>;

/** No event follows `stopped`. Every new worker emits `resolved` again. */
export interface SupervisorEvents extends Omit<HostEvents, 'stopped'> {
  /** The site's data was cleared. The node restarts with an empty database. */
  reset(): void;
  stopped(error: QuorliteError | null): void;
}

/**
 * Browsers clear site data gradually. A worker that starts meanwhile would see a mix of old and new
 * state. Other tabs must also have stopped their workers, which takes seconds on a busy machine.
 */
const CLEARING_MS = 3_000;
/** Backoff between download attempts. */
const FIRST_PAUSE_MS = 1_000;
const LONGEST_PAUSE_MS = 30_000;

export class Supervisor implements Omit<NodeHost, 'close'> {
  readonly #start: StartHost;
  readonly #events: SupervisorEvents;
  #host: NodeHost | null = null;
  /** Whether the node has run in any tab. From then on, failed downloads are retried. */
  #hasStarted = false;
  #isShutDown = false;
  #failures = 0;
  #endPause: () => void = () => {};

  constructor(start: StartHost, events: SupervisorEvents) {
    this.#start = start;
    this.#events = events;
  }

  /** Starts a host. Rejects if none can be created. */
  async begin(): Promise<void> {
    let host: NodeHost | null = null;
    let hasStopped = false;
    host = await this.#start({
      resolved: (about) => this.#events.resolved(about),
      waiting: () => this.#started('waiting'),
      running: () => this.#started('running'),
      stopped: (error, again) => {
        if (hasStopped) return;
        hasStopped = true;
        host?.close();
        this.#host = null;
        void this.#stopped(error, again);
      },
    });
    if (hasStopped) host.close();
    else this.#host = host;
    if (this.#isShutDown) host.shutdown();
  }

  /** Replaces a host that is still loading with one that starts when a clearing has finished. */
  postponeStart(): void {
    if (this.#hasStarted || this.#host === null) return;
    this.#host.close();
    this.#host = null;
    void this.#stopped(null, 'now');
  }

  connect(): LinkPort {
    return this.#host?.connect() ?? connectedPort(refusePort);
  }

  async databaseHash(): ReturnType<NodeHost['databaseHash']> {
    if (this.#host === null) throw notInThisTab();
    return this.#host.databaseHash();
  }

  shutdown(): void {
    this.#isShutDown = true;
    this.#endPause();
    this.#host?.shutdown();
  }

  #started(what: 'waiting' | 'running'): void {
    this.#hasStarted = true;
    this.#events[what]();
  }

  async #stopped(error: QuorliteError | null, again: RestartReason | null): Promise<void> {
    const restarts = again === 'now' || (again === 'later' && this.#hasStarted);
    if (!restarts || this.#isShutDown) {
      this.#events.stopped(restarts ? null : error);
      return;
    }
    if (again === 'now') {
      this.#failures = 0;
      this.#events.reset();
      await this.#pause(CLEARING_MS);
    } else {
      this.#failures++;
      await this.#pause(backoff([FIRST_PAUSE_MS, LONGEST_PAUSE_MS], this.#failures), 'online');
    }
    if (this.#isShutDown) this.#events.stopped(null);
    else await this.begin().catch((cause) => this.#events.stopped(asQuorliteError(cause)));
  }

  /** Resolves early on `shutdown`, or on the global event `event`. */
  #pause(ms: number, event?: string): Promise<void> {
    return new Promise((resolve) => {
      const end = (): void => {
        clearTimeout(timer);
        if (event !== undefined) globalThis.removeEventListener(event, end);
        resolve();
      };
      const timer = setTimeout(end, ms);
      if (event !== undefined) globalThis.addEventListener(event, end);
      this.#endPause = end;
    });
  }
}
