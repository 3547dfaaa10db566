/**
 * The registry of a node's live queries. After a batch of writes it checks each watched table once,
 * however many queries read it, and passes over the parked ones. The bounds are in `limits.ts`.
 */

import { bytesToHex } from '@noble/hashes/utils.js';
import type { Platform, TimerHandle } from '../../platform/contract.ts';
import { amendError, asQuorliteError, type QuorliteError } from '../../util/error.ts';
import { type DatabaseId, MAIN_ID } from '../../wire/databases.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { memoryOf, type Table } from '../../wire/live.ts';
import type { Callback, QueryResult, ReadClient } from '../contract.ts';
import { Claim, type Payer, SharedPool } from '../pools.ts';
import { ListenerThrottle } from '../reads/listener-throttle.ts';
import { paced } from '../reads/read-deps.ts';
import { changedAt, hasChanged, type Query, type Sources } from './dependencies.ts';
import {
  IDLE_MS,
  LIVE_BYTES,
  LIVE_ROWS,
  NODE_BYTES,
  NODE_QUERIES,
  NOTIFY_BYTES,
  NOTIFY_ROWS,
  PARK_FROM_QUERIES,
  PARKED_PAGE_BYTES,
} from './limits.ts';
import { type Follower, LiveQuery, type LiveRegistry } from './live-query.ts';
import type { QueryDeps } from './query-deps.ts';

/** The live queries of one database. Together they are scheduled as one client. */
interface Watched extends ReadClient {
  readonly queries: Set<LiveQuery>;
  readonly byTable: Map<string | null, Set<LiveQuery>>;
  unwatch(): void;
}

