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
import { foldCase } from '../../../sql/names.ts';
import { asQuorliteError, QuorliteError } from '../../../util/error.ts';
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

export interface LocalRead extends QueryRequest {
  /** Whether it may read `LocalReads.incomplete` tables. */
  readonly acceptsPartial?: boolean;
}

/** Results carry the replica's log index, never the overlay's version. */
export class LocalReads {
  /** The case-folded tables in which the overlay may lack rows of its user. Call `changed` after you set it. */
  incomplete: readonly string[] = [];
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

  query(request: LocalRead, done: Callback<QueryResult>): () => void {
    if (request.call && request.sql === CHECK_SCHEMA) {
      return this.#checkSchema(request, (problem) =>
        done(null, { columns: PROBLEM, rows: [[problem]], index: 0, lagMs: null }),
      );
    }
    return readWithNewestSchema(this.#checkSchema, request, done, (finish) =>
      this.#whileComplete(request, finish, (end) => this.#query(request, end)),
    );
  }

  stream(request: LocalRead, done: Callback<QueryStream>): () => void {
    return readWithNewestSchema(this.#checkSchema, request, done, (finish) =>
      this.#whileComplete(request, finish, (end) => this.#stream(request, end)),
    );
  }

  /** Fails a read as soon as one of its tables is incomplete. A live query may be waiting for a result that does not change. */
  #whileComplete<T>(
    request: LocalRead,
    done: Callback<T>,
    run: (done: Callback<T>) => () => void,
  ): () => void {
    if (request.acceptsPartial) return run(done);
    let cancel: (() => void) | undefined;
    let isRefused = false;
    const leave = this.#watchers.until(
      () => this.#refusal(request),
      (error) => {
        isRefused = true;
        cancel?.();
        done(error, null);
      },
    );
    if (isRefused) return leave;
    cancel = run((error, value) => {
      leave();
      if (!isRefused) done(error, value);
    });
    return () => {
      leave();
      cancel();
    };
  }

  #refusal({ call, sql, params }: QueryRequest): QuorliteError | undefined {
    if (this.incomplete.length === 0) return undefined;
    // The first argument of a live query is its SQL.
    const query = call && Array.isArray(params) ? String(params[0]) : sql;
    try {
      const read = this.#overlay.tablesRead(query);
      const table = read.find((name) => this.incomplete.includes(foldCase(name)));
      return table === undefined ? undefined : incompleteTable(table);
    } catch (error) {
      return explain(undefined, asQuorliteError(error));
    }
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

function incompleteTable(table: string): QuorliteError {
  return new QuorliteError(
    'RESULT_TOO_LARGE',
    `the query could lack rows of ${table}: this user has more shared data than a device may hold, so the largest groups are omitted`,
    {
      hint: "raise limits.maxDeviceRows and limits.maxDeviceBytes on the servers, or delete rows or memberships; to read the other groups, start the device with shared: 'partial', and show sync.status().shared.omitted to the user",
    },
  );
}
