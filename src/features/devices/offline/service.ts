/** The node's side of `protocol.ts`: adds the requests of an offline client to an observer's service. */
import type { Callback, NodeService, QueryRequest, QueryResult } from '../../../node/contract.ts';
import type { ObserverService } from '../../../observer/contract.ts';
import type { FileFolder } from '../../../platform/files.ts';
import type { Deadline } from '../../../util/deadline.ts';
import { amendError, asQuorliteError, badRequest, QuorliteError } from '../../../util/error.ts';
import { encode, type Layout } from '../../../wire/layout.ts';
import { encodeOutcome } from '../../../wire/result.ts';
import { Device, type DeviceOptions, RETAIN_MS } from './device.ts';
import type { LocalRead } from './local-reads.ts';
import type { SettledWrite, Write } from './outbox.ts';
import {
  CALL_PREFIX,
  CALLS,
  type Calls,
  type ClientOutcome,
  decode,
  isSameStatus,
  type ListedWrite,
  type NodeStatus,
  PARTIAL_PREFIX,
  READ_PREFIX,
  type Reply,
  WATCH_MS,
} from './protocol.ts';

/** Limits of one response. */
const PAGE_WRITES = 4096;
const PAGE_BYTES = 1024 * 1024;
const COLUMNS = [{ name: 'reply', decltype: 'BLOB' }] as const;
const NO_OUTCOME = new Uint8Array(0);

type Handlers = {
  readonly [K in keyof Calls]: (
    argument: Calls[K][0],
    done: Callback<Calls[K][1]>,
    deadline: Deadline,
  ) => (() => void) | undefined;
};

/** Opens the outbox in `folder`. It closes with the observer. Stops the observer and throws `CORRUPT` or `STORAGE_FAILED` if it cannot be read. */
export function openOffline(
  observer: ObserverService,
  folder: FileFolder,
  options: DeviceOptions,
): OfflineService {
  const { internals } = observer;
  try {
    return new OfflineService(new Device(internals, folder, options), options, internals.boot);
  } catch (error) {
    // After a failure, the shutdown writes no checkpoint.
    internals.fail(error as Error);
    observer.shutdown(() => {});
    throw error;
  }
}

export class OfflineService {
  readonly #device: Device;
  readonly #options: DeviceOptions;
  readonly #boot: string;
  #status: NodeStatus | null = null;
  #versions = 0;

  constructor(device: Device, options: DeviceOptions, boot: string) {
    this.#device = device;
    this.#options = options;
    this.#boot = boot;
  }

  /**
   * Returns `service` with the requests of an offline client. Only the node's own clients may get it, because it queues
   * writes through reads. `service` must be a plain object.
   */
  extend(service: NodeService): NodeService {
    const { reads } = this.#device;
    return {
      ...service,
      query: (request, done) => {
        if (request.sql.startsWith(READ_PREFIX))
          return this.#read(request, done, (local) => reads.query(local, done));
        if (request.call && request.sql.startsWith(CALL_PREFIX)) return this.#call(request, done);
        return service.query(request, done);
      },
      stream: (request, done) =>
        request.sql.startsWith(READ_PREFIX)
          ? this.#read(request, done, (local) => reads.stream(local, done))
          : service.stream(request, done),
      onApplied: reads.onApplied,
    };
  }

