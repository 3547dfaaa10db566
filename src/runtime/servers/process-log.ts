/**
 * The log of a process, on standard error, and what happens when it cannot be written: a full disk, a reader that is gone or
 * stuck. Lines are then dropped and counted, and the node goes on.
 */
import type { ResolvedConfig } from '../../config/resolved-config.ts';
import { createLogger, type LogFields, type Logger } from '../../telemetry/logger.ts';

/** Characters that may wait for a slow reader. */
const MAX_WAITING = 1024 * 1024;

/** What decides about a log. */
export type LogSettings = Pick<ResolvedConfig, 'log' | 'logFormat'>;

/** A logger that neither throws nor waits, and whose settings can change. */
export class ProcessLog implements Logger {
  /** Lines that were lost. */
  dropped = 0;
  settings!: LogSettings;
  readonly #fields: LogFields;
  #target!: Logger;
  #waiting = 0;
  /** So many of the lost lines were told of. */
  #told = 0;

  constructor(settings: LogSettings, fields: LogFields) {
    this.#fields = fields;
    this.configure(settings);
  }

  configure({ log, logFormat }: LogSettings): void {
    this.settings = { log, logFormat };
    this.#target =
      typeof log === 'object'
        ? log
        : createLogger({
            level: log,
            format: logFormat ?? (process.stderr.isTTY ? 'pretty' : 'json'),
            wallMs: () => Date.now(),
            write: (line) => this.#write(`${line}\n`),
            fields: this.#fields,
          });
  }

  readonly debug: Logger['debug'] = (...line) => this.#log('debug', line);
  readonly info: Logger['info'] = (...line) => this.#log('info', line);
  readonly warn: Logger['warn'] = (...line) => this.#log('warn', line);
  readonly error: Logger['error'] = (...line) => this.#log('error', line);

  #log(level: keyof Logger, line: Parameters<Logger['info']>): void {
    try {
      this.#target[level](...line);
    } catch {
      this.dropped++;
    }
  }

  #write(text: string): void {
    if (this.#waiting > MAX_WAITING) {
      this.dropped++;
      return;
    }
    process.stderr.write(text, (error) => {
      this.#waiting -= text.length;
      if (error) this.#failed();
      else if (this.#waiting === 0) this.#tellOfLost();
    });
    this.#waiting += text.length;
  }

  #failed(): void {
    this.dropped++;
    // The event follows, and would end the process.
    if (process.stderr.listenerCount('error') === 0) process.stderr.on('error', () => {});
  }

  #tellOfLost(): void {
    const lines = this.dropped - this.#told;
    this.#told = this.dropped;
    if (lines > 0) this.error('log lines were dropped', { lines });
  }
}
