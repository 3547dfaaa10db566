/**
 * The registry of a node's live queries. After a batch of writes it checks each watched table once,
 * however many queries read it. The bounds are in `limits.ts`.
 */
import type { Platform, TimerHandle } from '../../platform/contract.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { amendError, QuorliteError } from '../../wire/error.ts';
import { hexOf } from '../../wire/hex.ts';
import { memoryOf, type Table } from '../../wire/live.ts';
import type { Callback, QueryResult, ReadClient } from '../contract.ts';
import { ListenerThrottle } from '../reads/listener-throttle.ts';
import { hasChanged, type Query, type Sources } from './dependencies.ts';
import {
  IDLE_MS,
  LIVE_BYTES,
  LIVE_ROWS,
  NODE_BYTES,
  NODE_QUERIES,
  NOTIFY_BYTES,
  NOTIFY_ROWS,
} from './limits.ts';
import { type Follower, LiveQuery, type LiveRegistry } from './live-query.ts';
import type { QueryDeps } from './query-deps.ts';

/** All live queries together are scheduled as one client. */
const CLIENT: ReadClient = { bufferedBytes: 0 };

export class LiveQueries implements LiveRegistry {
  readonly platform: Platform;
  readonly stateMachine: () => StateMachine;
  readonly #deps: QueryDeps;
  readonly #sourcesOf: (query: Query) => Sources;
  readonly #runs: ListenerThrottle;
  readonly #answers: ListenerThrottle;
  readonly #queries = new Map<string, LiveQuery>();
  readonly #byTable = new Map<string | null, Set<LiveQuery>>();
  /** Random prefix of version names. */
  readonly #name: string;
  #versions = 0;
  #unwatch: (() => void) | null = null;
  #sweeper: TimerHandle | null = null;

  constructor(deps: QueryDeps, sourcesOf: (query: Query) => Sources) {
    this.platform = deps.platform;
    this.stateMachine = deps.stateMachine;
    this.#deps = deps;
    this.#sourcesOf = sourcesOf;
    this.#runs = new ListenerThrottle(deps.platform.timers);
    this.#answers = new ListenerThrottle(deps.platform.timers);
    const name = new Uint8Array(8);
    deps.platform.entropy.fill(name);
    this.#name = hexOf(name);
  }

  /**
   * Subscribes to the next result of the query identified by `key`. Returns a cancel function.
   * Throws `OVERLOADED`.
   */
  follow(key: string, query: Query, follower: Follower): () => void {
    const live = this.#queries.get(key) ?? this.#open(key, query);
    let isWanted = true;
    const own: Follower = {
      ...follower,
      done: (error, result) => isWanted && follower.done(error, result),
    };
    live.add(own);
    return () => {
      isWanted = false;
      live.remove(own);
    };
  }

  close(error: QuorliteError): void {
    for (const live of this.#queries.values()) this.drop(live, error);
  }

  schedule(job: () => void): void {
    this.#runs.take(job, Infinity);
  }

  watch(live: LiveQuery): Sources {
    const sources = this.#sourcesOf(live.query);
    if (sources === live.sources) return sources;
    this.#unlist(live);
    for (const table of sources.tables) {
      this.#byTable.set(table, (this.#byTable.get(table) ?? new Set<LiveQuery>()).add(live));
    }
    return sources;
  }

  read(query: Query, done: Callback<QueryResult>): () => void {
    const { gate } = this.#deps;
    const { maxReadRows, maxReadBytes, readDeadlineMs: timeoutMs } = gate.deps.limits;
    const maxRows = Math.min(maxReadRows, LIVE_ROWS, query.maxRows ?? Infinity);
    const maxBytes = Math.min(maxReadBytes, LIVE_BYTES, query.maxBytes ?? Infinity);
    const limits = { maxRows, maxBytes, timeoutMs, client: CLIENT };
    gate.live.runs++;
    return gate.query({ ...query, ...limits, consistency: 'stale' }, (error, result) => {
      const hint = 'live query results are held in memory: use LIMIT, or select fewer columns';
      done(error?.code === 'RESULT_TOO_LARGE' ? amendError(error, { hint }) : error, result);
    });
  }

  nameVersion(): string {
    return this.#name + this.#versions++;
  }

  resized(live: LiveQuery, by: number): void {
    this.#deps.gate.live.bytes += by;
    this.#evictUntilFits(0, 0, live);
  }

  notify(follower: Follower, answer: Table, index: LogIndex, rows: number): void {
    const answered = (): void =>
      follower.done(null, { ...answer, index, lagMs: this.#deps.gate.lagNow() });
    this.#answers.take(answered, 1 + rows / NOTIFY_ROWS + memoryOf(answer.rows) / NOTIFY_BYTES);
  }

  drop(live: LiveQuery, error?: QuorliteError): void {
    if (this.#queries.get(live.key) !== live) return;
    const counts = this.#deps.gate.live;
    this.#queries.delete(live.key);
    this.#unlist(live);
    counts.bytes -= live.versions.bytes + 2 * live.key.length;
    if (--counts.queries === 0) {
      this.#unwatch?.();
      this.#unwatch = null;
      this.platform.timers.cancel(this.#sweeper!);
    }
    live.end(error);
  }

  #open(key: string, query: Query): LiveQuery {
    const counts = this.#deps.gate.live;
    this.#evictUntilFits(1, 2 * key.length);
    const live = new LiveQuery(this, key, query);
    this.#queries.set(key, live);
    counts.bytes += 2 * key.length;
    if (counts.queries++ === 0) {
      this.#unwatch = this.#watchTables();
      this.#sweepLater();
    }
    return live;
  }

  /**
   * Checks the watched tables once per event-loop tick in which entries were applied. Returns a
   * function that stops it.
   */
  #watchTables(): () => void {
    let known = this.stateMachine();
    let since = known.applied.index;
    let isDue = false;
    const check = (): void => {
      const machine = this.stateMachine();
      isDue = false;
      for (const [table, queries] of this.#byTable) {
        if (machine === known && !hasChanged(machine, table, since)) continue;
        for (const live of queries) live.step();
      }
      known = machine;
      since = machine.applied.index;
    };
    return this.#deps.watchers.watch(() => {
      if (!isDue) this.platform.timers.soon(check);
      isDue = true;
    });
  }

  #unlist(live: LiveQuery): void {
    for (const table of live.sources.tables) {
      const queries = this.#byTable.get(table);
      if (queries?.delete(live) && queries.size === 0) this.#byTable.delete(table);
    }
  }

  /** Evicts queries without subscribers until `queries` more queries and `bytes` more bytes fit. */
  #evictUntilFits(queries: number, bytes: number, spared?: LiveQuery): void {
    const counts = this.#deps.gate.live;
    const fits = (): boolean =>
      counts.queries + queries <= NODE_QUERIES && counts.bytes + bytes <= NODE_BYTES;
    if (fits()) return;
    for (const live of this.#queries.values()) {
      if (live !== spared && !live.isFollowed) this.drop(live);
      if (fits()) return;
    }
    throw full();
  }

  #sweepLater(): void {
    this.#sweeper = this.platform.timers.after(IDLE_MS, () => {
      this.#sweepLater();
      for (const live of this.#queries.values()) {
        if (!live.isFollowed && !live.wasAsked) this.drop(live);
        live.wasAsked = false;
      }
    });
  }
}

function full(): QuorliteError {
  const what = `this node has reached its limit of ${NODE_QUERIES} distinct live queries or ${NODE_BYTES} bytes of results`;
  return new QuorliteError('OVERLOADED', what, {
    hint: 'select fewer rows, or spread clients over nodes and observers',
  });
}
