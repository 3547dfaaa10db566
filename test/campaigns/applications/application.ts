/** What the tests need to know about an application, and a running instance of it. */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { onTestFailed, onTestFinished } from 'vitest';
import { eventually, freePorts } from '../../support/process-cluster.ts';

export type Environment = Readonly<Record<string, string>>;

/** Records of the application, each with a title. */
export interface Records {
  create(title: string): Promise<void>;
  titles(): Promise<string[]>;
}

export interface Application {
  /** The directory of its package.json. */
  readonly name: string;
  /** Its SQLite files, as the value of `QUORLITE_REPLICATED_FILES`. */
  readonly databases: string;
  /** A module that runs after `quorlite file release`, if the manual names a further step for leaving. */
  readonly leave?: string;
  /** Installs what npm cannot, or builds the application. */
  download?(): void;
  /** The files of its project. */
  readonly files?: Readonly<Record<string, string>>;
  /** The symbolic links of its project, with their targets. */
  readonly links?: Readonly<Record<string, string>>;
  /** Files that are written before each start, for settings that have no environment variable. */
  settings?(ports: readonly number[]): Readonly<Record<string, string>>;
  /** Arguments of Node.js that create the schema, if the server does not. */
  readonly install?: readonly string[];
  readonly start: readonly string[];
  /** Returns 200 when the application is ready. */
  readonly readyPath: string;
  /** Set if it can run as several instances: the settings that it then needs. */
  readonly sharing?: Environment;
  environment(directory: string, ports: readonly number[]): Environment;
  /** Creates the first user, and whatever else `Records` needs. */
  setUp(url: string): Promise<void>;
  logIn(url: string): Promise<Records>;
}

export const EMAIL = 'admin@example.com';
export const PASSWORD = 'A-password-1234';

const START_TIMEOUT_MS = 400_000;
const OUTPUT_CHARS = 20_000;

/** The preloaded module that selects the driver. */
export const DRIVERS = {
  quorlite: new URL('../../../dist/node/register.js', import.meta.url).href,
  original: new URL('./original-drivers.mjs', import.meta.url).href,
};

/** The value of `NODE_OPTIONS` that keeps a program on this machine. */
export const LOOPBACK_ONLY: string = `--import ${new URL('./loopback-only.mjs', import.meta.url).href}`;

/** No install script runs, so no SQLite addon is compiled or downloaded. */
export function install({ name, download }: Application): void {
  const cwd = join(import.meta.dirname, name);
  const args = ['install', '--ignore-scripts', '--no-package-lock', '--no-audit', '--no-fund'];
  if (!existsSync(join(cwd, 'node_modules', '.package-lock.json'))) run(cwd, 'npm', args);
  download?.();
}

/** Runs a command of an installation. */
export function run(
  cwd: string,
  command: string,
  args: readonly string[],
  env: Environment = {},
): void {
  execFileSync(command, args, { cwd, env: { ...process.env, ...env }, stdio: 'pipe' });
}

export function writeFiles(directory: string, files: Readonly<Record<string, string>> = {}): void {
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, name)), { recursive: true });
    writeFileSync(join(directory, name), text);
  }
}

/** Rejects unless the status is 2xx. A plain object is sent as JSON. */
export async function request(
  url: string,
  headers: Environment = {},
  body?: object,
): Promise<Response> {
  const isJson = body !== undefined && !(body instanceof Uint8Array);
  const response = await fetch(url, {
    method: body === undefined ? 'GET' : 'POST',
    headers: { ...(isJson && { 'content-type': 'application/json' }), ...headers },
    body: isJson ? JSON.stringify(body) : ((body as Uint8Array<ArrayBuffer>) ?? null),
  });
  if (!response.ok) throw new Error(`${url}: ${response.status} ${await response.text()}`);
  return response;
}

/** The member `data` of a JSON response. */
export async function dataOf<T>(response: Promise<Response>): Promise<T> {
  return ((await (await response).json()) as { data: T }).data;
}

/** One copy of an application, with its own working directory. It is removed when the test ends. */
export class Instance {
  readonly directory: string = mkdtempSync(join(tmpdir(), 'quorlite-application-'));
  url = '';
  /** The end of what its processes have printed. */
  output = '';
  readonly #application: Application;
  #child: ChildProcess | null = null;

  constructor(application: Application) {
    this.#application = application;
    const modules = join(import.meta.dirname, application.name, 'node_modules');
    symlinkSync(modules, join(this.directory, 'node_modules'));
    writeFiles(this.directory, application.files);
    for (const [name, target] of Object.entries(application.links ?? {}))
      symlinkSync(target, join(this.directory, name));
    onTestFailed(() => void process.stderr.write(`--- ${application.name}\n${this.output}\n`));
    onTestFinished(async () => {
      await this.stop('SIGKILL');
      rmSync(this.directory, { recursive: true, force: true, maxRetries: 5 });
    });
  }

  /** Installs the schema, starts the server, and creates the first user. */
  async firstStart(driver: string, env: Environment = {}): Promise<void> {
    const { install } = this.#application;
    if (install !== undefined) {
      const [code] = await once(await this.#spawn(install, driver, env), 'exit');
      if (code !== 0) throw new Error(`the installation ended with ${code}`);
    }
    await this.start(driver, env);
    await this.#application.setUp(this.url);
  }

  async start(driver: string, env: Environment = {}): Promise<void> {
    const { start, readyPath } = this.#application;
    await this.#spawn(start, driver, env);
    const deadline = Date.now() + START_TIMEOUT_MS;
    await eventually(async () => {
      if (Date.now() > deadline) throw new Error('the application did not become ready');
      if (this.#child === null) throw new Error('the application ended before it was ready');
      await new Promise((resolve) => setTimeout(resolve, 500));
      return request(this.url + readyPath).catch(() => null);
    });
  }

  logIn(): Promise<Records> {
    return this.#application.logIn(this.url);
  }

  /** Signals the application and the processes that it has started. Returns false unless it has exited by itself. */
  async stop(signal: NodeJS.Signals): Promise<boolean> {
    if (this.#child === null) return false;
    const exited = once(this.#child, 'exit');
    process.kill(-this.#child.pid!, signal);
    const [code] = await exited;
    return code !== null;
  }

  async #spawn(args: readonly string[], driver: string, env: Environment): Promise<ChildProcess> {
    const ports = await freePorts(2);
    const { directory } = this;
    this.url = `http://127.0.0.1:${ports[0]}`;
    writeFiles(this.directory, this.#application.settings?.(ports));
    const child = spawn(process.execPath, ['--import', driver, ...args], {
      cwd: directory,
      detached: true,
      stdio: ['ignore', 'pipe', 'pipe'],
      env: {
        PATH: process.env['PATH'],
        HOME: directory,
        NO_COLOR: '1',
        DO_NOT_TRACK: '1',
        NODE_ENV: 'production',
        NODE_OPTIONS: LOOPBACK_ONLY,
        ...this.#application.environment(directory, ports),
        ...env,
      },
    });
    for (const stream of [child.stdout, child.stderr]) {
      stream.setEncoding('utf8').on('data', (text: string) => {
        this.output = (this.output + text).slice(-OUTPUT_CHARS);
      });
    }
    this.#child = child;
    return child.once('exit', () => {
      this.#child = null;
    });
  }
}
