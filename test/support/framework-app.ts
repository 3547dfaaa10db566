/** An application under test: a command in its own process group, which serves `POST /visits`. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';

const WAIT_MS = 180_000;

export class App {
  output = '';
  readonly exited: Promise<unknown>;
  readonly #child: ChildProcess;
  readonly #url: string;

  constructor(command: readonly string[], cwd: string, port: number, env: NodeJS.ProcessEnv) {
    this.#url = `http://127.0.0.1:${port}`;
    const own = { ...env, HOST: '127.0.0.1', PORT: String(port) };
    this.#child = spawn(command[0]!, command.slice(1), { cwd, env: own, detached: true });
    this.exited = once(this.#child, 'exit').then(([code, signal]) => code ?? signal);
    for (const stream of [this.#child.stdout!, this.#child.stderr!]) {
      stream.on('data', (chunk) => (this.output += chunk));
    }
  }

  /** Waits while the server starts or reloads. Any other failure is an error. */
  async text(method: string, path: string): Promise<string> {
    for (const deadline = Date.now() + WAIT_MS; Date.now() < deadline; await sleep(200)) {
      if (this.#child.exitCode !== null) break;
      const init = { method, headers: { 'content-type': 'application/json' } };
      const response = await fetch(this.#url + path, init).catch(() => null);
      const text = (await response?.text()) ?? '';
      if (response === null || response.status === 503) continue;
      if (response.ok) return text;
      throw new Error(`${path}: ${response.status} ${text.slice(0, 2000)}\n${this.output}`);
    }
    throw new Error(`${path}: no response\n${this.output}`);
  }

  async visit(path = '/visits'): Promise<number> {
    return JSON.parse(await this.text('POST', path)).visits;
  }

  async printed(text: string, meanwhile: () => Promise<unknown> = async () => {}): Promise<void> {
    for (const deadline = Date.now() + WAIT_MS; !this.output.includes(text); await sleep(200)) {
      if (Date.now() > deadline) throw new Error(`${text} was not printed\n${this.output}`);
      await meanwhile();
    }
  }

  /** Resolves with the exit code, or the signal that ended the process. */
  stop(signal: NodeJS.Signals): Promise<unknown> {
    const { exitCode, signalCode, pid } = this.#child;
    if (exitCode === null && signalCode === null) process.kill(-pid!, signal);
    return this.exited;
  }
}
