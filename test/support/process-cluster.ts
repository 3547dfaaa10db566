/** Clusters of real `quorlite serve` processes on loopback, each with its own data directory. */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Client } from '../../src/client/contract.ts';
import type { ClusterStatus } from '../../src/node/contract.ts';
import type { ConnectOptions } from '../../src/runtime/connect.ts';
import { connect } from '../../src/runtime/servers/connect.ts';
import { ensureBuilt } from './build.ts';
import { engineUnderTest } from './engine.ts';
import { CURRENT_TEST, type TestHooks } from './test-hooks.ts';

/** The built command. */
export const MAIN: string = join(import.meta.dirname, '../../dist/node/quorlite.js');
/** Multiplies the timeouts of tests that also run under Wine, where processes start slowly. */
export const SLOWDOWN: number = process.env['WINEPREFIX'] && process.platform === 'win32' ? 8 : 1;
const POLL_MS = 20;
/** Call timeout of `patientClient`. */
const PATIENCE_MS = 60_000;
/** A node that is not ready after this time is killed. */
const HANG_MS = 120_000 * SLOWDOWN;
/** Output retained per process. */
const OUTPUT_CHARS = 200_000;

/**
 * Below the ephemeral range, where an outgoing connection could take a port before the node binds
 * it.
 */
const FIRST_PORT = 11_000;
/** Each test worker process has its own port range. */
const PORTS_PER_WORKER = 2_000;
const WORKERS = 10;
/** Concurrent jobs of the campaigns each have one worker, with the same id. */
const worker =
  Number(process.env['VITEST_POOL_ID'] ?? 0) + Number(process.env['CAMPAIGN_SLOT'] ?? 0);
const firstPort = FIRST_PORT + (worker % WORKERS) * PORTS_PER_WORKER;
let portsTaken = process.pid % PORTS_PER_WORKER;

export async function freePorts(count: number): Promise<number[]> {
  const ports: number[] = [];
  while (ports.length < count) {
    const port = firstPort + (portsTaken++ % PORTS_PER_WORKER);
    if (await isFree(port)) ports.push(port);
  }
  return ports;
}

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once('error', () => resolve(false));
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)));
  });
}

/**
 * Polls until `look` returns a value other than null, undefined or false. Only the test's timeout
 * bounds the wait.
 */
