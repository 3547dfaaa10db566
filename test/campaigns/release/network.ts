/**
 * A network namespace whose only interface is loopback. Its programs inherit no variables, so they have no credentials
 * and no way to reach another machine or the host's own ports.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { lineOf } from '../../support/cli.ts';
import { works } from '../../support/small-disk.ts';

export type Variables = { readonly [name: string]: string };

export interface Result {
  readonly code: number | null;
  readonly stdout: string;
  /** Standard output and standard error. */
  readonly output: string;
}

export const CAN_ISOLATE: boolean = works('unshare', [
  '-Urn',
  'sh',
  '-c',
  'nsenter -V && ip link set lo up',
]);

export class IsolatedNetwork {
  readonly #holder: ChildProcess;
  readonly #env: Variables;
  readonly #running = new Set<ChildProcess>();

  private constructor(holder: ChildProcess, env: Variables) {
    this.#holder = holder;
    this.#env = env;
  }

  /** `env` is the whole environment of its programs. */
  static async create(env: Variables): Promise<IsolatedNetwork> {
    const holder = spawn('unshare', ['-Urn', 'sh', '-ec', 'ip link set lo up; echo up; exec cat']);
    await lineOf(holder, /^up$/);
    return new IsolatedNetwork(holder, env);
  }

  /** Starts a shell script, which runs until `close` at most. */
  start(script: string, cwd: string, env: Variables = {}): ChildProcess {
    const enter = ['-t', `${this.#holder.pid}`, '-U', '-n', '--preserve-credentials'];
    const options = { cwd, env: { ...this.#env, ...env }, detached: true };
    const child = spawn('nsenter', [...enter, 'sh', '-ec', script], options);
    this.#running.add(child);
    child.once('close', () => this.#running.delete(child));
    child.stdin.end();
    return child;
  }

  async attempt(script: string, cwd: string, env?: Variables): Promise<Result> {
    const child = this.start(script, cwd, env);
    let stdout = '';
    let output = '';
    child.stdout!.on('data', (part) => (stdout += part));
    for (const stream of [child.stdout!, child.stderr!])
      stream.on('data', (part) => (output += part));
    const [code] = await once(child, 'close');
    return { code, stdout, output };
  }

  /** Resolves to the standard output. Rejects if the script fails. */
  async run(script: string, cwd: string, env?: Variables): Promise<string> {
    const { code, stdout, output } = await this.attempt(script, cwd, env);
    if (code !== 0) throw new Error(`${script} failed:\n${output}`);
    return stdout;
  }

  async close(): Promise<void> {
    const closed = [...this.#running].map((child) => once(child, 'close'));
    for (const child of this.#running) process.kill(-child.pid!, 'SIGKILL');
    this.#holder.kill();
    await Promise.all(closed);
  }
}
