/**
 * When a live query runs again: when somebody waits for it and a table that it reads has changed. It runs once at a time, for all who
 * follow it; whoever is slow does not wait, costs nothing, and gets the newest rows when it asks again.
 */
import type { Platform, TimerHandle } from '../../platform/contract.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { asQuorliteError, QuorliteError } from '../../wire/error.ts';
import { type Table, withHead } from '../../wire/live.ts';
import { matchRows } from '../../wire/same-rows.ts';
import type { Callback, QueryResult } from '../contract.ts';
import { inTurns } from '../in-turns.ts';
import { hasChanged, type Query, type Sources } from './dependencies.ts';
import { QUICK_MS, REST_MS } from './limits.ts';
import { Versions } from './versions.ts';

/** Somebody who asks for news. */
export interface Follower {
  /** What it has, '' for nothing. */
  readonly version: string;
  readonly waitMs: number;
  readonly timeoutMs: number;
  readonly done: Callback<QueryResult>;
}

/** What a live query needs of those who keep it. */
export interface LiveHost {
  readonly platform: Platform;
  stateMachine(): StateMachine;
  /** Runs a job, one in each turn of the loop, so that writes pass between them. */
  inTurn(job: () => void): void;
  /** Finds the query's sources, and calls its `step` from now on when one changes. */
  watch(live: LiveQuery): Sources;
  /** Runs the statement on what is applied here. Returns how to give up. */
  read(query: Query, done: Callback<QueryResult>): () => void;
  /** A name that no other version has, on any node. */
  nameVersion(): string;
  /** The result takes more or less memory. Throws `OVERLOADED`. */
  resized(live: LiveQuery, by: number): void;
  /** Answers a follower, which then has `rows` rows to deal with. */
  tell(follower: Follower, answer: Table, index: LogIndex, rows: number): void;
  /** Ends the query and forgets it. */
  drop(live: LiveQuery, error: QuorliteError): void;
}

/** See the file's comment. */
export class LiveQuery {
  readonly key: string;
  readonly query: Query;
  readonly versions: Versions = new Versions();
  sources: Sources = { tables: [], isVolatile: false };
  /** Somebody has asked since this was last cleared. */
  wasAsked = true;
  readonly #host: LiveHost;
  readonly #followers = new Map<Follower, TimerHandle>();
  /** The state that the rows were read from, and its index; null when they must be read again. */
  #machine: StateMachine | null = null;
  #index: LogIndex = 0;
  /** `busy`: it waits for its turn, runs, or rests. */
  #state: 'still' | 'busy' | 'ended' = 'still';
  #resting: TimerHandle | null = null;
  #stop = (): void => {};

  constructor(host: LiveHost, key: string, query: Query) {
    this.#host = host;
    this.key = key;
    this.query = query;
  }

  get isFollowed(): boolean {
    return this.#followers.size > 0;
  }

  /** Answers when the rows are others than the follower has, or when it has waited in vain. */
  add(follower: Follower): void {
    const { version, waitMs, timeoutMs } = follower;
    const isKnown = this.versions.has(version);
    const timer = this.#host.platform.timers.after(isKnown ? waitMs : timeoutMs, () => {
      this.remove(follower);
      if (isKnown) this.#host.tell(follower, withHead(JSON.stringify({ version })), this.#index, 0);
      else
        follower.done(
          new QuorliteError('TIMEOUT', 'timed out waiting for the result of the live query'),
          null,
        );
    });
    this.#followers.set(follower, timer);
    // A newcomer must not be told an old time.
    if (version === '' && this.sources.isVolatile) this.#machine = null;
    this.step([follower]);
  }

  remove(follower: Follower): void {
    const timer = this.#followers.get(follower);
    if (timer !== undefined) this.#host.platform.timers.cancel(timer);
    this.#followers.delete(follower);
    this.wasAsked = true;
  }

  /** Answers `followers` where the rows are those of now; else sees to it that they are read again. */
  step(followers: Iterable<Follower> = this.#followers.keys()): void {
    if (!this.isFollowed || this.#state !== 'still') return;
    const machine = this.#host.stateMachine();
    const isOld =
      machine !== this.#machine ||
      this.sources.tables.some((table) => hasChanged(machine, table, this.#index));
    if (isOld) {
      this.#state = 'busy';
      this.#host.inTurn(() => this.#attempt(() => this.#run()));
    } else {
      this.#index = machine.applied.index;
      this.#answer(followers);
    }
  }

  /** Tells its followers, if it has any, why it is over. */
  end(error: QuorliteError | null = null): void {
    this.#state = 'ended';
    this.#stop();
    if (this.#resting !== null) this.#host.platform.timers.cancel(this.#resting);
    for (const follower of this.#followers.keys()) {
      this.remove(follower);
      follower.done(error, null);
    }
  }

  #run(): void {
    const host = this.#host;
    const begun = host.platform.clock.monotonicMs();
    const machine = host.stateMachine();
    const { index } = machine.applied;
    // Who comes later may have seen a write that this run does not.
    const early = new Set(this.#followers.keys());
    this.sources = host.watch(this);
    this.#stop = host.read(this.query, (error, result) => {
      if (result === null) {
        host.drop(this, error!);
        return;
      }
      const matching = matchRows(this.versions.comparable(result), result.rows);
      inTurns(host.platform, matching, (failure, from) =>
        this.#attempt(() => {
          if (!from) throw failure;
          // A read that waited for its turn may have met another schema, with other sources.
          this.#machine = hasChanged(machine, '', index) ? null : machine;
          this.#take(result, from, early);
          this.#rest(host.platform.clock.monotonicMs() - begun);
        }),
      );
    });
  }

  #take(result: QueryResult, from: readonly number[], early: ReadonlySet<Follower>): void {
    const { versions } = this;
    const { bytes } = versions;
    versions.add(this.#host.nameVersion(), result, from);
    this.#host.resized(this, versions.bytes - bytes);
    this.#index = result.index;
    const all = [...this.#followers.keys()];
    this.#answer(all.filter((follower) => early.has(follower) || versions.has(follower.version)));
  }

  #rest(tookMs: number): void {
    const { timers } = this.#host.platform;
    const wake = (): void =>
      this.#attempt(() => {
        this.#resting = null;
        this.#state = 'still';
        this.step();
      });
    if (tookMs > QUICK_MS) this.#resting = timers.after(Math.min(tookMs, REST_MS), wake);
    else wake();
  }

  #answer(followers: Iterable<Follower>): void {
    const { versions } = this;
    for (const follower of followers) {
      if (follower.version === versions.newest) continue;
      this.remove(follower);
      const answer = versions.answerTo(follower.version);
      this.#host.tell(follower, answer, this.#index, versions.table.rows.length);
    }
  }

  #attempt(work: () => void): void {
    try {
      if (this.#state !== 'ended') work();
    } catch (error) {
      this.#host.drop(this, asQuorliteError(error, 'not-applied'));
    }
  }
}
