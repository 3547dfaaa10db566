/**
 * The log of a process, on standard error, and what happens when it cannot be written: a full disk, a reader that is gone or
 * stuck. Lines are then dropped and counted, and the node goes on.
 */
import type { ResolvedConfig } from '../../config/resolved-config.ts';
import { createLogger, type LogFields, type Logger } from '../../telemetry/logger.ts';

/** Characters that may wait for a slow reader. */
const MAX_WAITING = 1024 * 1024;
const LOOK_MS = 10;

/** What decides about a log. */
export type LogSettings = Pick<ResolvedConfig, 'log' | 'logFormat'>;

/** Calls back when the text is written, or lost. */
export type WriteText = (text: string, done: (error?: Error | null) => void) => void;

const toStderr: WriteText = (text, done) => {
  const { stderr } = process;
  stderr.write(text, (error) => {
    // The event follows, and would end the process.
    if (error && !stderr.listeners('error').includes(ignore)) stderr.on('error', ignore);
    done(error);
  });
};

function ignore(): void {}

/** A logger that neither throws nor waits, and whose settings can change. */
export class ProcessLog implements Logger {
  /** Lines that were lost. */
  dropped = 0;
  settings!: LogSettings;
  readonly #fields: LogFields;
  readonly #out: WriteText;
  #target!: Logger;
  #waiting = 0;
  /** So many of the lost lines were told of. */
  #told = 0;

  constructor(settings: LogSettings, fields: LogFields, out: WriteText = toStderr) {
    this.#out = out;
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

  /** Resolves when no line waits, or after about `ms`. */
  async flush(ms: number): Promise<void> {
    for (let left = ms; left > 0 && this.#waiting > 0; left -= LOOK_MS)
      await new Promise((resolve) => setTimeout(resolve, LOOK_MS));
  }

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
    this.#out(text, (error) => {
      this.#waiting -= text.length;
      if (error) this.dropped++;
      else if (this.#waiting === 0) this.#tellOfLost();
    });
    this.#waiting += text.length;
  }

  #tellOfLost(): void {
    const lines = this.dropped - this.#told;
    this.#told = this.dropped;
    if (lines > 0) this.error('log lines were dropped', { lines });
  }
}
