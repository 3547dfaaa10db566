/**
 * Runs the Worker of this repository on the real runtime: bundled behind the strict profile (`strict-profile.ts`), beside
 * the configuration file that people copy.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { Agent, request } from 'node:http';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { basename, join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { build } from 'esbuild';
import { PREVIOUS_SQLITE, WEB_SQLITE } from '../../scripts/instrumented-sqlite.mjs';
import { eventually, freePorts } from './process-cluster.ts';
import { ROOT } from './source.ts';
import { STRICT_PATH, type StrictReport, type StrictSettings } from './strict-contract.ts';

const MODULES = join(ROOT, 'test/runtimes/node_modules');
const WORKERD = join(MODULES, 'workerd', 'bin', 'workerd');

/** Why these tests cannot run here, or ''. */
export const MISSING_WORKERD: string = existsSync(WORKERD)
  ? ''
  : 'workerd is not installed: npm ci --prefix test/runtimes';

/** Modules of the bundle, without the previous engine. */
export const BUNDLE_FILES = ['worker.js', 'sqlite3.wasm', 'trampolines.wasm'] as const;

/** Where the .wasm modules of all engines come from. */
const { resolve: find } = createRequire(join(ROOT, 'package.json'));
const WASM = [
  WEB_SQLITE,
  PREVIOUS_SQLITE,
  join(ROOT, 'wasm/sqlite/trampolines.wasm'),
  find('sql.js/dist/sql-wasm.wasm'),
  join(ROOT, 'wasm/sqljs/bridge.wasm'),
];

/** Aliases for the package's entry points, so that test Workers import them as users do. */
const PACKAGE = {
  'quorlite/worker': join(ROOT, 'src/exports/worker.ts'),
  'quorlite/backup': join(ROOT, 'src/exports/backup.ts'),
  'quorlite/d1': join(ROOT, 'src/exports/d1.ts'),
  'quorlite/drizzle': join(ROOT, 'src/exports/drizzle.ts'),
  'quorlite/jwt': join(ROOT, 'src/exports/jwt.ts'),
  'quorlite/sqljs': join(ROOT, 'src/exports/sqljs-modules.ts'),
};

/** Scripts by source: bundled once for all Workers of this process. */
const scripts = new Map<string, Promise<Uint8Array>>();

/**
 * Puts the bundle of a Worker into `folder`: `worker.js`, and the .wasm modules that it imports, whose names it gives.
 */
export async function bundleWorker(folder: string, options: WorkerOptions = {}): Promise<string[]> {
  const source = sourceOf(options);
  const script = scripts.get(source) ?? bundleScript(source, options.flags ?? []);
  scripts.set(source, script);
  const bytes = await script;
  writeFileSync(join(folder, 'worker.js'), bytes);
  const text = new TextDecoder().decode(bytes);
  const imported = WASM.filter((path) => text.includes(`"./${basename(path)}"`));
  for (const path of imported) copyFileSync(path, join(folder, basename(path)));
  return imported.map((path) => basename(path));
}

/** The first module of a Worker. The profile comes first, because it replaces globals. */
function sourceOf(options: WorkerOptions): string {
  const { entry = 'worker/index.js', className = 'QuorliteNode', strict = {} } = options;
  const path = JSON.stringify(resolve(ROOT, entry));
  if (strict === false) return `export * from ${path}; export { default } from ${path};`;
  return `
    import { configure, strictObject, strictWorker } from './strict-profile.ts';
    import worker, { ${className} as Base } from ${path};
    configure(${JSON.stringify(strict)});
    export const ${className} = strictObject(Base);
    export default strictWorker(worker);`;
}

/** Changes the settings of a running Worker's strict profile, and returns what it has counted. */
export async function strictProfile(
  { url }: Pick<WorkerHost, 'url'>,
  changes: Partial<StrictSettings> = {},
): Promise<StrictReport> {
  const query = Object.entries(changes).map((pair) => pair.join('='));
  return (await (await fetch(`${url}${STRICT_PATH}?${query.join('&')}`)).json()) as StrictReport;
}

async function bundleScript(contents: string, flags: readonly string[]): Promise<Uint8Array> {
  const { outputFiles } = await build({
    stdin: { contents, resolveDir: import.meta.dirname },
    write: false,
    bundle: true,
    minify: true,
    format: 'esm',
    target: 'es2023',
    conditions: ['workerd'],
    alias: PACKAGE,
    loader: { '.sql': 'text' },
    external: ['cloudflare:*', ...(flags.includes('nodejs_compat') ? ['node:*'] : [])],
    logLevel: 'error',
    plugins: [
      {
        name: 'wasm as modules',
        setup(context) {
          context.onResolve({ filter: /\.wasm$/ }, ({ path }) => ({
            path: `./${basename(path)}`,
            external: true,
          }));
        },
      },
    ],
  });
  return outputFiles[0]!.contents;
}

/** Processes that still run; none outlives this one. */
const running = new Set<ChildProcess>();
process.on('exit', () => {
  for (const child of running) child.kill('SIGKILL');
});

/** Overrides for the repository's Worker. */
export interface WorkerOptions {
  /** Its first module: a file of the repository, or an absolute path. */
  readonly entry?: string;
  /** Compatibility flags, for workerd only. */
  readonly flags?: readonly string[];
  /** Class of the objects; default `QuorliteNode`. */
  readonly className?: string;
  /** Initial settings of the strict profile. False runs the Worker without it. */
  readonly strict?: Partial<StrictSettings> | false;
  readonly variables?: (url: string) => { readonly [name: string]: string };
  /** workerd evicts objects only if this is set. miniflare always evicts idle ones. */
  readonly evicts?: boolean;
  /** Bindings to R2, which miniflare alone has. They outlive `wipe`. */
  readonly buckets?: readonly string[];
  /** For miniflare only. */
  readonly compatibility?: { readonly date: string; readonly flags: readonly string[] };
}

