/**
 * When a read may run: at once, after a round to a majority, or when enough is applied here (`linearizable`, `session`,
 * `stale`, `maxLagMs`). All linearizable reads that wait at the same moment share one quorum round (rules L1 to L4,
 * L7).
 */
import type { Raft, ReadGrant } from '../../raft/contract.ts';
import type { ReadRequest } from '../../state-machine/contract.ts';
import { refuseHalfPairs, SQL_TEXT } from '../../wire/bytes.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { asQuorliteError, QuorliteError } from '../../wire/error.ts';
import { toSqlParams } from '../../wire/value.ts';
import type {
  Callback,
  FreshRequest,
  QueryRequest,
  QueryResult,
  QueryStream,
} from '../contract.ts';
import { overloaded } from '../overloaded.ts';
import { FirstLooks } from './first-looks.ts';
import { LongReads } from './long-reads.ts';
import type { DueRead } from './overflow.ts';
import type { ReadPlaces } from './read-places.ts';
import { ReadStreams } from './read-streams.ts';
import { Turns } from './read-turns.ts';
import type { LongReadsHost, ReadsHost } from './reads-host.ts';
import type { ThreadPool } from './thread-pool.ts';

/** Longest single engine call while it runs inline, as a part of the election timeout. */
const INLINE_PART = 4;

interface Waiting {
  readonly deadline: number;
  /** The read must not be older than this, whatever its level. */
  readonly minIndex: LogIndex;
  /** Nor further behind the leader than this. */
  readonly maxLagMs: number;
  /** Called when the gate opens at `index`, or with the error that closed it. Null once called. */
  pass: ((error: QuorliteError | null) => void) | null;
  /** Takes it out of those who wait for an index; null while it is not there. */
  withdraw: (() => void) | null;
}

function nothing(): void {}

/** The deadline of a read has passed. */
export function lateRead(leaderKnown: boolean): QuorliteError {
  return leaderKnown
    ? new QuorliteError('TIMEOUT', 'the read timed out')
    : new QuorliteError('NO_QUORUM', 'no leader is known: a majority of nodes is not reachable');
}

/** All reads of a node that are not answered yet. */
export class ReadGate {
  readonly #host: ReadsHost;
  /** Waiting for the next quorum round. */
  #gathering: Waiting[] = [];
  readonly #rounds = new Map<number, Waiting[]>();
  /** Everything behind a gate, for deadlines. */
  readonly #waiting = new Set<Waiting>();
  #nextRound = 1;
  #closed: QuorliteError | null = null;
  readonly #looks: FirstLooks;
  readonly #long: LongReads;
  readonly streams: ReadStreams;
  /** What live queries count. */
  readonly live = { queries: 0, bytes: 0, runs: 0 };

  constructor(host: ReadsHost) {
    this.#host = host;
    const stepMs = host.electionMs / INLINE_PART;
    const sliceMs = (): number => Math.min(host.limits.readSliceMs, stepMs);
    const long: LongReadsHost = {
      ...host,
      turns: new Turns({ ...host, sliceMs }),
      sliceMs,
      stepMs,
      lagNow: () => this.lagNow(),
      readOf: (request) => this.#request(request, host.limits.readDeadlineMs),
    };
    this.#looks = new FirstLooks(host);
    this.streams = new ReadStreams(long);
    this.#long = new LongReads(long, this.streams);
  }

  get host(): ReadsHost {
    return this.#host;
  }

  /** Places of reads that take longer than a slice. */
  get places(): ReadPlaces {
    return this.#long.places;
  }

  /** Threads that they run in, where there are any. */
  get threads(): ThreadPool | undefined {
    return this.#host.threads;
  }

  get pending(): number {
    return this.#waiting.size + this.#looks.waiting;
  }

  /** Runs a read to its end. Returns how to give up: before the gate, or between two slices. */
  query(request: QueryRequest, done: Callback<QueryResult>): () => void {
    let stop = nothing;
    const leave = this.whenFresh(request, (error) => {
      if (error) done(error, null);
      else stop = this.#run(request, done);
    });
    return () => {
      leave();
      stop();
    };
  }

  /** Opens a stream. */
  stream(request: QueryRequest, done: Callback<QueryStream>): () => void {
    return this.whenFresh(request, (error) => {
      if (error) done(error, null);
      else this.#open(request, done);
    });
  }

