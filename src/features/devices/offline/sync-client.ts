/**
 * The client's side of `protocol.ts`: hands writes to the node, and long-polls it for their outcomes and the status. It
 * survives a restart of the node, as when another tab takes it over.
 */
import { aborted, clientClosed } from '../../../client/abort.ts';
import { CALL_OPTIONS, checkOptions, type FillLimits } from '../../../client/call-options.ts';
import type { CallLimits, Driver, WriteOutcome } from '../../../client/driver.ts';
import type { CallOptions } from '../../../client/statements.ts';
import { isUnknownName, unconfirmed } from '../../../observer/unknown-names.ts';
import {
  amendError,
  asQuorliteError,
  badRequest,
  QuorliteError,
  withParsedDetails,
} from '../../../util/error.ts';
import { Fifo } from '../../../util/fifo.ts';
import { parseSqliteError } from '../../../util/sqlite-error-details.ts';
import { decodeAction } from '../../../wire/action.ts';
import { ByteWriter } from '../../../wire/bytes.ts';
import { encode, type Layout } from '../../../wire/layout.ts';
import { Op, type Statement } from '../../../wire/operation.ts';
import { decodeOperation, statementsIn } from '../../../wire/operation-reader.ts';
import { type CommandOutcome, decodeOutcome } from '../../../wire/result.ts';
import { MAX_UPLOAD_WRITES } from '../../../wire/upload.ts';
import type { ActionArgs } from '../sharing/wire/definition-calls.ts';
import type { QueuedWrite, RejectedWrite, Sync, SyncStatus } from './contract.ts';
import {
  CALL_PREFIX,
  CALLS,
  type Calls,
  CHECK_SCHEMA,
  decode,
  isSameStatus,
  type ListedWrite,
  NO_TRANSFER,
  type NodeStatus,
  READ_PREFIX,
  type Reply,
  STOP_AT_UNKNOWN_NAME,
  WATCH_MS,
} from './protocol.ts';

/** The size of one request, and of the writes that may wait for it. */
const REQUEST_BYTES = 1024 * 1024;
const MAX_WAITING = { writes: 100_000, bytes: 128 * 1024 * 1024 } as const;
const RETRY_MS = 250;
/** How often the writes that wait for the first sync or a schema are checked for timeouts and aborts. */
const SWEEP_MS = 50;
/** Succeeds once the device has data. */
const PROBE = {
  sql: `${READ_PREFIX}SELECT 1`,
  params: undefined,
  consistency: 'stale',
  minIndex: undefined,
} as const;

export interface SyncClientOptions {
  /** The node's wall clock. */
  wallMs(): number;
  /** Receives what a listener throws. */
  listenerFailed(error: unknown): void;
  /** The initial value of `SyncStatus.persistent`. */
  readonly persistent: boolean;
  /** Requests persistent storage, and resolves with whether it is granted. Called while writes are pending without it. */
  persist?(): Promise<boolean>;
}

interface Waiting {
  readonly operation: Uint8Array;
  readonly limits: CallLimits;
  readonly startedAt: number;
  readonly done: (outcome: WriteOutcome) => void;
  /** Set when it has waited for the schema: to the problem of that check, or to null. */
  schemaProblem?: string | null;
}

/** A listener for rejected writes. */
interface Subscription {
  readonly deliver: (write: RejectedWrite) => unknown;
  /** All writes up to this id have been delivered. */
  after: number;
  isFetching: boolean;
}

export class SyncClient {
  readonly sync: Sync;
  readonly started: Promise<void>;
  readonly #driver: Driver;
  readonly #callLimits: FillLimits;
  readonly #options: SyncClientOptions;
  readonly #id: string;
  readonly #stop = new AbortController();
  readonly #waiting = new Fifo<Waiting>();
  #waitingBytes = 0;
  #sending: Promise<void> | null = null;
  /** The number of the next write that is sent, and of the last one that the node has queued. */
  #nextNumber = 1;
  #lastQueued = 0;
  /** The callbacks of `confirmed`, by ascending number. */
  readonly #unconfirmed = new Map<number, (outcome: CommandOutcome) => void>();
  #node: NodeStatus | null = null;
  #status: SyncStatus;
  #isPersisting = false;
  #hasData = false;
  readonly #statusListeners = new Set<(status: SyncStatus) => unknown>();
  readonly #subscriptions = new Set<Subscription>();