  #read(
    request: QueryRequest,
    done: Callback<never>,
    run: (local: LocalRead) => () => void,
  ): () => void {
    const rest = request.sql.slice(READ_PREFIX.length);
    const acceptsPartial = rest.startsWith(PARTIAL_PREFIX);
    const sql = acceptsPartial ? rest.slice(PARTIAL_PREFIX.length) : rest;
    let stop: (() => void) | undefined;
    const start = (error: QuorliteError | null): void => {
      if (error !== null) done(error, null);
      else
        stop = run({
          ...request,
          sql,
          acceptsPartial,
          consistency: 'stale',
          minIndex: undefined,
          history: undefined,
        });
    };
    const leave = this.#device.whenReady(request, start);
    return () => {
      leave();
      stop?.();
    };
  }

  #call(request: QueryRequest, done: Callback<QueryResult>): () => void {
    const { sql, params } = request;
    const name = sql.slice(CALL_PREFIX.length) as keyof Calls;
    const finish: Callback<unknown> = (error, value) => {
      if (error !== null) return done(error, null);
      const reply = encode(CALLS[name][1] as Layout<Reply<unknown>>, {
        status: this.#currentStatus(),
        value,
      });
      done(null, { columns: COLUMNS, rows: [[reply]], index: 0, lagMs: null });
    };
    try {
      const [bytes] = Array.isArray(params) ? params : [];
      if (!Object.hasOwn(CALLS, name) || !(bytes instanceof Uint8Array))
        throw badRequest(`unknown request ${sql}`);
      if (this.#device.failure !== null) throw this.#device.failure;
      // The argument is copied, because a frame's buffer is reused.
      const argument = decode(CALLS[name][0] as Layout<never>, bytes.slice());
      return this.#handlers[name](argument, finish, request) ?? (() => {});
    } catch (error) {
      done(asQuorliteError(error), null);
      return () => {};
    }
  }

  readonly #handlers: Handlers = {
    queue: (argument, done, { timeoutMs }) => this.#queue(argument, done, timeoutMs),
    watch: (argument, done, { timeoutMs }) => this.#watch(argument, done, timeoutMs),
    list: ({ list, after }, done, deadline) => {
      const { viewer, outbox } = this.#device;
      if (viewer !== undefined || (!this.#device.sharing && outbox.lastId === 0))
        return void done(null, this.#list(list, after));
      return this.#device.whenReady(deadline, (error) => done(error, this.#list(list, after)));
    },
    dismiss: ({ id }, done) => {
      const { outbox } = this.#device;
      const found = outbox.rejected.get(id);
      if (found && this.#device.shows(found.author)) outbox.remove(id);
      this.#device.flush((error) => done(error, {}));
      return undefined;
    },
    resume: (_, done, deadline) =>
      this.#device.whenReady(
        deadline,
        this.#durably(done, () => this.#device.resume() ?? {}),
      ),
    discard: ({ through }, done) => {
      this.#device.discard(through);
      this.#device.flush((error) => done(error, {}));
      return undefined;
    },
  };

  /** Returns a callback for the end of a wait, which runs `change` and responds when that is durable. */
  #durably<T>(done: Callback<T>, change: () => T): (refusal: QuorliteError | null) => void {
    return (refusal) => {
      if (refusal !== null) return done(amendError(refusal, { outcome: 'not-applied' }), null);
      try {
        const value = change();
        this.#device.flushWithBase((error) => done(error, value));
      } catch (error) {
        done(asQuorliteError(error), null);
      }
    };
  }

  #queue(
    { client, first, sentAt, operations }: Calls['queue'][0],
    done: Callback<Calls['queue'][1]>,
    timeoutMs: number,
  ): (() => void) | undefined {
    const device = this.#device;
    const writes = operations.map((operation, at) => ({
      key: `${client} ${first + at}`,
      operation,
    }));
    const earlier = (): Uint8Array[] | null => {
      const known = writes.map(({ key }) => this.#find(key)?.provisional);
      // The writes of a request are stored together, so the missing ones had failed.
      return known.some(Boolean) ? known.map((outcome) => outcome ?? lostFailure()) : null;
    };
    const outcomes = earlier();
    if (outcomes !== null) return void device.flushWithBase((error) => done(error, outcomes));
    if (Math.abs(this.#options.platform.clock.wallMs() - sentAt) > RETAIN_MS / 2) {
      const message = 'the write reached the node too late to tell whether it was queued before';
      throw new QuorliteError('TIMEOUT', message, { outcome: 'unknown', retryable: false });
    }
    return device.whenReady(
      { timeoutMs },
      this.#durably(done, () => earlier() ?? device.queue(writes)),
    );
  }

  #find(key: string): Write | undefined {
    const { outbox } = this.#device;
    const id = outbox.idByKey.get(key) ?? 0;
    return outbox.pending.get(id) ?? outbox.settled(id)?.write;
  }

  #watch(
    { version, client, first, last }: Calls['watch'][0],
    done: Callback<Calls['watch'][1]>,
    timeoutMs: number,
  ): () => void {
    const device = this.#device;
    const { outbox } = device;
    const settled = (): Calls['watch'][1] => {
      const outcomes: ClientOutcome[] = [];
      let number = first;
      for (
        let bytes = 0;
        number <= Math.min(last, first + PAGE_WRITES) && bytes < PAGE_BYTES;
        number++
      ) {
        const id = outbox.idByKey.get(`${client} ${number}`) ?? 0;
        if (outbox.pending.has(id)) break;
        const { index, outcome } = outbox.settled(id)?.settlement ?? {};
        if (outcome !== undefined) outcomes.push({ number, index: index!, outcome });
        bytes += outcome?.length ?? 0;
      }
      return { through: number - 1, outcomes };
    };
    return device.watchers.untilTimeout(
      () => {
        const found = settled();
        const hasNews = found.through >= first || this.#currentStatus().version !== version;
        return hasNews || device.failure !== null ? found : undefined;
      },
      { timers: this.#options.platform.timers, ms: Math.min(WATCH_MS, timeoutMs), late: settled },
      (found) => done(null, found),
    );
  }

  #list(list: string, after: number): ListedWrite[] {
    const { pending, rejected, owner } = this.#device.outbox;
    const page: ListedWrite[] = [];
    let bytes = 0;
    // A tab of release 0.7 also asks for the list `conflicts`.
    const all: Map<number, Write | SettledWrite> =
      list === 'pending' ? pending : list === 'rejected' ? rejected : new Map();
    for (const [id, one] of all) {
      if (id <= after || !this.#device.shows('write' in one ? one.author : owner)) continue;
      const write = 'write' in one ? one.write : one;
      const { time, operation, provisional } = write;
      const outcome = 'write' in one ? one.settlement.outcome : NO_OUTCOME;
      page.push({ id, time, operation, provisional, outcome });
      bytes += operation.length + provisional.length + outcome.length;
      if (page.length === PAGE_WRITES || bytes >= PAGE_BYTES) break;
    }
    return page;
  }

  #currentStatus(): NodeStatus {
    const { isOnline: online, held, lastError, index, outbox, sharing, viewer } = this.#device;
    const { lastId } = outbox;
    // A listener would otherwise move past the writes that are still hidden.
    const { lastRejected = 0, lastApplied = 0 } = typeof viewer === 'string' ? outbox : {};
    const shown = outbox.rejectedCounts.filter(({ author }) => this.#device.shows(author));
    const next = {
      online,
      pending: outbox.pending.size,
      rejected: shown.reduce((sum, { count }) => sum + count, 0),
      held,
      ...this.#device.transfer,
      shared: sharing?.status,
      lastError,
      lastId,
      lastRejected,
      lastApplied,
    };
    const old = this.#status;
    const isSame =
      old !== null &&
      isSameStatus(old, next) &&
      old.lastRejected === lastRejected &&
      old.lastApplied === lastApplied;
    this.#status = {
      ...next,
      index,
      version: isSame ? old.version : `${this.#boot}.${++this.#versions}`,
    };
    return this.#status;
  }
}

function lostFailure(): Uint8Array {
  const error = new QuorliteError(
    'CONFLICT',
    'the write failed, and its error was lost when the node restarted',
  );
  return encodeOutcome({ ok: false, index: 0, error });
}