export class LiveQueries implements LiveRegistry {
  readonly platform: Platform;
  readonly stateMachine: QueryDeps['stateMachine'];
  readonly #deps: QueryDeps;
  readonly #sourcesOf: (query: Query) => Sources;
  readonly #runs: ListenerThrottle;
  readonly #answers: ListenerThrottle;
  readonly #queries = new Map<string, LiveQuery>();
  /** A query that several tokens follow is charged to one of them. */
  readonly #claims = new Map<LiveQuery, Claim>();
  readonly #memory = new SharedPool({ what: 'bytes of live query results', size: NODE_BYTES });
  /** A token's share is its `liveQueries` limit, which its guard enforces. */
  readonly #count = new SharedPool({
    what: 'distinct live queries',
    size: NODE_QUERIES,
    share: Infinity,
  });
  readonly #watched = new Map<DatabaseId, Watched>();
  /** Random prefix of version names. */
  readonly #name: string;
  #versions = 0;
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
    this.#name = bytesToHex(name);
  }

  /**
   * Subscribes to the next result of the query identified by `key`. Returns a cancel function.
   * Throws `RATE_LIMITED` or `OVERLOADED`.
   */
  follow(key: string, query: Query, follower: Follower): () => void {
    const live = this.#queries.get(key) ?? this.#open(key, query, follower.owner);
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

  schedule({ database }: Query, job: () => void): void {
    this.#runs.take(job, Infinity, database);
  }

  watch(live: LiveQuery): Sources {
    const sources = this.#sourcesOf(live.query);
    if (sources === live.sources) return sources;
    this.#unlist(live);
    const { byTable } = this.#watchedOf(live.query);
    for (const table of sources.tables) {
      byTable.set(table, (byTable.get(table) ?? new Set<LiveQuery>()).add(live));
    }
    return sources;
  }

  read(live: LiveQuery, done: Callback<QueryResult>): () => void {
    const { query } = live;
    const { gate } = this.#deps;
    const { maxReadRows, maxReadBytes, readDeadlineMs: timeoutMs } = gate.deps.limits;
    const maxRows = Math.min(maxReadRows, LIVE_ROWS, query.maxRows ?? Infinity);
    const maxBytes = Math.min(maxReadBytes, LIVE_BYTES, query.maxBytes ?? Infinity);
    const limits = { maxRows, maxBytes, timeoutMs, client: this.#watchedOf(query) };
    const isTraced = live.parking.beginRun(this.#mayPark(live));
    const onPages = isTraced ? (pages: readonly number[]) => this.#park(live, pages) : undefined;
    gate.live.runs++;
    return gate.query({ ...query, ...limits, onPages, consistency: 'stale' }, (error, result) => {
      const hint = 'live query results are held in memory: use LIMIT, or select fewer columns';
      done(error?.code === 'RESULT_TOO_LARGE' ? amendError(error, { hint }) : error, result);
    });
  }

  #mayPark({ query, sources: { tables, isVolatile } }: LiveQuery): boolean {
    if (isVolatile || tables.includes(null)) return false;
    // An offline overlay reports no pages, because a rebase changes them without a write.
    if (!this.stateMachine(query.database).onCommittedPages) return false;
    const { byTable } = this.#watchedOf(query);
    return tables.some((table) => table !== '' && byTable.get(table)!.size >= PARK_FROM_QUERIES);
  }

  /** Parks a query if there is free memory for its pages. */
  #park(live: LiveQuery, pages: readonly number[]): void {
    const payer = this.#claims.get(live)!;
    const bytes = pages.length * PARKED_PAGE_BYTES;
    if (this.#memory.refusal(payer, bytes) !== null) return;
    const counts = this.#deps.gate.live;
    const count = (sign: 1 | -1): void => {
      this.#memory.charge(payer, sign * bytes);
      counts.bytes = this.#memory.used;
      counts.parked += sign;
    };
    count(1);
    live.parking.park(this.stateMachine(live.query.database), pages, () => count(-1));
  }

  nameVersion(): string {
    return this.#name + this.#versions++;
  }

  resized(live: LiveQuery): void {
    const refusal = this.#chargeSubscriber(live);
    if (refusal !== null) throw refusal;
  }

  notify(follower: Follower, answer: Table, index: LogIndex, rows: number): void {
    const answered = (): void =>
      follower.done(null, { ...answer, index, lagMs: this.#deps.gate.lagNow() });
    this.#answers.take(
      () => paced(this.#deps.gate.deps, follower.database, answered),
      1 + rows / NOTIFY_ROWS + memoryOf(answer.rows) / NOTIFY_BYTES,
      follower.database,
    );
  }

  drop(live: LiveQuery, error?: QuorliteError): void {
    if (this.#queries.get(live.key) !== live) return;
    const counts = this.#deps.gate.live;
    this.#queries.delete(live.key);
    this.#unlist(live);
    this.#claims.get(live)!.close();
    this.#claims.delete(live);
    counts.bytes = this.#memory.used;
    const { queries, unwatch } = this.#watchedOf(live.query);
    if (queries.delete(live) && queries.size === 0) unwatch();
    if (--counts.queries === 0) this.platform.timers.cancel(this.#sweeper!);
    live.end(error);
  }

  #open(key: string, query: Query, owner: string): LiveQuery {
    const counts = this.#deps.gate.live;
    const live = new LiveQuery(this, key, query);
    const refusal = this.#charge(live, owner);
    if (refusal !== null) throw refusal;
    this.#queries.set(key, live);
    this.#watchedOf(query).queries.add(live);
    if (counts.queries++ === 0) this.#sweepLater();
    return live;
  }

  #watchedOf({ database = MAIN_ID }: Query): Watched {
    if (!this.#watched.has(database)) this.#watched.set(database, this.#watchTables(database));
    return this.#watched.get(database)!;
  }

  /** Checks the watched tables once per event-loop tick in which the database has changed. */
  #watchTables(database: DatabaseId): Watched {
    const all = new Set<LiveQuery>();
    const byTable: Watched['byTable'] = new Map();
    let known = this.stateMachine(database);
    let since = known.applied.index;
    let isDue = false;
    const check = (): void => {
      isDue = false;
      let machine: typeof known;
      try {
        machine = this.stateMachine(database);
      } catch (error) {
        for (const live of all) this.drop(live, asQuorliteError(error));
        return;
      }
      for (const [table, queries] of byTable) {
        if (machine === known && !hasChanged(machine, table, since)) continue;
        const writtenAt = changedAt(machine, table);
        // Every parked query is also listed under the schema.
        for (const live of queries)
          if (table === '' || !live.parking.skipsWrite(writtenAt)) live.step();
      }
      known = machine;
      since = machine.applied.index;
    };
    const stop = this.#deps.watchers.watch(() => {
      if (!isDue) this.platform.timers.soon(check);
      isDue = true;
    }, database);
    const unwatch = (): void => {
      this.#watched.delete(database);
      stop();
    };
    return { queries: all, byTable, unwatch, bufferedBytes: 0 };
  }

  #unlist(live: LiveQuery): void {
    const { byTable } = this.#watchedOf(live.query);
    for (const table of live.sources.tables) {
      const queries = byTable.get(table);
      if (queries?.delete(live) && queries.size === 0) byTable.delete(table);
    }
  }

  /** Charges the query to a subscriber that has capacity, preferably the one that pays now. */
  #chargeSubscriber(live: LiveQuery): QuorliteError | null {
    const { owner } = this.#claims.get(live)!;
    const { owners } = live;
    const candidates =
      owners.size === 0 || owners.has(owner) ? new Set([owner, ...owners]) : owners;
    let refusal: QuorliteError | null = null;
    for (const candidate of candidates) {
      refusal = this.#charge(live, candidate);
      if (refusal === null) break;
    }
    return refusal;
  }

  /** Evicts queries without subscribers until `live` fits. After a refusal it is charged as before. */
  #charge(live: LiveQuery, owner: string): QuorliteError | null {
    const bytes = live.versions.bytes + 2 * live.key.length;
    const before = this.#claims.get(live);
    const held = before?.of(this.#memory) ?? 0;
    before?.force(this.#memory, 0);
    before?.force(this.#count, 0);
    const payer = { owner, database: live.query.database ?? MAIN_ID };
    const check = () => this.#memory.refusal(payer, bytes) ?? this.#count.refusal(payer, 1);
    this.#unparkFor(payer, bytes);
    let refusal = check();
    for (const [other, claim] of this.#claims) {
      if (refusal === null) break;
      if (other === live || other.isFollowed || !wouldHelp(refusal, payer, claim.owner)) continue;
      this.drop(other);
      refusal = check();
    }
    const claim = refusal === null ? new Claim(payer) : before;
    claim?.force(this.#memory, refusal === null ? bytes : held);
    claim?.force(this.#count, 1);
    if (claim) this.#claims.set(live, claim);
    // Its pages are charged to the previous token.
    if (claim?.owner !== before?.owner) live.parking.unpark();
    this.#deps.gate.live.bytes = this.#memory.used;
    return refusal;
  }

  /** Unparks queries until a result of `bytes` fits, so that parking never causes a refusal. */
  #unparkFor(payer: Payer, bytes: number): void {
    let refusal = this.#memory.refusal(payer, bytes);
    for (const [{ parking }, { owner }] of this.#claims) {
      if (refusal === null) return;
      if (!parking.isParked || !wouldHelp(refusal, payer, owner)) continue;
      parking.unpark();
      refusal = this.#memory.refusal(payer, bytes);
    }
  }

  #sweepLater(): void {
    this.#sweeper = this.platform.timers.after(IDLE_MS, () => {
      this.#sweepLater();
      for (const live of this.#queries.values()) {
        if (!live.isFollowed && !live.wasAsked) this.drop(live);
        // The token that pays may have left.
        else this.#chargeSubscriber(live);
        live.wasAsked = false;
      }
    });
  }
}

/** Whether freeing what `owner` holds can lift the refusal of `payer`. */
function wouldHelp(refusal: QuorliteError, payer: Payer, owner: string): boolean {
  return refusal.code === 'OVERLOADED' || owner === payer.owner;
}