  constructor(driver: Driver, callLimits: FillLimits, options: SyncClientOptions) {
    this.#driver = driver;
    this.#callLimits = callLimits;
    this.#options = options;
    this.#status = Object.freeze({
      online: false,
      pending: 0,
      rejected: 0,
      held: null,
      persistent: options.persistent,
      ...NO_TRANSFER,
      lastError: null,
    });
    this.#id = [0, 1, 2].map(() => Math.floor(driver.random() * 2 ** 32).toString(36)).join('.');
    this.sync = this.#createSync();
    this.started = new Promise((resolve) => void this.#watch(resolve));
  }

  #createSync(): Sync {
    const change = async <K extends keyof Calls>(
      name: K,
      argument: Calls[K][0],
      options?: CallOptions,
    ) => {
      checkOptions(name, options, CALL_OPTIONS);
      await this.#call(name, argument, this.#callLimits(options));
    };
    return {
      status: () => this.#status,
      onStatus: (listener) => {
        const own = (status: SyncStatus): unknown => listener(status);
        this.#statusListeners.add(own);
        return () => void this.#statusListeners.delete(own);
      },
      onRejected: (listener) => this.#subscribe(listener),
      pending: async (options) => (await this.#list('pending', 0, options)).map(asQueued),
      rejected: async (options) => (await this.#list('rejected', 0, options)).map(asRejected),
      dismiss: async (id, options) => {
        if (!Number.isSafeInteger(id) || id < 0)
          throw badRequest('dismiss expects the id of a rejected write');
        await change('dismiss', { id }, options);
      },
      resume: (options) => change('resume', {}, options),
      discard: async (options) => {
        await this.#sending;
        await change('discard', { through: this.#node?.lastId ?? 0 }, options);
      },
    };
  }

  get #wallMs(): number {
    return Math.max(0, Math.floor(this.#options.wallMs()));
  }

  #call<K extends keyof Calls>(
    name: K,
    argument: Calls[K][0],
    limits: CallLimits,
  ): Promise<Calls[K][1]> {
    const [request, response] = CALLS[name] as readonly [
      Layout<Calls[K][0]>,
      Layout<Reply<Calls[K][1]>>,
    ];
    const query = {
      sql: CALL_PREFIX + name,
      call: true,
      params: [encode(request, argument)],
      consistency: 'stale',
      minIndex: undefined,
      listens: name === 'watch' || undefined,
    } as const;
    return new Promise((resolve, reject) => {
      this.#driver.query(query, limits, (error, result) => {
        if (result === null) return reject(error);
        const { status, value } = decode(response, result.rows[0]![0] as Uint8Array);
        this.#takeStatus(status);
        resolve(value);
      });
    });
  }

  /** `Driver.write` for `execute`, `txn` and `batch`. */
  write(write: (out: ByteWriter) => void, limits: CallLimits, done: Waiting['done']): void {
    const out = new ByteWriter();
    try {
      if (this.#stop.signal.aborted) throw clientClosed('not-applied');
      if (this.#waiting.length >= MAX_WAITING.writes || this.#waitingBytes > MAX_WAITING.bytes)
        throw new QuorliteError('OVERLOADED', 'this client has too many pending calls');
      write(out);
    } catch (error) {
      done({ ok: false, index: 0, error: asQuorliteError(error, 'not-applied') });
      return;
    }
    this.#waiting.push({
      operation: out.view(),
      limits,
      startedAt: this.#driver.monotonicMs(),
      done,
    });
    this.#waitingBytes += out.length;
    this.#sending ??= this.#sendAll();
  }

  /** One request is in flight at a time. That keeps the order, and the writes that gather meanwhile share a flush. */
  async #sendAll(): Promise<void> {
    await null;
    while (this.#waiting.length > 0) {
      if (!this.#hasData && !this.#stop.signal.aborted) {
        await this.#awaitData();
        continue;
      }
      const group: Waiting[] = [];
      const { schemaProblem } = this.#waiting.peek()!;
      for (
        let bytes = 0;
        this.#waiting.length > 0 && group.length < MAX_UPLOAD_WRITES && bytes < REQUEST_BYTES;
      ) {
        if (this.#waiting.peek()!.schemaProblem !== schemaProblem) break;
        const write = this.#waiting.shift()!;
        const { signal } = write.limits;
        bytes += write.operation.length;
        this.#waitingBytes -= write.operation.length;
        if (signal?.aborted)
          write.done({ ok: false, index: 0, error: aborted(signal, 'not-applied') });
        else group.push(write);
      }
      if (group.length > 0) await this.#send(group);
    }
    this.#sending = null;
  }

  /** Writes wait here for the first sync. In a request they would share one timeout, and could not be aborted. */
  async #awaitData(): Promise<void> {
    const driver = this.#driver;
    const stop = new AbortController();
    let failure: QuorliteError | null = null;
    driver.query(PROBE, this.#callLimits({ signal: stop.signal }), (error) => {
      failure = error;
      this.#hasData ||= error === null;
      stop.abort();
    });
    while (!this.#hasData && this.#waiting.length > 0 && !this.#stop.signal.aborted) {
      await driver.pause(SWEEP_MS, stop.signal).catch(() => {});
      if (!this.#hasData) this.#sweep((write) => this.#refusal(write, failure));
      if (failure !== null) break;
    }
    stop.abort();
  }

  /** Fails the waiting writes for which `refusal` returns an error. */
  #sweep(refusal: (write: Waiting) => QuorliteError | null): void {
    this.#waiting.filter((write) => {
      const { signal } = write.limits;
      const error = signal?.aborted ? aborted(signal, 'not-applied') : refusal(write);
      if (error === null) return true;
      this.#waitingBytes -= write.operation.length;
      write.done({ ok: false, index: 0, error });
      return false;
    });
  }

  #isLate({ limits, startedAt }: Waiting): boolean {
    return !limits.waitForLongWrites && this.#driver.monotonicMs() - startedAt >= limits.timeoutMs;
  }

  /**
   * The first of `held` has an unknown name. They return to the front of the queue, which keeps the order, and wait for the
   * cluster's schema. One check serves all writes that were started before it.
   */
  async #awaitSchema(held: readonly Waiting[]): Promise<void> {
    const driver = this.#driver;
    const writes = [...held, ...this.#waiting.takeAll()];
    for (const write of writes) this.#waiting.push(write);
    for (const { operation } of held) this.#waitingBytes += operation.length;
    const first = held[0]!;
    const { limits, startedAt } = first;
    const elapsedMs = limits.waitForLongWrites ? 0 : driver.monotonicMs() - startedAt;
    const timeoutMs = Math.max(1, Math.floor(limits.timeoutMs - elapsedMs));
    const stop = new AbortController();
    const check = { ...PROBE, sql: READ_PREFIX + CHECK_SCHEMA, call: true };
    driver.query(check, { ...limits, timeoutMs, signal: stop.signal }, (error, result) => {
      if (stop.signal.aborted) return;
      const problem = result ? (result.rows[0]![0] as string | null) : error!.message;
      for (const write of writes) write.schemaProblem = problem;
      stop.abort();
    });
    const late = 'the write was not queued, because an earlier one waits for a newer schema';
    while (!stop.signal.aborted && !this.#stop.signal.aborted && this.#waiting.peek() === first) {
      await driver.pause(SWEEP_MS, stop.signal).catch(() => {});
      if (stop.signal.aborted) break;
      this.#sweep((write) =>
        write !== first && this.#isLate(write) ? new QuorliteError('NOT_READY', late) : null,
      );
    }
    if (this.#stop.signal.aborted)
      for (const write of writes) write.schemaProblem = 'the client is closed';
    stop.abort();
  }

  /**
   * Waits until the device is online, and the cluster has settled the writes that were started so far. A call that bypasses
   * the outbox then keeps its order. Returns false after the timeout.
   */
  async awaitSettled({ signal, timeoutMs }: CallLimits): Promise<boolean> {
    const endsAt = this.#driver.monotonicMs() + timeoutMs;
    let through: number | undefined;
    for (;;) {
      if (signal?.aborted) throw aborted(signal, 'not-applied');
      if (this.#stop.signal.aborted) throw clientClosed('not-applied');
      const node = this.#node!;
      if (this.#sending === null) through ??= node.lastId;
      const settledId =
        node.pending === 0 ? Infinity : Math.max(node.lastApplied, node.lastRejected);
      if (node.online && through !== undefined && settledId >= through) return true;
      if (this.#driver.monotonicMs() >= endsAt) return false;
      await this.#driver.pause(SWEEP_MS, this.#stop.signal).catch(() => {});
    }
  }

  /** Why a write stops waiting for the first sync, if it does. `failure` is that of the probe. */
  #refusal(write: Waiting, failure: QuorliteError | null): QuorliteError | null {
    if (failure && (write.limits.waitForLongWrites || failure.code !== 'NOT_READY'))
      return amendError(failure, { outcome: 'not-applied' });
    if (!this.#isLate(write)) return null;
    const { slowLink, lastError } = this.#status;
    const reason =
      lastError?.message ?? `its first sync is running${slowLink ? ' over a slow link' : ''}`;
    return new QuorliteError(
      'NOT_READY',
      `the write was not queued, because this device has no data yet: ${reason}`,
      { hint: lastError?.hint },
    );
  }

  async #send(group: readonly Waiting[]): Promise<void> {
    const first = this.#nextNumber;
    const { schemaProblem } = group[0]!;
    const operations = group.map(({ operation }) => operation);
    if (schemaProblem === undefined) operations.push(STOP_AT_UNKNOWN_NAME);
    this.#nextNumber += operations.length;
    const timeoutMs = Math.max(...group.map(({ limits }) => limits.timeoutMs));
    let outcomes: readonly Uint8Array[];
    try {
      const request = { client: this.#id, first, sentAt: this.#wallMs, operations };
      outcomes = await this.#call('queue', request, { signal: undefined, timeoutMs });
    } catch (thrown) {
      // The driver took the request for a read, which has no effect.
      const cause = thrown as QuorliteError;
      const isRefusal = cause.code === 'NOT_READY' || cause.code === 'ENTRY_TOO_LARGE';
      const error = isRefusal ? cause : amendError(cause, { outcome: 'unknown' });
      for (const { done } of group) done({ ok: false, index: 0, error });
      return;
    }
    const { index } = this.#node!;
    const isFirst = this.#unconfirmed.size === 0;
    const ran = outcomes.length < operations.length ? outcomes.length - 1 : group.length;
    for (const [at, { done }] of group.slice(0, ran).entries()) {
      const outcome = outcomeOf(outcomes[at]!, index);
      if (outcome.ok)
        done({
          ...outcome,
          confirmed: new Promise((resolve) => this.#unconfirmed.set(first + at, resolve)),
        });
      else if (schemaProblem && isUnknownName(outcome.error))
        done({ ...outcome, error: unconfirmed(outcome.error, schemaProblem) });
      else done(outcome);
    }
    this.#lastQueued = first + group.length - 1;
    void this.#persist();
    // After a retry, the writes may be settled already, so that the running poll would see no further change.
    if (isFirst && this.#node!.pending === 0) this.#poll?.abort();
    if (ran < group.length) await this.#awaitSchema(group.slice(ran));
  }

  #poll: AbortController | null = null;

  async #watch(started: () => void): Promise<void> {
    const { signal } = this.#stop;
    while (!signal.aborted) {
      const poll = new AbortController();
      const [first = this.#lastQueued + 1] = this.#unconfirmed.keys();
      const request = {
        version: this.#node?.version ?? '',
        client: this.#id,
        first,
        last: this.#lastQueued,
      };
      this.#poll = poll;
      try {
        this.#confirm(
          await this.#call('watch', request, { signal: poll.signal, timeoutMs: 1.5 * WATCH_MS }),
        );
      } catch (error) {
        if (poll.signal.aborted) continue;
        this.#setStatus({
          ...this.#status,
          ...NO_TRANSFER,
          online: false,
          lastError: error as QuorliteError,
        });
        // The next response must replace this status.
        if (this.#node !== null) this.#node = { ...this.#node, version: '' };
        started();
        await this.#driver.pause(RETRY_MS, signal).catch(() => {});
      }
      started();
    }
  }

  #confirm({ through, outcomes }: Calls['watch'][1]): void {
    const byNumber = new Map(outcomes.map((one) => [one.number, one]));
    for (const [number, resolve] of this.#unconfirmed) {
      if (number > through) break;
      const found = byNumber.get(number);
      this.#unconfirmed.delete(number);
      resolve(
        found
          ? outcomeOf(found.outcome, found.index)
          : { ok: false, index: 0, error: resultGone() },
      );
    }
  }

  #takeStatus(node: NodeStatus): void {
    const { online, pending, rejected, held, lastError } = node;
    const { downloadProgress, uploadProgress, slowLink, shared } = node;
    const transfer = { downloadProgress, uploadProgress, slowLink, ...(shared && { shared }) };
    this.#node = node;
    this.#hasData ||= node.index > 0;
    this.#setStatus({ ...this.#status, ...transfer, online, pending, rejected, held, lastError });
    if (pending > 0) void this.#persist();
    for (const subscription of this.#subscriptions) void this.#fetch(subscription);
  }

  async #persist(): Promise<void> {
    if (this.#status.persistent || this.#isPersisting || !this.#options.persist) return;
    this.#isPersisting = true;
    const persistent = await this.#options.persist();
    this.#isPersisting = false;
    this.#setStatus({ ...this.#status, persistent });
  }

  #setStatus(status: SyncStatus): void {
    if (isSameStatus(status, this.#status) && status.persistent === this.#status.persistent) return;
    this.#status = Object.freeze(status);
    for (const listener of [...this.#statusListeners]) void this.#notify(() => listener(status));
  }

  async #notify(listener: () => unknown): Promise<void> {
    try {
      await listener();
    } catch (error) {
      this.#options.listenerFailed(error);
    }
  }

  #subscribe(deliver: Subscription['deliver']): () => void {
    const subscription = { deliver, after: 0, isFetching: false };
    this.#subscriptions.add(subscription);
    void this.#fetch(subscription);
    return () => void this.#subscriptions.delete(subscription);
  }

  async #fetch(subscription: Subscription): Promise<void> {
    const newest = (): number => this.#node?.lastRejected ?? 0;
    if (subscription.isFetching) return;
    subscription.isFetching = true;
    try {
      for (let through = newest(); through > subscription.after; through = newest()) {
        const writes = await this.#list('rejected', subscription.after);
        subscription.after = Math.max(through, writes.at(-1)?.id ?? 0);
        for (const write of writes)
          if (this.#subscriptions.has(subscription))
            void this.#notify(() => subscription.deliver(asRejected(write)));
      }
    } catch {
      // The next status starts another attempt.
    }
    subscription.isFetching = false;
  }

  async #list(list: string, after: number, options?: CallOptions): Promise<ListedWrite[]> {
    checkOptions(list, options, CALL_OPTIONS);
    const writes: ListedWrite[] = [];
    for (;;) {
      const page = await this.#call(
        'list',
        { list, after: writes.at(-1)?.id ?? after },
        this.#callLimits(options),
      );
      if (page.length === 0) return writes;
      writes.push(...page);
    }
  }

  /** Waits until the writes that were started are queued. They are sent after the next start, if not before. */
  async close(): Promise<void> {
    this.#stop.abort();
    this.#poll?.abort();
    await this.#sending;
    const error = clientClosed('unknown');
    for (const resolve of this.#unconfirmed.values()) resolve({ ok: false, index: 0, error });
    this.#unconfirmed.clear();
    this.#subscriptions.clear();
    this.#setStatus({ ...this.#status, ...NO_TRANSFER, online: false });
  }
}

function outcomeOf(encoded: Uint8Array, index: number): CommandOutcome {
  const outcome = decodeOutcome(encoded);
  return outcome.ok
    ? { ...outcome, index }
    : { ok: false, index, error: withParsedDetails(outcome.error, parseSqliteError) };
}

function resultGone(): QuorliteError {
  return new QuorliteError(
    'RESULT_NOT_KEPT',
    'the write has left the outbox, and its outcome is no longer available',
    {
      outcome: 'unknown',
    },
  );
}

function asQueued({ id, time, operation }: ListedWrite): QueuedWrite {
  if (operation[0] === Op.action) {
    const { name, args } = decodeAction(operation);
    return { id, time, statements: [], action: name, args: { ...args } as ActionArgs };
  }
  const statements = statementsIn(decodeOperation(operation)).map(
    ({ sql, params, many, expect }) => ({
      sql,
      ...(params && { params }),
      ...(many && { many }),
      ...(expect && { expect }),
    }),
  );
  return { id, time, statements: statements as readonly Statement[] };
}

function asRejected(write: ListedWrite): RejectedWrite {
  return {
    ...asQueued(write),
    error: (outcomeOf(write.outcome, 0) as { error: QuorliteError }).error,
  };
}
