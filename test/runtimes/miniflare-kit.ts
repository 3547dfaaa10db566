/** Runs a Worker through miniflare, which is what `wrangler dev` runs: on one port and one disk, from start to start. */
import { once } from 'node:events';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { WebSocket } from 'ws';
import { type Miniflare, startMiniflare } from '../support/miniflare.ts';
import { freePorts } from '../support/process-cluster.ts';
import { bundleWorker, type WorkerHost, type WorkerOptions } from '../support/workerd-kit.ts';

/** Why these tests cannot run here, or ''. */
export const MISSING_MINIFLARE: string = existsSync(
  join(import.meta.dirname, 'node_modules', 'miniflare'),
)
  ? ''
  : 'miniflare is not installed: npm ci --prefix test/runtimes';

/** A Worker with a disk of its own. */
export class MiniflareWorker implements WorkerHost {
  readonly url: string;
  readonly #folder: string;
  readonly #options: WorkerOptions;
  /** Its .wasm modules. */
  readonly #wasm: readonly string[];
  #running: Miniflare | null = null;
  #inspectorPort: number | undefined;
  /** The process of the runtime, once it runs. */
  pid = 0;

  private constructor(
    folder: string,
    port: number,
    options: WorkerOptions,
    wasm: readonly string[],
  ) {
    this.#folder = folder;
    this.#wasm = wasm;
    this.#options = options;
    this.url = `http://127.0.0.1:${port}`;
  }

  static async create(options: WorkerOptions = {}): Promise<MiniflareWorker> {
    const [port] = await freePorts(1);
    const folder = mkdtempSync(join(tmpdir(), 'quorlite-miniflare-'));
    const wasm = await bundleWorker(folder, options);
    return new MiniflareWorker(folder, port!, options, wasm);
  }

  /** Starts it; resolves when it takes requests. `liveBytes` needs the inspector. */
  async start({ inspector = false } = {}): Promise<void> {
    const folder = this.#folder;
    const variables = this.#options.variables?.(this.url);
    [this.#inspectorPort] = await freePorts(inspector ? 1 : 0);
    this.#running = startMiniflare({
      port: Number(new URL(this.url).port),
      inspectorPort: this.#inspectorPort,
      modules: [
        { type: 'ESModule', path: join(folder, 'worker.js') },
        ...this.#wasm.map((name) => ({ type: 'CompiledWasm', path: join(folder, name) })),
      ],
      modulesRoot: folder,
      compatibilityDate: this.#options.compatibility?.date ?? '2026-04-01',
      compatibilityFlags: this.#options.compatibility?.flags,
      bindings: { QUORLITE_LOG: 'silent', ...variables },
      durableObjects: {
        QUORLITE: { className: this.#options.className ?? 'QuorliteNode', useSQLite: true },
      },
      r2Buckets: this.#options.buckets,
      resourcePersistencePath: join(folder, 'data'),
    });
    await this.#running.ready;
    this.pid = workerdOf(new URL(this.url).host);
  }

  /** One of its `buckets`, while it runs. */
  bucket(binding: string): Promise<unknown> {
    return this.#running!.getR2Bucket(binding);
  }

  /** Kills the runtime without notifying its objects. */
  async kill(): Promise<void> {
    const running = this.#running;
    this.#running = null;
    if (this.pid > 0) process.kill(this.pid, 'SIGKILL');
    this.pid = 0;
    await running?.dispose();
  }

  /** Its disk is lost. */
  wipe(): void {
    rmSync(join(this.#folder, 'data', 'do'), { recursive: true });
  }

  async destroy(): Promise<void> {
    await this.kill();
    rmSync(this.#folder, { recursive: true, force: true });
  }

  /** The isolate's heap and buffers after a garbage collection. Resident memory also counts garbage, which varies. */
  async liveBytes(): Promise<number> {
    const socket = new WebSocket(`ws://127.0.0.1:${this.#inspectorPort}/core:user:`);
    await once(socket, 'open');
    async function call(id: number, method: string) {
      socket.send(JSON.stringify({ id, method }));
      for (;;) {
        const message = JSON.parse((await once(socket, 'message'))[0]);
        if (message.id === id) return message.result;
      }
    }
    await call(1, 'HeapProfiler.collectGarbage');
    const { usedSize, backingStorageSize } = await call(2, 'Runtime.getHeapUsage');
    socket.close();
    await once(socket, 'close');
    return usedSize + backingStorageSize;
  }

  /** Bytes of memory that the runtime has. */
  residentBytes(): number {
    return this.#memory('VmRSS');
  }

  /** The most that it had. */
  peakBytes(): number {
    return this.#memory('VmHWM');
  }

  #memory(name: string): number {
    const status = readFileSync(`/proc/${this.pid}/status`, 'utf8');
    return Number(new RegExp(`${name}:\\s+(\\d+) kB`).exec(status)![1]) * 1024;
  }
}

/** The child of this process that is the workerd which listens at `host`; 0 where there is no `/proc`. */
function workerdOf(host: string): number {
  if (!existsSync('/proc/self/task')) return 0;
  const children = readdirSync('/proc/self/task').flatMap((task) =>
    readFileSync(`/proc/self/task/${task}/children`, 'utf8').split(' ').filter(Boolean),
  );
  const found = children.find((pid) => {
    const command = readFileSync(`/proc/${pid}/cmdline`, 'utf8');
    return command.includes('workerd') && command.includes(host);
  });
  return Number(found ?? 0);
}