/** A Worker with a disk of its own, on whatever runs it. */
export interface WorkerHost {
  readonly url: string;
  /** Starts or restarts the Worker on its stored data. Resolves when it responds. */
  start(): Promise<void>;
  /** Kills the runtime without notifying its objects. */
  kill(): Promise<void>;
  /** Its disk is lost. */
  wipe(): void;
  destroy(): Promise<void>;
}

/** A workerd with a disk of its own. */
export class WorkerdProcess implements WorkerHost {
  readonly folder: string = mkdtempSync(join(tmpdir(), 'quorlite-workerd-'));
  readonly url: string;
  #child: ChildProcess | null = null;
  output = '';

  private constructor(port: number) {
    this.url = `http://127.0.0.1:${port}`;
  }

  /** Bundles, and writes the configuration: the repository's own, with this port and these variables. */
  static async create(options: WorkerOptions = {}, port?: number): Promise<WorkerdProcess> {
    const made = new WorkerdProcess(port ?? (await freePorts(1))[0]!);
    mkdirSync(join(made.folder, 'data'));
    const wasm = await bundleWorker(made.folder, options);
    writeFileSync(join(made.folder, 'workerd.capnp'), configuration(made.url, wasm, options));
    return made;
  }

  async start(): Promise<void> {
    const child = spawn(WORKERD, ['serve', '--experimental', 'workerd.capnp'], {
      cwd: this.folder,
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    this.#child = child;
    running.add(child);
    child.once('exit', () => running.delete(child));
    for (const stream of [child.stdout, child.stderr]) {
      stream.setEncoding('utf8').on('data', (text: string) => {
        this.output = (this.output + text).slice(-100_000);
      });
    }
    await eventually(async () => {
      if (child.exitCode !== null) throw new Error(`workerd ended:\n${this.output}`);
      return this.get('/livez').then(
        ({ ok }) => ok,
        () => false,
      );
    });
  }

  /** Ends it without warning. */
  async kill(): Promise<void> {
    const child = this.#child;
    this.#child = null;
    if (child === null || child.exitCode !== null) return;
    const ended = new Promise((resolve) => child.once('exit', resolve));
    child.kill('SIGKILL');
    await ended;
  }

  /** Its disk is lost. */
  wipe(): void {
    rmSync(join(this.folder, 'data'), { recursive: true });
    mkdirSync(join(this.folder, 'data'));
  }

  async destroy(): Promise<void> {
    await this.kill();
    rmSync(this.folder, { recursive: true, force: true });
  }

  get(path: string, token?: string): Promise<Response> {
    return fetch(this.url + path, { headers: authorization(token) });
  }

  /** Posts JSON and returns the response, whatever its status. */
  async post(path: string, body: unknown, token?: string): Promise<Answer> {
    const response = await fetch(this.url + path, {
      method: 'POST',
      headers: { 'content-type': 'application/json', ...authorization(token) },
      body: JSON.stringify(body),
    });
    return { status: response.status, ...((await response.json()) as Omit<Answer, 'status'>) };
  }

  /**
   * Posts twice without a token, on one connection, and sends each body later than its headers.
   * Returns each status, and whether the request found the connection open.
   */
  async postSlowlyTwice(path: string): Promise<{ status: number; reused: boolean }[]> {
    const agent = new Agent({ keepAlive: true, maxSockets: 1 });
    const headers = { 'content-type': 'application/json', 'content-length': 2 };
    const results = [];
    try {
      while (results.length < 2) {
        const sent = request(this.url + path, { method: 'POST', agent, headers });
        sent.flushHeaders();
        const [[response]] = await Promise.all([
          once(sent, 'response'),
          sleep(300).then(() => sent.end('{}')),
        ]);
        await once(response.resume(), 'end');
        results.push({ status: response.statusCode, reused: sent.reusedSocket });
      }
    } finally {
      agent.destroy();
    }
    return results;
  }
}

/** The response fields that tests inspect. */
export interface Answer {
  readonly status: number;
  readonly code?: string;
  readonly detail?: string;
  readonly rows?: readonly (readonly unknown[])[];
  readonly index?: number;
}

/** The file that people copy, with what these options change. */
function configuration(url: string, wasm: readonly string[], options: WorkerOptions): string {
  const { className = 'QuorliteNode', variables, evicts = false } = options;
  const text = readFileSync(join(ROOT, 'worker/workerd.capnp'), 'utf8');
  const modules = wasm
    .filter((name) => !text.includes(name))
    .map((name) => `(name = "${name}", wasm = embed "${name}"),\n`);
  const bindings = Object.entries(variables?.(url) ?? {}).map(
    ([name, value]) => `(name = ${JSON.stringify(name)}, text = ${JSON.stringify(value)}),\n`,
  );
  const flags = options.flags ? `compatibilityFlags = ${JSON.stringify(options.flags)}, ` : '';
  return text
    .replace('127.0.0.1:8787', new URL(url).host)
    .replace('services = [', (match) => `v8Flags = ["--expose-gc"], ${match}`)
    .replace('compatibilityDate', `${flags}$&`)
    .replaceAll('"QuorliteNode"', `"${className}"`)
    .replace('preventEviction = true', `preventEviction = ${!evicts}`)
    .replace('(name = "sqlite3.wasm"', (match) => modules.join('') + match)
    .replace('bindings = [', (match) => match + bindings.join(''));
}

function authorization(token: string | undefined): Record<string, string> {
  return token === undefined ? {} : { authorization: `Bearer ${token}` };
}
