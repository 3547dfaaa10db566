/**
 * Which tab runs a node that several share, and takes over when that one goes: the one that holds the lock of its
 * storage; how soon files in use are tried again. Others wait for the lock and reach the node over a channel meanwhile;
 * when its tab goes, the next one starts it from the same storage, with files that it has loaded before.
 */
import { FileError } from '../../../platform/files.ts';
import { asQuorliteError, QuorliteError } from '../../../wire/error.ts';
import type { ResolvedBrowserConfig } from '../config.ts';
import { portLink, refusePort } from '../links/message-link.ts';
import { createTabLinks } from '../links/tab-links.ts';
import { createBrowserPlatform } from '../platform.ts';
import { type HostedNode, type LoadedNode, loadNode, runNode } from '../run-node.ts';
import { seatAddress, seatLock } from '../storage/places.ts';
import { SiteData } from '../storage/site-data.ts';
import { SeatTalk } from './takeover-talk.ts';

/** How it goes on after a seat has stopped, if somebody takes a new one in a new worker. */
export type Again =
  /** With an empty database: the site's data was cleared, and what the worker knows of it is of no use. */
  | 'anew'
  /** A file of the node did not come, which browsers keep in mind for as long as a worker lives. */
  | 'later';

/** What becomes of a seat. Nothing comes after `stopped`. */
export interface SeatEvents {
  /** Another tab runs the node. */
  waiting(): void;
  /** The node runs here. */
  running(): void;
  /** The node has stopped, or could not start; null after `shutdown`. */
  stopped(error: QuorliteError | null, again: Again | null): void;
}

/** A place in the queue for running a node. */
export interface Seat {
  /** The node, while it runs here. */
  readonly node: HostedNode | null;
  /** Serves a client of the node over `port`; closes it when the node does not run here. */
  serve(port: MessagePort): void;
  shutdown(): Promise<void>;
}

/** Somebody has the node's files without a lock that is seen here: they are tried again after this time. */
const RETRY_MS = 1_000;
/** So long after the site's data was cleared a worker that had it is surely gone. */
const ENDED_MS = 500;

/** Queues for the node's lock and runs the node when it has it. */
export function takeSeat(config: ResolvedBrowserConfig, events: SeatEvents): Seat {
  const seat = new LockedSeat(config, events);
  seat.start();
  return seat;
}

/** What a seat has while it queues. */
interface Place {
  readonly data: SiteData;
  readonly talk: SeatTalk;
  readonly loading: Promise<LoadedNode>;
}

class LockedSeat implements Seat {
  node: HostedNode | null = null;
  readonly #config: ResolvedBrowserConfig;
  readonly #events: SeatEvents;
  readonly #life: AbortController = new AbortController();
  #over: Promise<void> = Promise.resolve();

  constructor(config: ResolvedBrowserConfig, events: SeatEvents) {
    this.#config = config;
    this.#events = events;
  }

  start(): void {
    this.#over = this.#take().then(
      () => this.#events.stopped(null, null),
      (error) => this.#events.stopped(asQuorliteError(error), againAfter(error)),
    );
  }

  serve(port: MessagePort): void {
    const { node } = this;
    if (node === null) refusePort(port);
    else portLink(port, { accepted: true, listen: (link) => node.accept(link, 'this tab') });
  }

  async shutdown(): Promise<void> {
    this.#life.abort();
    await this.node?.shutdown();
    await this.#over;
  }

  /** Resolves after `shutdown`; rejects with the reason when the node stops by itself. */
  async #take(): Promise<void> {
    const { storage } = this.#config;
    const { locks } = globalThis.navigator ?? {};
    const loading = loadNode(this.#config);
    // Whoever waits for it hears of a failure.
    loading.catch(() => {});
    // What is in memory is nobody else's; without locks the storage has to be its own guard.
    if (locks === undefined || storage.kind === 'memory') return this.#run(await loading);
    // Before the first lock: what is cleared later is noticed.
    const data = await SiteData.open();
    const talk = new SeatTalk(seatAddress(storage));
    const cleared = data.cleared.then(() => {
      throw new DataCleared();
    });
    try {
      await Promise.race([this.#queue(locks, { data, talk, loading }), cleared]);
    } catch (error) {
      if (!isOfStorage(error) || !(await data.isCleared())) throw error;
      this.#life.abort();
      // A worker is ended by its page first: Chromium stops whoever closes a file that was taken away, for most of a minute.
      setTimeout(() => this.node?.shutdown().catch(() => {}), ENDED_MS);
      throw new DataCleared();
    } finally {
      talk.close();
      data.close();
    }
  }

  async #queue(locks: LockManager, place: Place): Promise<void> {
    const name = seatLock(this.#config.storage);
    const run = (): Promise<void> => this.#runWhenFree(place);
    const first = await locks.request(name, { ifAvailable: true }, (lock) =>
      lock === null ? WAITS : run(),
    );
    if (first !== WAITS) return;
    this.#events.waiting();
    // Who lacks a file leaves the node to tabs that have all.
    await place.loading;
    const { signal } = this.#life;
    try {
      await locks.request(name, { signal }, run);
    } catch (error) {
      if (!signal.aborted) throw error;
    }
  }

  /** Runs the node as soon as nobody else has its files, be it by a lock that is not seen here. */
  async #runWhenFree({ data, talk, loading }: Place): Promise<void> {
    talk.ask();
    const loaded = await loading;
    // A lock of before the clearing is free when its holder goes, whoever has the files since.
    if (await data.isCleared()) throw new DataCleared();
    while (!this.#life.signal.aborted) {
      try {
        if (!talk.runsElsewhere) return await this.#run(loaded, talk);
      } catch (error) {
        if (!isLocked(error)) throw error;
      }
      this.#events.waiting();
      talk.ask();
      await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
    }
  }

  async #run(loaded: LoadedNode, talk?: SeatTalk): Promise<void> {
    if (this.#life.signal.aborted) return;
    const node = await runNode(this.#config, loaded);
    this.node = node;
    talk?.runs();
    const tabs = createTabLinks(createBrowserPlatform().entropy);
    tabs.listen(seatAddress(this.#config.storage), (link, remote) => node.accept(link, remote));
    if (this.#life.signal.aborted) void node.shutdown();
    else this.#events.running();
    const error = await node.stopped;
    if (error !== null) await node.shutdown().catch(() => {});
    this.node = null;
    tabs.close();
    if (error !== null) throw error;
  }
}

/** Said instead of a result by whoever has to wait. */
const WAITS = Symbol('waits');

/** The node's files are gone, and everything else that the site had stored. */
class DataCleared extends QuorliteError {
  constructor() {
    super('STORAGE_FAILED', "the site's data was cleared, including the database", {
      outcome: 'unknown',
      hint: 'reload the page: the node starts with an empty database',
    });
  }
}

function againAfter(error: unknown): Again | null {
  if (error instanceof DataCleared) return 'anew';
  return error instanceof QuorliteError && error.code === 'NOT_READY' ? 'later' : null;
}

/** Whether it can come of data that was taken away. */
function isOfStorage(error: unknown): boolean {
  return !(error instanceof QuorliteError) || /STORAGE_FAILED|CORRUPT/.test(error.code);
}

/** Whether another page or worker has the files open. */
function isLocked(error: unknown): boolean {
  const { cause } = error as Error;
  return cause instanceof FileError && cause.kind === 'locked';
}
