/** An application process that uses the drop-in drivers' files directly, and runs the code that a test sends to it (`driver-program.mjs`). */
import { type ChildProcess, spawn } from 'node:child_process';
import { mkdirSync, mkdtempSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { onTestFailed, onTestFinished } from 'vitest';
import type { ErrorCode, Outcome } from '../../src/util/error.ts';
import { freePorts } from './process-cluster.ts';

const PROGRAM = join(import.meta.dirname, 'driver-program.mjs');
/** It has no V8 flags, which would invalidate the code cache that all tests share. */
const COMMAND = [process.execPath, '--require', join(import.meta.dirname, 'bundled-worker.cjs')];

export type Variables = { readonly [name: string]: string | undefined };

/** Declares the files, and lets the application delete, rename and overwrite them. */
export function replaceable(files: string): Variables {
  return { QUORLITE_REPLICATED_FILES: files, QUORLITE_REPLACEABLE_FILES: files };
}

/** The declarations of a test that has none of its own. With a certain root, `a.db` and `x/a.db` are two files. */
export const REPLACEABLE: Variables = { ...replaceable('**/*.db'), QUORLITE_ROOT: '.' };

/** Keeps the variable out of the environment. */
export const NO_DECLARATIONS: Variables = { QUORLITE_REPLICATED_FILES: undefined };

export function withDeclarations(env: Variables = {}): Variables {
  return 'QUORLITE_REPLICATED_FILES' in env ? env : { ...REPLACEABLE, ...env };
}

export interface Failure {
  readonly code: ErrorCode;
  readonly message: string;
  readonly outcome: Outcome;
  readonly hint?: string;
}

export interface DriverProcessOptions {
  readonly cwd: string;
  readonly env?: Variables;
  /** Runs a module. Default: this Node.js. */
  readonly command?: readonly string[];
  /** Default: `driver-program.mjs`. */
  readonly program?: string;
}

/** A directory that is removed after the test, with `tmp` for the temporary files of its processes. */
export function scratchDirectory(): string {
  const directory = realpathSync(mkdtempSync(join(tmpdir(), 'quorlite-driver-')));
  mkdirSync(join(directory, 'tmp'));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

/** The environments of three members. */
export async function memberVariables(): Promise<Variables[]> {
  const ports = await freePorts(3);
  const QUORLITE_NODES = ports.map((port, i) => `${i + 1}=http://127.0.0.1:${port}`).join();
  return ports.map((_, i) => ({ QUORLITE_NODES, QUORLITE_ID: `${i + 1}` }));
}

export class DriverProcess {
  stderr = '';
  readonly ended: Promise<number | null>;
  readonly #child: ChildProcess;
  readonly #lines: AsyncIterator<string>;

  constructor(options: DriverProcessOptions) {
    const { cwd, env, command = COMMAND, program = PROGRAM } = options;
    this.#child = spawn(command[0]!, [...command.slice(1), program], {
      cwd,
      env: {
        ...process.env,
        TMPDIR: join(cwd, 'tmp'),
        QUORLITE_APPLICATION: 'test',
        ...withDeclarations(env),
      },
    });
    this.#child.stdin!.on('error', () => {});
    this.#child.stderr!.setEncoding('utf8').on('data', (text) => {
      this.stderr += text;
    });
    this.#lines = createInterface({ input: this.#child.stdout! })[Symbol.asyncIterator]();
    this.ended = new Promise((resolve) => this.#child.once('close', resolve));
    onTestFailed(() => void process.stderr.write(this.stderr));
    onTestFinished(() => this.kill());
  }

  /** Runs the body of an async function, which keeps its state in `self`. Rejects with a `Failure`. */
  async run<T = unknown>(code: string): Promise<T> {
    this.#child.stdin!.write(`${JSON.stringify(code)}\n`);
    const line = await this.#lines.next();
    if (line.done) throw new Error(`the process has ended:\n${this.stderr}`);
    const { value, error } = JSON.parse(line.value);
    if (error) throw Object.assign(new Error(), error);
    return value;
  }

  failure(code: string): Promise<Failure> {
    return this.run(code).then(
      () => Promise.reject(new Error(`no error from: ${code}`)),
      (error) => error,
    );
  }

  signal(signal: NodeJS.Signals): void {
    this.#child.kill(signal);
  }

  async kill(): Promise<void> {
    this.signal('SIGKILL');
    await this.ended;
  }

  /** Closes its input, after which nothing of the application keeps it alive. Resolves with the exit code. */
  end(): Promise<number | null> {
    this.#child.stdin!.end();
    return this.ended;
  }
}
