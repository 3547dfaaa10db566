/** Command output: results go to stdout and everything else to stderr, with optional colours. */

export type Tone = 'strong' | 'dim' | 'good' | 'warn' | 'bad' | 'accent';

export interface Output {
  readonly json: boolean;
  readonly debug: boolean;
  readonly terminal: boolean;
  /** Columns of the terminal; 0 when unknown. */
  readonly columns: number;
  /** Writes a line to stdout. */
  line(text?: string): void;
  /** Writes to stdout without a newline. Resolves when the stream can accept more. */
  write(text: string | Uint8Array): Promise<void>;
  /** Writes a line to stderr. */
  note(text: string): void;
  /** Prints `value` in JSON mode, and otherwise calls `human`. */
  result(value: unknown, human: () => void): void;
  /** Styles `text` for stdout. */
  paint(tone: Tone, text: string): string;
  /** Styles `text` for stderr. */
  paintNote(tone: Tone, text: string): string;
}

const CODES: { readonly [T in Tone]: string } = {
  strong: '1',
  dim: '2',
  good: '32',
  warn: '33',
  bad: '31',
  accent: '36',
};

export interface TextStream {
  readonly isTTY?: boolean | undefined;
  readonly columns?: number | undefined;
  /** Returns false to signal backpressure. */
  write(text: string | Uint8Array): boolean;
  once(event: 'drain', listener: () => void): unknown;
}

/** The streams and environment of a command: `process`, or a substitute in tests. */
export interface ProcessIo {
  readonly stdout: TextStream;
  readonly stderr: TextStream;
  readonly env: { readonly [name: string]: string | undefined };
}

/** Precedence for colours: `NO_COLOR`, then `FORCE_COLOR`, then terminal detection. */
export function outputTo(
  { stdout, stderr, env }: ProcessIo,
  options: { readonly json: boolean; readonly debug: boolean },
): Output {
  const outColour = wantsColour(stdout.isTTY === true, env);
  const errColour = wantsColour(stderr.isTTY === true, env);
  return {
    json: options.json,
    debug: options.debug,
    terminal: stdout.isTTY === true,
    columns: stdout.columns ?? 0,
    line: (text = '') => void stdout.write(`${text}\n`),
    write: (text) =>
      new Promise((resolve) => {
        if (stdout.write(text)) resolve();
        else stdout.once('drain', resolve);
      }),
    note: (text) => void stderr.write(`${text}\n`),
    result: (value, human) => {
      if (options.json) stdout.write(`${JSON.stringify(value, null, 2)}\n`);
      else human();
    },
    paint: (tone, text) => paint(outColour, tone, text),
    paintNote: (tone, text) => paint(errColour, tone, text),
  };
}

function wantsColour(
  terminal: boolean,
  env: { readonly [name: string]: string | undefined },
): boolean {
  if (env['NO_COLOR'] !== undefined && env['NO_COLOR'] !== '') return false;
  if (env['FORCE_COLOR'] !== undefined && env['FORCE_COLOR'] !== '0') return true;
  return terminal && env['TERM'] !== 'dumb';
}

function paint(colour: boolean, tone: Tone, text: string): string {
  return colour ? `\u001b[${CODES[tone]}m${text}\u001b[0m` : text;
}