export async function eventually<T>(look: () => T | Promise<T>): Promise<NonNullable<T>> {
  for (;;) {
    const found = await look();
    if (found !== null && found !== undefined && found !== false) return found;
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
}

/** A client with a timeout long enough for a busy machine. */
export function patientClient(
  urls: string | readonly string[],
  options: ConnectOptions = {},
): Client {
  return connect(urls, { timeoutMs: PATIENCE_MS, ...options });
}

/** Running child processes. All are killed when this process exits. */
const running = new Set<ChildProcess>();
process.on('exit', () => {
  for (const child of running) child.kill('SIGKILL');
});

export interface StartOptions {
  /** Flags appended to the node's own. */
  readonly args?: readonly string[] | undefined;
  readonly env?: { readonly [name: string]: string } | undefined;
  /** Runs the node through another program, such as `nsenter -t PID -m`. */
  readonly through?: readonly string[] | undefined;
  /** Another command line that runs `quorlite`, from this start on. */
  readonly command?: readonly string[] | undefined;
}

/**
 * Most nodes in tests live for seconds, so V8 optimizes only their hottest code. The nodes
 * of `quorliteOn`, the CLI tests and the examples use V8's defaults.
 */
export const SHORT_LIVED: readonly string[] = ['--wasm-tiering-budget=50000000'];

/** The default command line for `quorlite`, on the Node.js that runs the tests. */
export const OWN_RUNTIME: readonly string[] = [process.execPath, ...SHORT_LIVED, MAIN];

/** A process's exit code, or the signal that terminated it. */
export type Ending = number | NodeJS.Signals;

/** A member of several with an API secret needs a Raft secret too. A flag overrides this one. */
function raftSecretFor(args: readonly string[], env: object): NodeJS.ProcessEnv {
  const hasSecret = args.includes('--secret-api') || 'QUORLITE_SECRET_API' in env;
  const hasPeers = args.some((arg, at) => args[at - 1] === '--nodes' && arg.includes(','));
  return hasSecret && hasPeers ? { QUORLITE_SECRET_RAFT: 'the Raft secret of test clusters' } : {};
}

/** One node's process. */
export class NodeProcess {
  readonly id: number;
  readonly url: string;
  readonly dataDir: string;
  readonly #args: readonly string[];
  #command: readonly string[];
  #child: ChildProcess | null = null;
  #ended: Promise<Ending> = Promise.resolve(0);
  readonly #listeners = new Set<() => void>();
  /** Standard output and standard error since the last start. */
  output = '';
  /** Receives all output, whereas `output` retains only the end. */
  onOutput: ((text: string) => void) | null = null;

  constructor(
    id: number,
    url: string,
    dataDir: string,
    args: readonly string[],
    command: readonly string[] = OWN_RUNTIME,
  ) {
    this.id = id;
    this.url = url;
    this.dataDir = dataDir;
    this.#args = args;
    this.#command = command;
  }

  get running(): boolean {
    return this.#child !== null;
  }

  get pid(): number {
    return this.#child?.pid ?? 0;
  }

  /** Resolves when the most recently started process has exited and its output is complete. */
  get ended(): Promise<Ending> {
    return this.#ended;
  }

  /** Starts the node and resolves when it prints that it is ready. */
  async start(options: StartOptions = {}): Promise<void> {
    this.launch(options);
    const watchdog = setTimeout(() => this.#reportHang(), HANG_MS).unref();
    await this.says(/^ready /m).finally(() => clearTimeout(watchdog));
  }

  /** A start that hangs fails only with a timeout, which does not say where the process is. */
  #reportHang(): void {
    const gdb = ['-p', String(this.pid), '-batch', '-ex', 'thread apply all backtrace 12'];
    const stacks = spawnSync('gdb', gdb, { encoding: 'utf8', timeout: HANG_MS }).stdout ?? '';
    this.#note(`\nNot ready after ${HANG_MS} ms.\n${stacks}`);
    this.signal('SIGKILL');
  }

  /** Starts the node without waiting. */
  launch({ args = [], env = {}, through = [], command }: StartOptions = {}): void {
    if (this.#child) throw new Error(`node ${this.id} runs already`);
    this.#command = command ?? this.#command;
    this.output = '';
    // The engine of this start replaces the cluster's.
    const at = args.includes('--engine') ? this.#args.indexOf('--engine') : -1;
    const fixed = this.#args.filter((_, i) => at < 0 || i < at || i > at + 1);
    const own = [...this.#command, 'serve', '--exit-with-parent', ...fixed, ...args];
    const [program, ...rest] = [...through, ...own];
    const child = spawn(program!, rest, {
      stdio: ['pipe', 'pipe', 'pipe'],
      env: { ...process.env, NO_COLOR: '1', ...raftSecretFor(own, env), ...env },
    });
    running.add(child);
    this.#child = child;
    child.stdin!.on('error', () => {});
    for (const stream of [child.stdout!, child.stderr!]) {
      stream.setEncoding('utf8').on('data', (text: string) => this.#note(text));
    }
    this.#ended = new Promise((resolve) => {
      child.once('close', (code, signal) => {
        running.delete(child);
        if (this.#child === child) this.#child = null;
        for (const listener of [...this.#listeners]) listener();
        resolve(code ?? signal ?? 0);
      });
    });
  }

  #note(text: string): void {
    this.output = (this.output + text).slice(-OUTPUT_CHARS);
    this.onOutput?.(text);
    for (const listener of [...this.#listeners]) listener();
  }

  /** Resolves when the output since the last start matches. Rejects if the process exits first. */
  says(pattern: RegExp): Promise<RegExpExecArray> {
    return new Promise((resolve, reject) => {
      const look = (): void => {
        const match = pattern.exec(this.output);
        if (match === null && this.#child !== null) return;
        this.#listeners.delete(look);
        if (match !== null) resolve(match);
        else reject(new Error(`node ${this.id} ended before it said ${pattern}:\n${this.output}`));
      };
      this.#listeners.add(look);
      look();
    });
  }

  /** Sends a signal and waits for the process to exit. */
  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<Ending | null> {
    if (!this.#child) return null;
    // On Windows, every signal kills abruptly.
    if (signal === 'SIGTERM' && process.platform === 'win32') this.#child.stdin!.end();
    else this.#child.kill(signal);
    return this.#ended;
  }

  /** Sends a signal and does not wait (SIGSTOP, SIGCONT). */
  signal(signal: NodeJS.Signals): void {
    this.#child?.kill(signal);
  }

  /** The node's view of the cluster, or null if it does not respond. */
  async status(): Promise<ClusterStatus | null> {
    try {
      const response = await fetch(`${this.url}/v1/cluster`);
      return response.ok ? ((await response.json()) as ClusterStatus) : null;
    } catch {
      return null;
    }
  }

  wipe(): void {
    rmSync(this.dataDir, { recursive: true, force: true });
  }
}

/** Several nodes that know each other. */
export class ProcessCluster {
  readonly nodes: readonly NodeProcess[];
  readonly directory: string;
  /** Extra processes that are disposed of with the cluster. */
  readonly #guests: NodeProcess[] = [];

  private constructor(nodes: readonly NodeProcess[], directory: string) {
    this.nodes = nodes;
    this.directory = directory;
  }

  /**
   * Creates a cluster of `size` nodes without starting them. `args` are flags for all nodes.
   * `commands` gives, per node, the command line that runs `quorlite` instead of the default.
   */
  static async create(
    size: number,
    args: readonly string[] = [],
    commands: readonly (readonly string[])[] = [],
    hooks: TestHooks = CURRENT_TEST,
  ): Promise<ProcessCluster> {
    ensureBuilt();
    const directory = mkdtempSync(join(tmpdir(), 'quorlite-cluster-'));
    const ports = await freePorts(size);
    const urls = ports.map((port) => `http://127.0.0.1:${port}`);
    const nodes = urls.map((url, i) => {
      const dataDir = join(directory, `node-${i + 1}`);
      const engine = args.includes('--engine') ? [] : ['--engine', engineUnderTest().id.name];
      const own = [
        '--id',
        String(i + 1),
        '--nodes',
        nodesFlag(urls),
        '--data-dir',
        dataDir,
        ...engine,
      ];
      return new NodeProcess(i + 1, url, dataDir, [...own, ...args], commands[i]);
    });
    const cluster = new ProcessCluster(nodes, directory);
    cluster.printOutputOnFailure(hooks);
    return cluster;
  }

  /** Prints the nodes' output if the running test fails. Has no effect in `beforeAll`. */
  printOutputOnFailure(hooks: TestHooks = CURRENT_TEST): void {
    try {
      hooks.onTestFailed(() => {
        for (const { id, output } of [...this.nodes, ...this.#guests]) {
          process.stderr.write(`--- node ${id}\n${output}\n`);
        }
      });
    } catch {
      // Called in a hook.
    }
  }

  get urls(): string[] {
    return this.nodes.map((node) => node.url);
  }

  /** The value of `--nodes` that all nodes have. */
  get nodesFlag(): string {
    return nodesFlag(this.urls);
  }

  /** A node with flags, and maybe a command line, of its own that is disposed of with this cluster. */
  guest(
    id: number,
    url: string,
    dataDir: string,
    args: readonly string[],
    command?: readonly string[],
  ): NodeProcess {
    const node = new NodeProcess(id, url, dataDir, args, command);
    this.#guests.push(node);
    return node;
  }

  async start(options: StartOptions = {}): Promise<void> {
    const stopped = this.nodes.filter((node) => !node.running);
    await Promise.all(stopped.map((node) => node.start(options)));
  }

  /**
   * Waits for the leader, as any responding node sees it. `but` is neither queried nor accepted as
   * leader.
   */
  async leader(but: NodeProcess | null = null): Promise<NodeProcess> {
    const others = this.nodes.filter((node) => node !== but);
    return eventually(async () => {
      for (const node of others) {
        if (!node.running) continue;
        const status = await node.status();
        const found = others.find((one) => one.id === status?.leader && one.running);
        if (found) return found;
      }
      return null;
    });
  }

  /** The nodes that do not lead. */
  async followers(): Promise<NodeProcess[]> {
    const leader = await this.leader();
    return this.nodes.filter((node) => node !== leader);
  }

  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.stop(signal)));
  }

  async dispose(): Promise<void> {
    const all = [...this.nodes, ...this.#guests];
    await Promise.all(all.map((node) => node.stop('SIGKILL')));
    rmSync(this.directory, { recursive: true, force: true });
  }
}

function nodesFlag(urls: readonly string[]): string {
  return urls.map((url, i) => `${i + 1}=${url}`).join(',');
}
