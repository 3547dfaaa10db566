/**
 * One live query. It reruns when it has a waiting subscriber and one of its tables has changed,
 * unless it is parked (`parking.ts`). All subscribers share that run. A slow subscriber costs nothing:
 * it gets the newest rows when it polls again.
 */
import type { Platform, TimerHandle } from '../../platform/contract.ts';
import type { ReadableState } from '../../state-machine/contract.ts';
import { asQuorliteError, QuorliteError } from '../../util/error.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { type Table, withHead } from '../../wire/live.ts';
import { matchRows } from '../../wire/row-diff.ts';
import type { Callback, QueryResult } from '../contract.ts';
import { runSliced } from '../run-sliced.ts';
import { hasChanged, type Query, type Sources } from './dependencies.ts';
import { QUICK_MS, REST_MS } from './limits.ts';
import { Parking } from './parking.ts';
import { Versions } from './versions.ts';

/** A subscriber's request for the next result. */
export interface Follower {
  /** Its token, as the shared pools name it. */
  readonly owner: string;
  readonly database: Query['database'];
  /** The version that the subscriber has, or '' for none. */
  readonly version: string;
  readonly waitMs: number;
  readonly timeoutMs: number;
  readonly done: Callback<QueryResult>;
}

/** Implemented by `LiveQueries`. A separate interface avoids an import cycle. */
export interface LiveRegistry {
  readonly platform: Platform;
  stateMachine(database: Query['database']): ReadableState;
  /** Runs one job per event-loop tick, so that writes can run in between. */
  schedule(query: Query, job: () => void): void;
  /** Finds the query's sources, and calls its `step` whenever one of them changes. */
  watch(live: LiveQuery): Sources;
  /** Runs the statement on the local state, and may park the query. Returns a cancel function. */
  read(live: LiveQuery, done: Callback<QueryResult>): () => void;
  /** Returns a version name that is unique across all nodes. */
  nameVersion(): string;
  /** Accounts for a change in the result's memory. Throws `RATE_LIMITED` or `OVERLOADED`. */
  resized(live: LiveQuery): void;
  /** Responds to a subscriber, whose complete result then has `rows` rows. */
  notify(follower: Follower, answer: Table, index: LogIndex, rows: number): void;
  /** Closes the query and unregisters it. */
  drop(live: LiveQuery, error: QuorliteError): void;
}

export class LiveQuery {
  readonly key: string;
  readonly query: Query;
  readonly versions: Versions = new Versions();
  readonly parking: Parking = new Parking(this);
  sources: Sources = { tables: [], isVolatile: false };
  /** A subscriber has polled since the last idle sweep. */
  wasAsked = true;
  readonly #registry: LiveRegistry;
  readonly #followers = new Map<Follower, TimerHandle>();
  /** The state machine and index that the rows were read from. Null forces a rerun. */
  #machine: ReadableState | null = null;
  #index: LogIndex = 0;
  /** `busy` means queued, running or pausing. */
  #state: 'still' | 'busy' | 'ended' = 'still';
  #pauseTimer: TimerHandle | null = null;
  #stop = (): void => {};

  constructor(registry: LiveRegistry, key: string, query: Query) {
    this.#registry = registry;
    this.key = key;
    this.query = query;
  }

  /** The tokens of the subscribers that wait now. */
  get owners(): Set<string> {
    return new Set(Array.from(this.#followers.keys(), ({ owner }) => owner));
  }

  get isFollowed(): boolean {
    return this.#followers.size > 0;
  }

  /** Responds when the result differs from the subscriber's version, or when its wait times out. */
  add(follower: Follower): void {
    const { version, waitMs, timeoutMs } = follower;
    const isKnown = this.versions.has(version);
    const timer = this.#registry.platform.timers.after(isKnown ? waitMs : timeoutMs, () => {
      this.remove(follower);
      if (isKnown)
        this.#registry.notify(follower, withHead(JSON.stringify({ version })), this.#index, 0);
      else
        follower.done(
          new QuorliteError('TIMEOUT', 'timed out waiting for the result of the live query'),
          null,
        );
    });
    this.#followers.set(follower, timer);
    // A new subscriber must not get a cached value of the clock.
    if (version === '' && this.sources.isVolatile) this.#machine = null;
    this.step([follower]);
  }

