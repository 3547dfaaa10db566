/**
 * The process's log on standard error. If writing fails or blocks (a full disk, a closed or stuck
 * reader), lines are dropped and counted, and the node keeps running.
 */
import type { ResolvedConfig } from '../../config/resolved-config.ts';
import { createLogger, type LogFields, type Logger } from '../../platform/logger.ts';
import { blockingCall } from './blocking-calls.ts';

/** The maximum number of characters buffered for a slow reader. */
const MAX_WAITING = 1024 * 1024;
const POLL_MS = 10;

export type LogSettings = Pick<ResolvedConfig, 'log' | 'logFormat'>;

/** Calls `done` when the write has succeeded or failed. */
export type WriteText = (text: string, done: (error?: Error | null) => void) => void;

const toStderr: WriteText = (text, done) => {
  const { stderr } = process;
  function written(error?: Error | null): void {
    // An `error` event follows, which would terminate the process if unhandled.
    if (error && !stderr.listeners('error').includes(ignore)) stderr.on('error', ignore);
    done(error);
  }
  // A write to a file blocks if its disk hangs. A terminal blocks only because its user has paused it.
  if (stderr.isTTY) stderr.write(text, written);
  else blockingCall(() => stderr.write(text, written));
};

function ignore(): void {}

/** A reconfigurable logger that never throws or blocks. */
export class ProcessLog implements Logger {
  /** Number of dropped lines. */
  dropped = 0;
  settings!: LogSettings;
  readonly #fields: LogFields;
  readonly #out: WriteText;
  #target!: Logger;
  #waiting = 0;
  /** Number of dropped lines that have been reported. */
  #reported = 0;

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
            // The first use of `process.stderr` loads the runtime's streams.
            format: logFormat ?? (log !== 'silent' && process.stderr.isTTY ? 'pretty' : 'json'),
            wallMs: () => Date.now(),
            write: (line) => this.#write(`${line}\n`),
            fields: this.#fields,
          });
  }

  readonly debug: Logger['debug'] = (...line) => this.#log('debug', line);
  readonly info: Logger['info'] = (...line) => this.#log('info', line);
  readonly warn: Logger['warn'] = (...line) => this.#log('warn', line);
  readonly error: Logger['error'] = (...line) => this.#log('error', line);

  /** Resolves when the buffer is empty, or after about `ms`. */
  async flush(ms: number): Promise<void> {
    for (let left = ms; left > 0 && this.#waiting > 0; left -= POLL_MS)
      await new Promise((resolve) => setTimeout(resolve, POLL_MS));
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
      else if (this.#waiting === 0) this.#reportDropped();
    });
    this.#waiting += text.length;
  }

  #reportDropped(): void {
    const lines = this.dropped - this.#reported;
    this.#reported = this.dropped;
    if (lines > 0) this.error('log lines were dropped', { lines });
  }
}
