/** What ends a command that serves: a signal, or the end of its parent. */
import { isatty } from 'node:tty';
import type { Logger } from '../telemetry/logger.ts';

/** Somebody wants this process to end. */
export class StopRequest {
  requested = false;
  readonly wanted: Promise<void>;
  #resolve: () => void = () => {};

  constructor() {
    this.wanted = new Promise((resolve) => {
      this.#resolve = resolve;
    });
  }

  /** The first signal asks, the second one insists. */
  onSignals(logger: Logger): void {
    for (const [signal, number] of [
      ['SIGINT', 2],
      ['SIGTERM', 15],
    ] as const) {
      process.on(signal, () => {
        if (this.requested) process.exit(128 + number);
        logger.info('stopping', { signal });
        this.request();
      });
    }
  }

  /** SIGHUP asks for a reload, unless it means that the terminal is gone. */
  onHangUp(reload: () => void): void {
    if (process.platform === 'win32') return;
    const terminals = [0, 1, 2].filter((fd) => isatty(fd));
    process.on('SIGHUP', () => (terminals.every((fd) => isatty(fd)) ? reload() : this.request()));
  }

  /** A parent that dies, however, closes the pipe it holds. */
  onInputEnd(): void {
    process.stdin.on('end', () => this.request());
    process.stdin.on('error', () => this.request());
    process.stdin.resume();
    // It must not keep a process that could not start from ending. What is no pipe has no such method.
    if ('unref' in process.stdin) process.stdin.unref();
  }

  /** Standard input would keep the process alive. */
  close(): void {
    process.stdin.destroy();
  }

  request(): void {
    this.requested = true;
    this.#resolve();
  }
}
