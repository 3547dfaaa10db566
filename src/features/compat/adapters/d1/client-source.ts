/** Where the calls of a D1 database get their client. */
import { createWriteQueue, type QueuedWrite } from '../../../../client/remote/http/write-queue.ts';
import { connectObserved, type WorkerConnectOptions } from '../../../../runtime/workerd/connect.ts';
import type { Fetcher, ObjectNamespace } from '../../../../runtime/workerd/contract.ts';
import { mayRead } from '../../../../sql/may-read.ts';
import { firstTokens } from '../../../../sql/tokenizer.ts';
import { SIZE_HEADER, SIZE_INDEX_HEADER } from '../../../../wire/size-headers.ts';
import { SINGLE_CALL_MEDIA_TYPE } from '../../../../wire/stream/single-call.ts';
import type { AnyClient, OrmStatement } from '../connection.ts';
import { isLarge, lengthOf, runSerially } from './large-calls.ts';
import type { DatabaseSize } from './size.ts';

/** A longer write may need a connection. */
const SIMPLE_LENGTH = 64 * 1024;
const MAY_WRITE = /\b(?:into|update|delete|create|alter|drop|pragma)\b/i;

/** Consecutive reads run concurrently, and so do consecutive simple writes. Any other call runs alone. */
type Kind = 'read' | 'simple write' | 'other';

interface Group {
  readonly kind: Kind;
  readonly previous: Promise<unknown> | null;
  readonly calls: Promise<unknown>[];
}

/** D1's limit for a statement or a batch. */
export const D1_TIMEOUT_MS = 30_000;
/** A busy object cannot respond to pings, and its stub reports a failure without them. */
const LIMITS = { connectMs: D1_TIMEOUT_MS, silenceMs: D1_TIMEOUT_MS };
/** More reads take fewer requests on a connection, which sends them together. */
const SINGLE_READS_MAX = 3;

/** What one call of the application runs on. It is valid until the call's promise settles. */
export interface CallClient {
  readonly client: AnyClient;
  /** Set if responses report the size of the database. Returns that of the latest one. */
  readonly reportedSize?: (() => DatabaseSize | undefined) | undefined;
  /** Call it when the client has got the call's only write. The next write may then follow. */
  readonly onSent?: (() => void) | undefined;
}

export interface ClientSource {
  /**
   * Runs one call of the application, which sends `statements`. Writes take effect in the order of these calls. `mayRewrite`
   * means that the call can send a second write after a failed one.
   */
  withClient<T>(
    call: (given: CallClient) => Promise<T>,
    statements?: readonly OrmStatement[],
    mayRewrite?: boolean,
  ): Promise<T>;
}

/** A Durable Object binding, or a function that returns a new stub. */
export type D1Binding = ObjectNamespace | (() => Fetcher);

/**
 * The platform cancels a request's timers and sockets when it ends, and lets no other request use them. So each call gets
 * its own client.
 */
export function clientPerCall(binding: D1Binding, options: WorkerConnectOptions): ClientSource {
  /** An observer does not. */
  let reportsSize = true;
  async function run<T>(
    call: (given: CallClient) => Promise<T>,
    shortLived: boolean,
    queued?: QueuedWrite,
  ): Promise<T> {
    let size: DatabaseSize | undefined;
    function noteSize(response: Response): Response {
      const { headers } = response;
      if (headers.get('content-type') !== SINGLE_CALL_MEDIA_TYPE) return response;
      const index = headers.get(SIZE_INDEX_HEADER);
      reportsSize = index !== null;
      if (reportsSize) size = { bytes: Number(headers.get(SIZE_HEADER)), index: Number(index) };
      return response;
    }
    const own = { ...options, limits: LIMITS, shortLived };
    const client = connectObserved(binding, own, noteSize, queued);
    try {
      return await call({
        client,
        reportedSize: shortLived && reportsSize ? () => size : undefined,
      });
    } finally {
      await client.close();
    }
  }
  function start<T>(
    call: (given: CallClient) => Promise<T>,
    statements: readonly OrmStatement[],
    queued?: QueuedWrite,
  ): Promise<T> {
    // A short-lived client would open a connection for it too, and make further copies.
    if (isLarge(statements)) return runSerially(() => run(call, false));
    const hasManyReads =
      statements.length > SINGLE_READS_MAX && statements.every(({ sql }) => mayRead(sql));
    return run(call, !hasManyReads, queued);
  }
  const order = new CallOrder();
  const enqueue = createWriteQueue();
  return {
    withClient(call, statements = [], mayRewrite = false) {
      const kind = kindOf(statements, mayRewrite);
      if (kind === 'read') return order.run(kind, () => start(call, statements));
      const queued = enqueue();
      const isAlone = kind === 'other';
      const begin = () => start(call, statements, isAlone ? undefined : queued);
      return order
        .run(kind, () => queued.turn(isAlone)?.then(begin) ?? begin())
        .finally(() => queued.finish());
    },
  };
}

/** Keeps each call's request alive. A call may have to wait for an earlier one, or need several round trips. */
export function outlivingRequests(
  source: ClientSource,
  waitUntil: (call: Promise<unknown>) => void,
): ClientSource {
  return {
    withClient(call, statements, mayRewrite) {
      const result = source.withClient(call, statements, mayRewrite);
      waitUntil(result.catch(() => {}));
      return result;
    },
  };
}

/** The client keeps the order of its writes, so a call only waits until the client has got the earlier ones. */
export function oneClient(client: AnyClient): ClientSource {
  const enqueue = createWriteQueue();
  return {
    withClient(call, statements = [], mayRewrite = false) {
      if (kindOf(statements, mayRewrite) === 'read') return call({ client });
      const queued = enqueue();
      const isOneWrite = !mayRewrite && !statements.every(({ sql }) => mayRead(sql));
      const begin = async () =>
        call({ client, onSent: isOneWrite ? () => queued.sent() : undefined });
      return (queued.turn()?.then(begin) ?? begin()).finally(() => queued.finish());
    },
  };
}

/**
 * Keeps the order of calls that start together, as in `Promise.all`. D1 runs them as they arrive. Here a read could overtake
 * a write, or a write a read.
 */
class CallOrder {
  /** It is cleared in a microtask, so no call waits for another request, which could end first. */
  #group: Group | null = null;

  run<T>(kind: Kind, call: () => Promise<T>): Promise<T> {
    const { previous, calls } = this.#join(kind);
    const result = previous === null ? call() : previous.then(call);
    calls.push(result);
    return result;
  }

  #join(kind: Kind): Group {
    const last = this.#group;
    if (last?.kind === kind && kind !== 'other') return last;
    if (last === null) void Promise.resolve().then(() => (this.#group = null));
    this.#group = { kind, previous: last && Promise.allSettled(last.calls), calls: [] };
    return this.#group;
  }
}

function kindOf(statements: readonly OrmStatement[], mayRewrite: boolean): Kind {
  if (statements.every(({ sql }) => mayRead(sql)))
    return statements.some(mayWrite) ? 'other' : 'read';
  return mayRewrite || lengthOf(statements) > SIMPLE_LENGTH ? 'other' : 'simple write';
}

function mayWrite({ sql }: OrmStatement): boolean {
  return MAY_WRITE.test(sql) && firstTokens(sql, 0, 1)[0] !== 'SELECT';
}
