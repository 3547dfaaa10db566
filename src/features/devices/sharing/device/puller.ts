/**
 * The loop that keeps a shared device up to date. Each round stages responses until they add up to the user's rows at one
 * log index, and then commits them. The loop is a generator, so that it runs without promises.
 */
import { randomFraction } from '../../../../client/remote/runtime.ts';
import type { Platform } from '../../../../platform/contract.ts';
import { type Sliced, TimeSlicer } from '../../../../state-machine/time-slicing.ts';
import { asQuorliteError, QuorliteError } from '../../../../util/error.ts';
import { type BackoffRange, backoff } from '../../../../util/retry.ts';
import type { LogIndex } from '../../../../wire/entry.ts';
import type { Work } from '../node/snapshot.ts';
import {
  type Comparison,
  NO_CURSOR,
  type PullRequest,
  type PullResponse,
  type PullSummary,
  type SectionChoice,
} from '../wire/pull.ts';
import { PullExchange } from '../wire/pull-exchange.ts';
import { tablesHashOf } from '../wire/pull-hashes.ts';
import { deviceDigests } from './digests.ts';
import type { SyncLink } from './link.ts';
import type { LocalRows } from './local-rows.ts';

const RETRY_MS = [100, 10_000] as const;
/** Each of these attempts downloads all rows. */
const REBUILD_MS = [1_000, 600_000] as const;
/** A member that lacks an acknowledged write is asked again. The attempts are limited, because the log may have lost it. */
const LAG = { ms: [10, 2_000], attempts: 10 } as const;
/** A write usually ends the waiting pull by itself, which saves a request and a connection. */
const GRACE_MS = 50;
const COMPARE_MS = 24 * 3_600_000;

export interface PullerOptions {
  readonly link: SyncLink;
  readonly listedBytes?: number | undefined;
  readonly rows: LocalRows;
  readonly platform: Platform;
  /** The epochs whose progress the replica must have. */
  epochs(): readonly string[];
  /** The staged state is complete. */
  commit(summary: PullSummary): void;
  /** `error` has changed, or data has arrived. */
  changed(): void;
  /** A slice of local work has brought the round closer to its end. */
  worked(): void;
  failed(error: Error): void;
}

export class Puller {
  /** Whether a round has succeeded, and the cluster has been reachable since. */
  isOnline = false;
  error: QuorliteError | null = null;
  /** The bytes that the current round has received. */
  roundBytes = 0;
  readonly #options: PullerOptions;
  readonly #slicer: TimeSlicer;
  /** The request or pause that the loop is suspended in. */
  #suspended: { readonly kind: 'waiting' | 'request' | 'pause'; end(): void } | null = null;
  /** When the next pull was found to be urgent; null if it may wait. */
  #dueAt: number | null = 0;
  #wanted = { index: 0, attempts: 0 };
  #failedRounds = 0;
  #list: SectionChoice | undefined;
  #hasCommitted = false;
  #isStopped = false;

  constructor(options: PullerOptions) {
    const { timers } = options.platform;
    this.#options = options;
    this.#slicer = new TimeSlicer({ now: () => this.#now, soon: (run) => timers.soon(run) });
  }

