/** What a `Database` and its statements share: the session, the order of calls, and the delivery of results and errors. */
import type { Emitter, Listener } from './emitter.ts';
import { asSqlite3Error, driverError } from './errors.ts';
import { type Call, Scheduler } from './scheduler.ts';
import type { Session } from './session.ts';

/** A method call of the application. */
export interface Request extends Pick<Call, 'isExclusive' | 'overlaps' | 'overtakes'> {
  /** `this` of the callback. */
  readonly target: Emitter;
  readonly callback: Listener | undefined;
  /** A call of a prepared statement. */
  readonly isOfStatement?: boolean;
  /** Reported by the events `trace` and `profile`. */
  readonly sql?: string;
  /** Returns the arguments of the callback, or null if it is not to be called. */
  work(session: Session): Promise<unknown[] | null> | unknown[] | null;
}

export class Calls {
  /** Null before the database is open, and after it is closed. */
  session: Session | null = null;
  isSerialized = false;
  /** Set by `close`. From then on, only statements and the callbacks of earlier calls can add calls that run before it. */
  isClosing = false;
  /** Whether errors get the stack of the call that caused them. */
  isVerbose = false;
  /** The request whose callback is running. */
  current: Request | null = null;
  readonly #scheduler = new Scheduler();
  readonly database: Emitter;

  constructor(database: Emitter) {
    this.database = database;
  }

  add(request: Request): Call {
    const call = this.#callOf(request);
    const isLate = this.isClosing && this.current === null && !request.isOfStatement;
    if (isLate) this.#scheduler.addLast(call);
    else this.#scheduler.add(call);
    return call;
  }

  addLast(request: Request): void {
    this.#scheduler.addLast(this.#callOf(request));
  }

  /** Runs the application's code. What it throws is an uncaught exception, and does not affect other calls. */
  notify(request: Request | null, callback: () => unknown): void {
    this.current = request;
    try {
      callback();
    } catch (error) {
      queueMicrotask(() => {
        throw error;
      });
    }
    this.current = null;
  }

  /** Passes an error to the callback. Without one, it is an event of the statement, or else of the database. */
  #fail(request: Pick<Request, 'target' | 'callback'>, error: Error): void {
    const { target, callback } = request;
    if (callback) callback.call(target, error);
    else (target.listenerCount('error') > 0 ? target : this.database).emit('error', error);
  }

  #callOf(request: Request): Call {
    const origin = this.isVerbose ? new Error('called from') : null;
    const closed = this.session ? 'Database handle is closed' : 'Database is closed';
    const { isExclusive = false, overlaps = false, overtakes = false } = request;
    // A continuation runs in the asynchronous context in which it was attached: here, the caller's.
    const { promise: started, resolve: start } = Promise.withResolvers<void>();
    const finished = started.then(() => this.#run(request, origin, closed));
    function run(): Promise<void> {
      start();
      return finished;
    }
    return { isExclusive, overlaps, overtakes, run };
  }

  async #run(request: Request, origin: Error | null, closed: string): Promise<void> {
    const { target, callback, sql } = request;
    const startedAt = performance.now();
    try {
      if (this.session === null) throw driverError('SQLITE_MISUSE', closed);
      if (sql !== undefined && !this.session.traces)
        this.notify(null, () => this.database.emit('trace', sql));
      const args = await request.work(this.session);
      if (sql !== undefined)
        this.notify(null, () => this.database.emit('profile', sql, performance.now() - startedAt));
      if (args !== null) this.notify(request, () => callback?.apply(target, args));
    } catch (thrown) {
      const error = asSqlite3Error(thrown);
      if (origin) error.stack += `\n${origin.stack}`;
      this.notify(request, () => this.#fail(request, error));
    }
  }
}

/** Separates a method's final callback from its other arguments. */
export function splitCallback(args: readonly unknown[]): [unknown[], Listener | undefined] {
  const last = args.at(-1);
  return typeof last === 'function'
    ? [args.slice(0, -1), last as Listener]
    : [[...args], undefined];
}
