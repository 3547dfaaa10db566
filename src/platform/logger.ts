/** Structured logging, as JSON or readable text. Secrets must never be passed to a logger. */
import { checkOptions } from '../util/check-options.ts';
import { oneLine } from '../util/control-characters.ts';

/** Minimum severity of the messages to log. `silent` disables logging. */
export type LogLevel = 'debug' | 'info' | 'warn' | 'error' | 'silent';

/** Structured fields of a log message. */
export type LogFields = { readonly [name: string]: string | number | boolean | null | undefined };

/** Receives the log messages of a node. Each has a short description, `event`, and optional structured fields. */
export interface Logger {
  /** Logs diagnostic detail, such as a client connecting. */
  debug(event: string, fields?: LogFields): void;
  /** Logs a normal event, such as a leader change. */
  info(event: string, fields?: LogFields): void;
  /** Logs a problem that the node can tolerate. */
  warn(event: string, fields?: LogFields): void;
  /** Logs a failure that needs attention. */
  error(event: string, fields?: LogFields): void;
}

const LEVELS: readonly LogLevel[] = ['debug', 'info', 'warn', 'error', 'silent'];

/**
 * Creates a logger that formats each message as one line and passes it to `write`.
 *
 * @example
 * const logger = createLogger({ level: 'info', format: 'json', wallMs: Date.now, write: console.log });
 */
export function createLogger(options: {
  /** Minimum severity to log. */
  readonly level: LogLevel;
  /** `json` writes one JSON object per line; `pretty` writes human-readable text. */
  readonly format: 'json' | 'pretty';
  /** Returns the current time in milliseconds since the Unix epoch. */
  wallMs(): number;
  /** Receives each line, without a trailing newline. */
  write(line: string): void;
  /** Fields to add to every message. */
  readonly fields?: LogFields;
}): Logger {
  checkOptions('createLogger', options, ['level', 'format', 'wallMs', 'write', 'fields']);
  const threshold = LEVELS.indexOf(options.level);
  function log(level: LogLevel, event: string, fields: LogFields = {}): void {
    if (LEVELS.indexOf(level) < threshold) return;
    const time = new Date(options.wallMs()).toISOString();
    const all = { ...options.fields, ...fields };
    if (options.format === 'json') {
      options.write(oneLine(JSON.stringify({ time, level, event, ...all })));
      return;
    }
    const words = Object.entries(all)
      .filter(([, value]) => value !== undefined)
      .map(([name, value]) => `${name}=${typeof value === 'string' ? quote(value) : value}`);
    const line = `${time.slice(11, 23)} ${level.padEnd(5)} ${event} ${words.join(' ')}`;
    options.write(oneLine(line.trimEnd()));
  }
  return {
    debug: (event, fields) => log('debug', event, fields),
    info: (event, fields) => log('info', event, fields),
    warn: (event, fields) => log('warn', event, fields),
    error: (event, fields) => log('error', event, fields),
  };
}

function quote(value: string): string {
  return /^[\w./:@-]+$/.test(value) ? value : JSON.stringify(value);
}

export const silentLogger: Logger = {
  debug: () => {},
  info: () => {},
  warn: () => {},
  error: () => {},
};