  get #now(): number {
    return this.#options.platform.clock.monotonicMs();
  }

  get #wallMs(): number {
    return this.#options.platform.clock.wallMs();
  }

  get #isComparisonDue(): boolean {
    const { comparedAt } = this.#options.rows.committed;
    return this.isOnline && Math.abs(this.#wallMs - comparedAt) >= COMPARE_MS;
  }

  start(): void {
    this.#slicer.run(this.#loop(), (error) => this.#options.failed(asQuorliteError(error)));
  }

  *#loop(): Sliced<void> {
    const { rows, commit } = this.#options;
    for (;;) {
      const summary = yield* this.#roundOrRebuild();
      this.isOnline = true;
      this.error = null;
      this.roundBytes = 0;
      this.#hasCommitted = true;
      commit(summary);
      const wanted = this.#wanted;
      if (rows.committed.index >= wanted.index || ++wanted.attempts > LAG.attempts) continue;
      yield* this.#pause(LAG.ms, wanted.attempts);
      this.#dueAt ??= this.#now;
    }
  }

  /** A response that cannot be applied shows that the rows differ from the cursor, so all of them are loaded again. */
  *#roundOrRebuild(): Sliced<PullSummary> {
    for (this.#failedRounds = 0; ; yield* this.#pause(REBUILD_MS, ++this.#failedRounds)) {
      try {
        return yield* this.#round();
      } catch (cause) {
        const message = `this device could not store its rows, and will load them again: ${(cause as Error).message}`;
        this.#options.rows.abort();
        this.roundBytes = 0;
        this.#report(new QuorliteError('STORAGE_FAILED', message, { cause }));
      }
    }
  }

  *#round(): Sliced<PullSummary> {
    const { rows, epochs } = this.#options;
    let isRebuild = this.#failedRounds > 0;
    let compare: Comparison | undefined;
    if (this.#isComparisonDue) {
      compare = {};
      rows.staged = { ...rows.staged, comparedAt: this.#wallMs, comparisonFailed: false };
    }
    for (let isFirst = true; ; isFirst = false) {
      const digests = compare ? yield* this.#work(deviceDigests(rows.compared, compare)) : [];
      const asked = new Set(epochs());
      const { schema } = rows.staged;
      const waits = isFirst && !compare && this.isOnline && this.#dueAt === null;
      this.#dueAt = null;
      const response = yield* this.#exchange({
        cursor: isRebuild ? NO_CURSOR : rows.staged,
        epochs: [...asked].map((epoch) => ({
          epoch,
          sequence: isRebuild ? 0 : rows.lastOf(epoch),
        })),
        digests,
        waits,
        tablesHash: schema ? tablesHashOf(schema) : '',
        list: this.#list,
      });
      if (response === null) continue;
      isRebuild = false;
      this.#list = response.list;
      // A second request gets all digests, so that further resets cannot prolong the round.
      compare = response.compare && (compare ? {} : response.compare);
      if (compare) continue;
      yield* this.#work(rows.stage(response, this.#wallMs));
      const { runs: _, ...summary } = response;
      // The rows may contain a write of an epoch that began meanwhile. Without its number, the overlay would repeat it.
      const lacksEpoch = epochs().some((epoch) => !asked.has(epoch));
      if (!summary.hasMore && !lacksEpoch) return summary;
    }
  }

  /** Work that repeats a failed round is no progress, or a call could wait for ever. */
  *#work<T>(work: Work<T>): Sliced<T> {
    for (const slices = this.#slicer.steps(work); ; yield) {
      const slice = slices.next();
      if (this.error === null) this.#options.worked();
      if (slice.done) return slice.value;
    }
  }

  /** Retries until the response is complete. Returns null if a waiting pull fails or is interrupted. */
  *#exchange(request: PullRequest): Sliced<PullResponse | null> {
    const exchange = new PullExchange(request, this.#options.listedBytes);
    let { waits } = request;
    for (let failures = 0; ;) {
      try {
        const part = yield* this.#send(exchange.next(), waits);
        if (part === null) return null;
        const response = exchange.receive(part);
        waits = false;
        failures = 0;
        this.roundBytes += part.length;
        if (this.#failedRounds === 0) this.error = null;
        // Uploads need not wait for the rest of a long download.
        if (response === null && this.error === null) this.isOnline = this.#hasCommitted;
        this.#options.changed();
        if (response !== null) return response;
      } catch (thrown) {
        const error = asQuorliteError(thrown);
        // A waiting pull also fails when its token expires or its member stops. The next one shows whether that matters.
        if (!waits) this.#report(error);
        yield* this.#pause(RETRY_MS, ++failures);
        if (waits) return null;
      }
    }
  }

  *#send(request: Uint8Array, waits: boolean): Sliced<Uint8Array | null> {
    const result = yield* this.#suspend<Uint8Array | QuorliteError>(
      waits ? 'waiting' : 'request',
      (done) => this.#options.link.pull(request, waits, (error, part) => done(error ?? part)),
    );
    if (result instanceof Error) throw result;
    return result;
  }

  *#pause(range: BackoffRange, failures: number): Sliced<void> {
    const { timers, entropy } = this.#options.platform;
    yield* this.#suspend('pause', (done) => {
      const timer = timers.after(backoff(range, failures, randomFraction(entropy)), () =>
        done(null),
      );
      return () => timers.cancel(timer);
    });
  }

  /** `start` returns a cancel function. The result is null if the wait was ended. */
  *#suspend<T>(
    kind: 'waiting' | 'request' | 'pause',
    start: (done: (value: T | null) => void) => () => void,
  ): Sliced<T | null> {
    const result = yield* this.#slicer.until<T | null>((done) => {
      if (this.#isStopped) return;
      const cancel = start(done);
      this.#suspended = {
        kind,
        end() {
          cancel();
          done(null);
        },
      };
    });
    this.#suspended = null;
    return result;
  }

  #report(error: QuorliteError): void {
    this.isOnline = false;
    this.error = error;
    this.#options.changed();
  }

  /**
   * Pulls soon, because the progress of uploads wakes no waiting pull. `index` is that of an acknowledged write, or null
   * after a failure.
   */
  refresh(index: LogIndex | null): void {
    if (index !== null && index <= this.#options.rows.committed.index) return;
    if (index !== null) this.#wanted = { index, attempts: 0 };
    this.#dueAt ??= this.#now;
  }

  tick(): void {
    const { rttMs = 0, receivedBytes = 0 } = this.#options.link.status ?? {};
    const isLate = this.#dueAt !== null && this.#now - this.#dueAt >= GRACE_MS + rttMs;
    const isIdle = this.#suspended?.kind === 'waiting' && receivedBytes === 0;
    if (isIdle && (isLate || this.#isComparisonDue)) this.#suspended!.end();
  }

  /** Ends the backoff, or a waiting pull that may be on a dead connection. */
  wake(): void {
    if (this.#suspended?.kind !== 'request') this.#suspended?.end();
  }

  stop(): void {
    this.#isStopped = true;
    this.isOnline = false;
    this.#slicer.stop();
    this.#suspended?.end();
    this.#suspended = null;
  }
}
