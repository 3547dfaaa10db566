/** A device in its own process, with an encrypted data directory. */
import { type ChildProcess, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { closeSync, mkdirSync, openSync } from 'node:fs';
import { join } from 'node:path';
import type { StartOptions } from '../../../../src/runtime/servers/running-node.ts';

const PROGRAM = join(import.meta.dirname, 'device-program.mjs');
/** The id of the message that reports the start. */
const STARTED = 0;

/** Null if the device was down, or was killed during the call. */
type Reply<T> = { readonly value: T } | null;

export class DeviceProcess {
  readonly name: string;
  readonly data: string;
  readonly logFile: string;
  readonly #options: StartOptions;
  readonly #waiting = new Map<number, (reply: Reply<never>) => void>();
  #child: ChildProcess | null = null;
  #isReady = false;
  #hasFailed = false;
  #lastId = STARTED;

  constructor(name: string, parent: string, options: StartOptions) {
    this.name = name;
    this.data = join(parent, name, 'data');
    this.logFile = join(parent, name, 'node.log');
    const encryptionKey = randomBytes(32).toString('hex');
    this.#options = {
      ...options,
      offline: true,
      dataDir: this.data,
      encryptionKey,
      log: 'info',
      logFormat: 'json',
    };
    mkdirSync(join(parent, name));
  }

  get pid(): number {
    return this.#child?.pid ?? 0;
  }

  async start(): Promise<void> {
    this.#demandHealthy();
    const log = openSync(this.logFile, 'a');
    const args = [PROGRAM, JSON.stringify(this.#options)];
    const child = spawn(process.execPath, args, { stdio: ['ignore', log, log, 'ipc'] });
    closeSync(log);
    this.#child = child;
    child.on('message', (reply: { id: number; value: never }) =>
      this.#waiting.get(reply.id)?.(reply),
    );
    child.once('close', () => {
      this.#child = null;
      this.#isReady = false;
      this.#hasFailed = !child.killed;
      for (const resolve of this.#waiting.values()) resolve(null);
    });
    this.#isReady = (await this.#reply(STARTED)) !== null;
  }

  async kill(): Promise<void> {
    if (this.#child === null) return;
    this.#child.kill('SIGKILL');
    await once(this.#child, 'close');
  }

  async call<T>(
    method: 'execute' | 'act' | 'query' | 'status',
    ...args: unknown[]
  ): Promise<Reply<T>> {
    this.#demandHealthy();
    if (!this.#isReady) return null;
    const id = ++this.#lastId;
    // If sending fails, `close` follows.
    this.#child!.send({ id, method, args }, () => {});
    return this.#reply(id);
  }

  async #reply(id: number): Promise<Reply<never>> {
    const reply = await new Promise<Reply<never>>((resolve) => this.#waiting.set(id, resolve));
    this.#waiting.delete(id);
    this.#demandHealthy();
    return reply;
  }

  #demandHealthy(): void {
    if (this.#hasFailed) throw new Error(`device ${this.name} exited; see ${this.logFile}`);
  }
}
