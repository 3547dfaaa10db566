/**
 * The calling thread's link to its worker. Responses arrive in order, in a mailbox or on a port. Both are polled, so a
 * blocked call also receives those of pending asynchronous calls. The worker enforces the timeouts; the link only watches that it runs.
 */
import { clearInterval, setInterval } from 'node:timers';
import {
  MessageChannel,
  type MessagePort,
  receiveMessageOnPort,
  type Worker,
} from 'node:worker_threads';
import { hasAddressSpaceLimit } from '../../../runtime/servers/system.ts';
import { VERSION } from '../../../runtime/version.ts';
import { amendError, QuorliteError } from '../../../util/error.ts';
import { ADDRESS_SPACE_HINT } from '../errors.ts';
import { driversBuild } from '../package-files.ts';
import { settingsIn } from '../program.ts';
import type { Pending } from '../task.ts';
import { Mailbox } from './mailbox.ts';
import { OwnNode } from './own-node.ts';
import {
  type Envelope,
  HEARTBEAT_MS,
  LINK,
  type Request,
  type Response,
  type Settings,
} from './protocol.ts';
import { flushOnSignals } from './signals.ts';
import { startWorker } from './start.ts';

/** How long the exit of the process waits for a graceful shutdown. */
const SHUTDOWN_MS = 5000;
/** A short timeout must not declare a worker dead that is only starting or busy. */
const MIN_SILENCE_MS = 10_000;

/** Bound now, because a test framework may replace the clocks later. */
export const monotonicMs: () => number = performance.now.bind(performance);

/** The requests that may have changed a database when the worker stops. */
const CHANGES = /^(?:commit|maintain|remove|move|import|importNew|undo|endEdit)$/;

const LINKS = Symbol.for(`quorlite/links/${VERSION}`);

interface Call {
  readonly request: Request;
  settle(error: QuorliteError | null, value: unknown): void;
}

export class Link {
  /** Set when the worker has stopped. Every later call fails with it. */
  failure: QuorliteError | null = null;
  readonly ownNode: OwnNode;
  readonly #worker: Worker;
  readonly #port: MessagePort;
  readonly #mailbox = new Mailbox();
  readonly #words: Int32Array;
  readonly #maxSilenceMs: number;
  readonly #handlesSignals: boolean;
  readonly #calls = new Map<number, Call>();
  /** The number of received responses. It wraps around like `LINK.responses`. */
  #received = 0;
  #lastId = 0;
  #lastHandle = 0;
  #promises = 0;
  #watchdog: NodeJS.Timeout | undefined;
  #heartbeats = 0;
  #silenceMs = 0;

  /** The thread's link with these settings. It outlives this module, which a hot reload evaluates again. */
  static shared(settings: Settings): Link {
    const links = ((globalThis as { [LINKS]?: Map<string, Link> })[LINKS] ??= new Map());
    const key = JSON.stringify({ ...settings, env: settingsIn(settings.env) });
    if (links.get(key)?.failure !== null) links.set(key, new Link(settings));
    // Compiles SQLite for the first connection while the worker starts.
    driversBuild();
    return links.get(key)!;
  }

  constructor(settings: Settings) {
    const { port1, port2 } = new MessageChannel();
    const shared = new SharedArrayBuffer(LINK.bytes);
    this.ownNode = new OwnNode(settings.env['QUORLITE_URL']);
    this.#port = port1;
    this.#words = new Int32Array(shared);
    this.#maxSilenceMs = Math.max(settings.timeoutMs, MIN_SILENCE_MS);
    this.#handlesSignals = !settings.isCommand;
    this.#worker = startWorker({ settings, shared, mailbox: this.#mailbox.memory, port: port2 });
    this.#worker.on('message', () => this.#receive());
    this.#worker.on('error', (error: Error) => this.#stopped(error.message));
    this.#worker.on('exit', (code) => this.#stopped(`it exited with code ${code}`));
    this.#worker.unref();
    process.on('exit', this.#shutDown);
    process.on('newListener', this.#onListener);
  }

  /** Whether an asynchronous call is waiting for a node on this thread. A blocking call must not queue after it. */
  get waitsForThisThread(): boolean {
    return this.#promises > 0 && this.ownNode.isRunning;
  }

  /** An id for a file or a lock. */
  newHandle(): number {
    return ++this.#lastHandle;
  }

  /** `read` converts the response as it arrives, before any later one. */
  call<T>(request: Request, read: (value: never) => T): Pending<T> {
    return {
      block: () => this.#block(request, read, Infinity),
      promise: () => this.#promise(request, read),
    };
  }

  /** Sends a request that has no response. */
  notify(request: Request): void {
    if (this.failure === null) this.#post(0, false, request);
  }

  #post(id: number, isAsync: boolean, request: Request): void {
    const envelope: Envelope = { id, isAsync, sentAt: monotonicMs(), request };
    const message = this.#mailbox.putRequest(envelope);
    if (message === envelope && request.op === 'commit')
      this.#worker.postMessage(message, [request.operation.buffer as ArrayBuffer]);
    else this.#worker.postMessage(message);
  }

  #send(request: Request, isAsync: boolean, settle: Call['settle']): void {
    if (Atomics.load(this.#words, LINK.hasStopped) !== 0) this.#receive();
    if (this.failure !== null) throw this.failure;
    if (this.#handlesSignals && request.op === 'commit') flushOnSignals(this.#flush);
    this.#post(++this.#lastId, isAsync, request);
    this.#calls.set(this.#lastId, { request, settle });
  }

  #block<T>(request: Request, read: (value: never) => T, maxMs: number): T {
    let result: (() => T) | undefined;
    this.#send(request, false, (error, value) => {
      const converted = error ?? read(value as never);
      result = () => {
        if (error) throw error;
        return converted as T;
      };
    });
    for (let waitedMs = 0; waitedMs < maxMs;) {
      const seen = Atomics.load(this.#words, LINK.responses);
      this.#receive();
      if (result !== undefined) return result();
      if (Atomics.wait(this.#words, LINK.responses, seen, HEARTBEAT_MS) !== 'timed-out') continue;
      waitedMs += HEARTBEAT_MS;
      this.#checkHeartbeat();
    }
    throw new QuorliteError('TIMEOUT', 'the worker thread did not respond in time');
  }

  #promise<T>(request: Request, read: (value: never) => T): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#send(request, true, (error, value) => {
        if (--this.#promises === 0) {
          this.#worker.unref();
          clearInterval(this.#watchdog);
        }
        if (error) reject(error);
        else resolve(read(value as never));
      });
      if (this.#promises++ > 0) return;
      this.#worker.ref();
      this.#watchdog = setInterval(() => this.#checkHeartbeat(), HEARTBEAT_MS);
    });
  }

