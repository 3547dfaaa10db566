/**
 * Catches exceptions where the event loop enters a node: in its timers, links, threads and background syncs. The node's
 * state is unknown after one, so the node stops. The application that embeds it keeps running.
 */
import type { ClientLinkEvents } from '../../client/remote/runtime.ts';
import type { Codec, Platform, Timers } from '../../platform/contract.ts';
import type { Logger } from '../../platform/logger.ts';
import type { ReaderThreads } from '../../platform/reader-threads.ts';

export class EventGuard {
  readonly #logger: Pick<Logger, 'error'>;
  #failure: Error | null = null;
  #stop: ((error: Error) => void) | null = null;

  constructor(logger: Pick<Logger, 'error'>) {
    this.#logger = logger;
  }

  /** Sets the function that stops the node. It is called immediately if a callback has thrown during the start. */
  stopWith(stop: (error: Error) => void): void {
    this.#stop = stop;
    if (this.#failure !== null) this.fail(this.#failure);
  }

  /** Stops the node. Never throws. */
  fail(error: Error): void {
    this.#failure ??= error;
    try {
      this.#stop?.(error);
    } catch (thrown) {
      this.#log(thrown);
    }
  }

  wrap<T = void>(callback: (value: T) => void): (value: T) => void {
    return (value) => {
      try {
        callback(value);
      } catch (thrown) {
        this.fail(this.#log(thrown));
      }
    };
  }

  #log(thrown: unknown): Error {
    const error = thrown instanceof Error ? thrown : new Error(String(thrown));
    this.#logger.error('unexpected exception', { error: error.stack ?? error.message });
    return error;
  }

  platform(platform: Platform): Platform {
    const { timers, codec } = platform;
    return { ...platform, timers: this.#timers(timers), codec: codec && this.#codec(codec) };
  }

  #timers(timers: Timers): Timers {
    return {
      after: (ms, callback) => timers.after(ms, this.wrap(callback)),
      cancel: (timer) => timers.cancel(timer),
      soon: (callback) => timers.soon(this.wrap(callback)),
    };
  }

  #codec({ deflate, inflate, digest }: Codec): Codec {
    return {
      deflate: deflate && ((bytes, done) => deflate(bytes, this.wrap(done))),
      inflate: inflate && ((bytes, maxBytes, done) => inflate(bytes, maxBytes, this.wrap(done))),
      digest: digest && ((bytes, done) => digest(bytes, this.wrap(done))),
    };
  }

  threads(threads: ReaderThreads | undefined): ReaderThreads | undefined {
    if (threads === undefined) return undefined;
    return {
      processors: threads.processors,
      start: (events, scratch) => {
        const message = this.wrap(events.message.bind(events));
        const failed = this.wrap(events.failed.bind(events));
        return threads.start({ message, failed }, scratch);
      },
    };
  }

  /** A transport checks which optional events exist, so the result has the same ones. */
  link(events: ClientLinkEvents): ClientLinkEvents {
    const { receiving, drained, refused, threw, advanced, rttMs } = events;
    return {
      opened: this.wrap(() => events.opened()),
      message: this.wrap((bytes: Uint8Array) => events.message(bytes)),
      closed: this.wrap((reason: string) => events.closed(reason)),
      ...(receiving && { receiving: this.wrap(receiving.bind(events)) }),
      ...(drained && { drained: this.wrap(drained.bind(events)) }),
      ...(refused && { refused: this.wrap(refused.bind(events)) }),
      ...(threw && { threw: this.wrap(threw.bind(events)) }),
      ...(advanced && { advanced: this.wrap(advanced.bind(events)) }),
      ...(rttMs && { rttMs: rttMs.bind(events) }),
    };
  }
}