  /**
   * Calls `pass` when what is applied here is as fresh as was asked for, at once where it is, or with the error that closed the gate:
   * for any read. Returns how to give up.
   */
  whenFresh(request: FreshRequest, pass: (error: QuorliteError | null) => void): () => void {
    const { consistency } = request;
    const first = this.#firstIndex();
    const minIndex = Math.max(request.minIndex ?? 0, first);
    const problem =
      this.#closed ?? this.#refuseEmpty(request, minIndex) ?? this.#checkHistory(request);
    if (problem) {
      pass(problem);
      return () => {};
    }
    if (consistency === 'stale' && first === 0) {
      pass(null);
      return () => {};
    }
    if (this.#waiting.size >= this.#host.limits.maxPendingReads) {
      pass(overloaded('too many reads are waiting on this node', 'maxPendingReads'));
      return () => {};
    }
    const maxLagMs = typeof consistency === 'object' ? consistency.maxLagMs : Infinity;
    const isFresh = this.#refuseLag(maxLagMs) === null;
    // A quorum round tells how fresh this node is, if it takes less than the bound.
    const patience = isFresh ? Infinity : Math.min(maxLagMs, this.#host.electionMs);
    const deadline = this.#host.now() + Math.min(request.timeoutMs, patience);
    const waiting: Waiting = { deadline, minIndex, maxLagMs, pass, withdraw: null };
    this.#waiting.add(waiting);
    if (consistency === 'linearizable' || !isFresh) this.#gather(waiting);
    else this.#whenApplied(waiting, minIndex);
    return () => this.#settle(waiting, null, true);
  }

  /** A database on its own that was just started writes its first entry now: reads wait for that. */
  #firstIndex(): LogIndex {
    return this.#host.applyWaiters.applied === 0 && this.#host.isAlone?.() ? 1 : 0;
  }

  /** A node that has nothing yet has no old state to show either: another one may answer. */
  #refuseEmpty({ consistency, history }: FreshRequest, minIndex: LogIndex): QuorliteError | null {
    const mayWait = consistency === 'linearizable' || minIndex > 0;
    const isStranger = history !== undefined && this.#host.history() === '';
    if (!isStranger && (mayWait || this.#host.applyWaiters.applied > 0)) return null;
    return new QuorliteError(
      'NOT_READY',
      'this node has not received any data from its cluster yet',
    );
  }

  #checkHistory({ history }: FreshRequest): QuorliteError | null {
    if (history === undefined || history === this.#host.history()) return null;
    return new QuorliteError(
      'CLUSTER_MISMATCH',
      `minIndex belongs to cluster ${history}, but this is cluster ${this.#host.history()}`,
    );
  }

  #gather(waiting: Waiting): void {
    this.#gathering.push(waiting);
    this.#host.wake();
  }

