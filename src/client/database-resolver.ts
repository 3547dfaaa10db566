/** Resolves the database names of one embedded client or one connection, and keeps the order of the calls that wait. */

import type { NodeService } from '../node/contract.ts';
import { type Deadline, deadlineOf, startCountdown } from '../util/deadline.ts';
import { amendError, asQuorliteError, QuorliteError } from '../util/error.ts';
import { type DatabaseId, databaseDeleted, MAIN, MAIN_ID } from '../wire/databases.ts';
import type { DatabaseRef } from '../wire/stream/requests.ts';

/** A call that needs its database. */
export interface Resolving {
  /** `timeoutMs` is the time that is left. An exception is passed to `fail`. */
  start(database: DatabaseId, timeoutMs: number): void;
  fail(error: QuorliteError): void;
}

interface Waiter {
  found(database: DatabaseId): void;
  cancel?: () => void;
}

export class DatabaseResolver {
  readonly #service: NodeService;
  readonly #now: () => number;
  /** By name, oldest first. */
  readonly #waiting = new Map<string, Set<Waiter>>();

  constructor(service: NodeService, monotonicMs: () => number) {
    this.#service = service;
    this.#now = monotonicMs;
  }

  /** Returns null if the call has already started or failed. Otherwise returns a function that drops it without a callback. */
  resolve({ name, id }: DatabaseRef, deadline: Deadline, call: Resolving): (() => void) | null {
    const service = this.#service;
    const queue = this.#waiting.get(name) ?? new Set();
    let leftMs: (() => number) | undefined;
    const leave = (): boolean => {
      if (!queue.delete(waiter)) return false;
      if (queue.size === 0) this.#waiting.delete(name);
      waiter.cancel?.();
      return true;
    };
    const waiter: Waiter = {
      found: (database) => {
        leave();
        try {
          if ((service.databaseId ?? database) !== database) throw holdsOneDatabase(name);
          if (id && id !== database) throw database > id ? databaseDeleted() : lagging(name);
          call.start(database, leftMs?.() ?? deadline.timeoutMs);
        } catch (error) {
          call.fail(asQuorliteError(error));
        }
      },
    };
    const done = (error: QuorliteError | null, database: DatabaseId | null): void => {
      if (!queue.has(waiter)) return;
      // The result also serves the earlier calls, which this one must not overtake.
      if (database !== null) for (const each of queue) each.found(database);
      else if (leave()) call.fail(amendError(error!, { outcome: 'not-applied' }));
    };
    this.#waiting.set(name, queue.add(waiter));
    if (service.findDatabase)
      waiter.cancel = service.findDatabase(name, deadlineOf(deadline), done);
    else if (name === (service.databaseName ?? MAIN)) done(null, MAIN_ID);
    else done(holdsOneDatabase(name), null);
    if (!queue.has(waiter)) return null;
    leftMs = startCountdown(deadline, this.#now);
    return leave;
  }
}

function holdsOneDatabase(name: string): QuorliteError {
  return new QuorliteError(
    'NOT_SUPPORTED',
    `this node serves one database, which is not "${name}"`,
    {
      hint: 'connect to a member of the cluster',
    },
  );
}

function lagging(name: string): QuorliteError {
  return new QuorliteError('NOT_READY', `this node still has an earlier database named "${name}"`);
}
