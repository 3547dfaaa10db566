/** Serves queries, streams and live queries from the overlay, with the read path of any node. */
import type { NodeLimits } from '../../../config/limits.ts';
import type {
  Callback,
  NodeService,
  QueryRequest,
  QueryResult,
  QueryStream,
} from '../../../node/contract.ts';
import { TrackedReads } from '../../../node/live/tracked-reads.ts';
import { AppliedListeners } from '../../../node/observers/applied-listeners.ts';
import { ReadGate } from '../../../node/reads/read-gate.ts';
import type { ThreadPool } from '../../../node/reads/thread-pool.ts';
import { ApplyWaiters } from '../../../node/replica/apply-waiters.ts';
import { explain } from '../../../node/reports/explain.ts';
import { Watchers } from '../../../node/watchers.ts';
import { readWithNewestSchema, type SchemaCheck } from '../../../observer/schema-check.ts';
import type { Platform } from '../../../platform/contract.ts';
import type { Logger } from '../../../platform/logger.ts';
import type { QuorliteError } from '../../../util/error.ts';
import type { Overlay } from './overlay.ts';
import { CHECK_SCHEMA } from './protocol.ts';

/** The read gate derives the longest engine call on the event loop from this. */
const ELECTION_MS = 1_000;
const PROBLEM = [{ name: 'problem', decltype: 'TEXT' }] as const;

export interface LocalReadsOptions {
  readonly platform: Platform;
  readonly limits: NodeLimits;
  readonly logger: Logger;
}

/** Results carry the replica's log index, never the overlay's version. */
export class LocalReads {
  readonly #overlay: Overlay;
  readonly #watchers = new Watchers();
  readonly #checkSchema: SchemaCheck;
  readonly #gate: ReadGate;
  readonly #tracked: TrackedReads;
  readonly #listeners: AppliedListeners;

  constructor(
    overlay: Overlay,
    options: LocalReadsOptions,
    threads: ThreadPool | undefined,
    checkSchema: SchemaCheck,
  ) {
    const { platform, limits } = options;
    const stateMachine = (): Overlay => overlay;
    this.#overlay = overlay;
    this.#checkSchema = checkSchema;
    this.#gate = new ReadGate({
      limits,
      electionMs: ELECTION_MS,
      // No read waits here: the caller has waited for the replica's data.
      applyWaiters: new ApplyWaiters(1),
      threads,
      stateMachine,
      now: () => platform.clock.monotonicMs(),
      wake: () => {},
      soon: (run) => platform.timers.soon(run),
      lagMs: () => null,
      history: () => '',
    });
    this.#tracked = new TrackedReads({
      gate: this.#gate,
      watchers: this.#watchers,
      platform,
      stateMachine,
    });
    this.#listeners = new AppliedListeners(options, this.#watchers, stateMachine);
  }

  query(request: QueryRequest, done: Callback<QueryResult>): () => void {
    if (request.call && request.sql === CHECK_SCHEMA) {
      return this.#checkSchema(request, (problem) =>
        done(null, { columns: PROBLEM, rows: [[problem]], index: 0, lagMs: null }),
      );
    }
    return readWithNewestSchema(this.#checkSchema, request, done, (finish) =>
      this.#query(request, finish),
    );
  }

  stream(request: QueryRequest, done: Callback<QueryStream>): () => void {
    return readWithNewestSchema(this.#checkSchema, request, done, (finish) =>
      this.#stream(request, finish),
    );
  }

  #query(request: QueryRequest, done: Callback<QueryResult>): () => void {
    const finish: Callback<QueryResult> = (error, result) =>
      done(
        error && explain(undefined, error),
        result && { ...result, index: this.#overlay.baseIndex },
      );
    return request.call ? this.#tracked.run(request, finish) : this.#gate.query(request, finish);
  }

  #stream(request: QueryRequest, done: Callback<QueryStream>): () => void {
    return this.#gate.stream(request, (error, stream) =>
      done(
        error && explain(undefined, error),
        stream && {
          columns: stream.columns,
          index: this.#overlay.baseIndex,
          next: (maxRows, callback) => stream.next(maxRows, callback),
          close: () => stream.close(),
        },
      ),
    );
  }

  readonly onApplied: NodeService['onApplied'] = (listener, tables) =>
    this.#listeners.add(
      (change) => listener({ ...change, index: this.#overlay.baseIndex }),
      tables,
    );

  /** The overlay has a new version. */
  changed(): void {
    this.#watchers.changed();
  }

  /** Enforces the deadlines of long reads and streams. */
  expire(): void {
    this.#gate.expire(true);
  }

  /** Ends the open reads, before the replica's state machine is replaced. */
  endReads(): void {
    this.#gate.stateReplaced();
  }

  close(error: QuorliteError): void {
    this.#listeners.close();
    this.#tracked.close(error);
    this.#gate.close(error);
  }
}