  #whenApplied(waiting: Waiting, index: LogIndex): void {
    if (!waiting.pass) return;
    const least = Math.max(index, waiting.minIndex);
    waiting.withdraw = this.#host.applyWaiters.wait(least, () => {
      if (this.#refuseLag(waiting.maxLagMs) === null) this.#settle(waiting, null);
      else this.#gather(waiting);
    });
  }

  /** Null when what is here is at most so far behind the leader. */
  #refuseLag(maxLagMs: number): QuorliteError | null {
    if (maxLagMs === Infinity) return null;
    const lag = this.#host.lagMs();
    if (lag !== null && lag <= maxLagMs) return null;
    const behind = lag === null ? 'unknown' : `up to ${Math.ceil(lag)} ms`;
    const what = `this node's lag is ${behind}, more than maxLagMs ${maxLagMs}`;
    return new QuorliteError('NOT_READY', what);
  }

  #settle(waiting: Waiting, error: QuorliteError | null, silently = false): void {
    const { pass } = waiting;
    if (!pass) return;
    waiting.pass = null;
    waiting.withdraw?.();
    this.#waiting.delete(waiting);
    if (!silently) pass(error);
  }

  /** Asks for one round for all that gathered. Called once per turn of the loop. */
  flush(raft: Raft): void {
    if (this.#gathering.length === 0 || (raft.leader === 0 && raft.role !== 'leader')) return;
    const round = this.#nextRound++;
    this.#rounds.set(round, this.#gathering);
    this.#gathering = [];
    raft.readIndex(round);
  }

  granted({ context, index }: ReadGrant): void {
    const round = this.#rounds.get(context);
    this.#rounds.delete(context);
    if (!round) return;
    for (const waiting of round) this.#whenApplied(waiting, index);
  }

  /** The round will never be granted: gather again for the next leader. */
  dropped(context: number): void {
    const round = this.#rounds.get(context);
    this.#rounds.delete(context);
    for (const waiting of round ?? []) if (waiting.pass) this.#gathering.push(waiting);
  }

  /** All rounds in flight go to the next leader. */
  leaderChanged(): void {
    for (const context of [...this.#rounds.keys()]) this.dropped(context);
  }

  expire(leaderKnown: boolean): void {
    this.streams.expire();
    this.#long.expire();
    const now = this.#host.now();
    for (const waiting of this.#waiting) {
      if (waiting.deadline > now) continue;
      this.#settle(waiting, this.#refuseLag(waiting.maxLagMs) ?? lateRead(leaderKnown));
    }
    this.#gathering = this.#gathering.filter((waiting) => waiting.pass !== null);
  }

  close(error: QuorliteError): void {
    this.#closed = error;
    this.answerAll(error);
    this.#looks.refuseAll(error);
    this.#long.close(error);
    this.streams.endAll(error);
    this.#host.threads?.close();
  }

  /** Answers everything that waits behind a gate with `error`. */
  answerAll(error: QuorliteError): void {
    for (const waiting of [...this.#waiting]) this.#settle(waiting, error);
    this.#gathering = [];
    this.#rounds.clear();
  }

  /** Another state takes the place of the one that open readers see: they end before it is closed. */
  stateReplaced(): void {
    const error = new QuorliteError(
      'SNAPSHOT_TOO_OLD',
      'this node installed a snapshot during the read: retry the read',
    );
    this.#long.endRunning(error);
    this.streams.endAll(error);
  }

  /** Lag that a result of now carries: a bound, so whole milliseconds, rounded up. */
  lagNow(): number | null {
    const lag = this.#host.lagMs();
    return lag === null ? null : Math.ceil(lag);
  }

  #request(request: QueryRequest, deadlineMs: number): ReadRequest {
    const { limits } = this.#host;
    refuseHalfPairs(request.sql, SQL_TEXT);
    return {
      sql: request.sql,
      params: toSqlParams(request.params),
      scope: request.scope,
      deadlineMs: Math.min(deadlineMs, request.deadlineMs ?? Infinity),
      maxRows: request.maxRows ?? limits.maxReadRows,
      maxBytes: request.maxBytes ?? limits.maxReadBytes,
      maxStepMs: this.#host.electionMs / INLINE_PART,
    };
  }

  #run(request: QueryRequest, done: Callback<QueryResult>): () => void {
    const { client } = request;
    if (this.#looks.isFree(client)) {
      if (this.#isAnswered(request, done)) return nothing;
      this.#looks.spent();
      return this.#long.run(request, done);
    }
    return this.#runInTurn(request, done);
  }

  #runInTurn(request: QueryRequest, done: Callback<QueryResult>): () => void {
    const { threads } = this.#host;
    const deadline = this.#host.now() + request.timeoutMs;
    const read: DueRead = {
      request,
      done,
      here: (answer) => {
        if (this.#isAnswered(request, answer)) return true;
        read.stop = this.#long.run(request, answer);
        return false;
      },
      inThread: (...then) => this.#long.inThread(threads!, request, deadline, ...then),
      stop: this.#looks.wait({
        client: request.client,
        deadline,
        look: () => {
          if (!threads?.isUsable || this.#looks.waiting === 0) return read.here(done);
          if (threads.overflow.run(read, threads)) return true;
          // Those that come meanwhile stand in line, too.
          this.#looks.spent();
          return false;
        },
        refuse: (error) => done(error, null),
      }),
    };
    return () => read.stop();
  }

  /** Answers a read that fits into a slice, or cannot be. */
  #isAnswered(request: QueryRequest, done: Callback<QueryResult>): boolean {
    try {
      const read = this.#request(request, this.#host.limits.readDeadlineMs);
      const fast = this.#host.stateMachine().readNow(read);
      if (!fast) return false;
      const { columns, rows, index } = fast;
      done(null, { columns, rows, index, lagMs: this.lagNow() });
    } catch (error) {
      done(asQuorliteError(error, 'not-applied'), null);
    }
    return true;
  }

  #open(request: QueryRequest, done: Callback<QueryStream>): void {
    const { maxRows = Number.POSITIVE_INFINITY, maxBytes = Number.POSITIVE_INFINITY } = request;
    try {
      this.streams.admit();
      const read = this.#request({ ...request, maxRows, maxBytes }, Number.POSITIVE_INFINITY);
      const machine = this.#host.stateMachine();
      // Both of the same moment: nothing is applied in between.
      const detached = this.threads?.isUsable ? machine.detachRead!(read) : null;
      try {
        done(null, this.streams.open(machine.openRead(read), read, detached));
      } catch (error) {
        detached?.release();
        throw error;
      }
    } catch (error) {
      done(asQuorliteError(error, 'not-applied'), null);
    }
  }
}