  remove(follower: Follower): void {
    const timer = this.#followers.get(follower);
    if (timer !== undefined) this.#registry.platform.timers.cancel(timer);
    this.#followers.delete(follower);
    this.wasAsked = true;
  }

  /** Responds to `followers` if the result is current, and otherwise schedules a rerun. */
  step(followers: Iterable<Follower> = this.#followers.keys()): void {
    if (!this.isFollowed || this.#state !== 'still') return;
    const machine = this.#registry.stateMachine(this.query.database);
    if (this.isCurrent(machine)) {
      this.#index = machine.applied.index;
      this.#answer(followers);
    } else {
      this.#state = 'busy';
      this.#registry.schedule(this.query, () => this.#attempt(() => this.#run()));
    }
  }

  /** Whether the newest version is known to have the rows that a run on `machine` would return. */
  isCurrent(machine: ReadableState): boolean {
    if (this.#state !== 'still' || machine !== this.#machine) return false;
    if (hasChanged(machine, '', this.#index)) return false;
    const since = Math.max(this.#index, this.parking.unchangedThrough);
    return !this.sources.tables.some((table) => hasChanged(machine, table, since));
  }

  /** Fails the remaining subscribers with `error`. */
  end(error: QuorliteError | null = null): void {
    this.#state = 'ended';
    this.#stop();
    this.parking.unpark();
    if (this.#pauseTimer !== null) this.#registry.platform.timers.cancel(this.#pauseTimer);
    for (const follower of this.#followers.keys()) {
      this.remove(follower);
      follower.done(error, null);
    }
  }

  #run(): void {
    const registry = this.#registry;
    const begun = registry.platform.clock.monotonicMs();
    const machine = registry.stateMachine(this.query.database);
    const { index } = machine.applied;
    // A later subscriber may already have seen a write that this run misses.
    const early = new Set(this.#followers.keys());
    this.sources = registry.watch(this);
    this.#stop = registry.read(this, (error, result) => {
      if (result === null) {
        registry.drop(this, error!);
        return;
      }
      const matching = matchRows(this.versions.comparable(result), result.rows);
      runSliced(registry.platform, matching, (failure, from) =>
        this.#attempt(() => {
          if (!from) throw failure;
          // The schema may have changed while the read was queued, and the sources with it.
          this.#machine = hasChanged(machine, '', index) ? null : machine;
          this.#take(result, from, early);
          this.#pause(registry.platform.clock.monotonicMs() - begun);
        }),
      );
    });
  }

  #take(result: QueryResult, from: readonly number[], early: ReadonlySet<Follower>): void {
    const { versions } = this;

    versions.add(this.#registry.nameVersion(), result, from);
    this.#registry.resized(this);
    this.#index = result.index;
    const all = [...this.#followers.keys()];
    this.#answer(all.filter((follower) => early.has(follower) || versions.has(follower.version)));
  }

  #pause(tookMs: number): void {
    const { timers } = this.#registry.platform;
    const wake = (): void =>
      this.#attempt(() => {
        this.#pauseTimer = null;
        this.#state = 'still';
        this.step();
      });
    if (tookMs > QUICK_MS) this.#pauseTimer = timers.after(Math.min(tookMs, REST_MS), wake);
    else wake();
  }

  #answer(followers: Iterable<Follower>): void {
    const { versions } = this;
    for (const follower of followers) {
      if (follower.version === versions.newest) continue;
      this.remove(follower);
      const answer = versions.answerTo(follower.version);
      this.#registry.notify(follower, answer, this.#index, versions.table.rows.length);
    }
  }

  #attempt(work: () => void): void {
    try {
      if (this.#state !== 'ended') work();
    } catch (error) {
      this.#registry.drop(this, asQuorliteError(error, 'not-applied'));
    }
  }
}