  /** A response is counted after it was sent. So a counted one that is not in the mailbox is the next on the port. */
  #receive(): void {
    while (this.#received !== Atomics.load(this.#words, LINK.responses)) {
      if (this.#mailbox.takeUpdate(this.#received, this.#settle)) continue;
      const next = receiveMessageOnPort(this.#port);
      if (!next) return;
      this.#settle(next.message as Response);
    }
  }

  readonly #settle = ({ id, error, value }: Response): void => {
    this.#received = (this.#received + 1) | 0;
    const failure = error ? new QuorliteError(error.code, error.message, error) : null;
    if (id === 0) this.#fail(failure!);
    const call = this.#calls.get(id);
    this.#calls.delete(id);
    call?.settle(failure, value);
  };

  /** Counts intervals instead of reading a clock, so that a pause of the whole process is not silence. */
  #checkHeartbeat(): void {
    const heartbeats = Atomics.load(this.#words, LINK.heartbeats);
    this.#silenceMs = heartbeats === this.#heartbeats ? this.#silenceMs + HEARTBEAT_MS : 0;
    this.#heartbeats = heartbeats;
    if (this.#silenceMs >= this.#maxSilenceMs)
      this.#stopped(`it has not responded for ${this.#maxSilenceMs} ms`);
  }

  #stopped(reason: string): void {
    this.#receive();
    // Node.js terminates a worker that cannot reserve a WebAssembly memory, before the worker can report it.
    const hint = hasAddressSpaceLimit() ? ADDRESS_SPACE_HINT : undefined;
    const message = `the worker thread has stopped: ${reason}`;
    this.#fail(new QuorliteError('STORAGE_FAILED', message, { hint }));
  }

  #fail(error: QuorliteError): void {
    if (this.failure !== null) return;
    this.failure = amendError(error, {
      outcome: 'not-applied',
      hint: error.hint ?? 'open the database again, or restart the process',
    });
    process.off('exit', this.#shutDown);
    process.off('newListener', this.#onListener);
    void this.#worker.terminate();
    const unknown = amendError(this.failure, { outcome: 'unknown' });
    for (const { request, settle } of this.#calls.values())
      settle(CHANGES.test(request.op) ? unknown : this.failure, null);
    this.#calls.clear();
  }

  readonly #flush = (maxMs: number): void => {
    try {
      this.#block({ op: 'flush' }, () => {}, maxMs);
    } catch {
      // The next start updates the mirrors.
    }
  };

  readonly #shutDown = (): void => {
    try {
      this.#block({ op: 'shutdown' }, () => {}, SHUTDOWN_MS);
    } catch {
      // Every acknowledged write is durable, so an abrupt exit loses nothing.
    }
  };

  /** Keeps the shutdown after the application's `exit` listeners, which may use a database. */
  readonly #onListener = (event: string | symbol, listener: { readonly name: string }): void => {
    // Another copy of this module would do the same, and both would never finish.
    if (event !== 'exit' || listener.name === this.#shutDown.name) return;
    void Promise.resolve().then(() => {
      if (this.failure === null) process.off('exit', this.#shutDown).on('exit', this.#shutDown);
    });
  };
}
