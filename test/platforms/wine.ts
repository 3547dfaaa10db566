/**
 * Node.js for Windows under Wine, with a copy of the project in a path with spaces and accents. It needs Wine 10: under
 * Wine 8, V8 cannot reserve its memory.
 */
import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import {
  closeSync,
  cpSync,
  existsSync,
  mkdtempSync,
  openSync,
  readFileSync,
  rmSync,
  symlinkSync,
  utimesSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { onTestFailed, onTestFinished } from 'vitest';
import { findProgram } from '../support/browser-driver.ts';
import { ensureBuilt } from '../support/build.ts';
import { eventually } from '../support/process-cluster.ts';
import { ROOT } from '../support/source.ts';

const NODE_VERSION = '26';
const DOWNLOAD = join(ROOT, 'node_modules', '.cache', `windows-node-${NODE_VERSION}`);
const GIVEN_NODE = process.env['WINDOWS_NODE'];

export const HAS_WINE: boolean = Boolean(
  findProgram('wine') && (GIVEN_NODE ?? findProgram('micromamba')),
);

export interface WindowsProcess {
  readonly child: ChildProcess;
  /** The exit code, or null after a kill. */
  readonly ended: Promise<number | null>;
  output(): string;
  /** Rejects if the process exits before its output matches. */
  prints(pattern: RegExp): Promise<void>;
}

function windowsNode(): string {
  if (GIVEN_NODE !== undefined) return GIVEN_NODE;
  const path = join(DOWNLOAD, 'node.exe');
  if (existsSync(path)) return path;
  rmSync(DOWNLOAD, { recursive: true, force: true });
  const source = ['--platform', 'win-64', '-c', 'conda-forge', `nodejs=${NODE_VERSION}`];
  execFileSync('micromamba', ['create', '-qy', '-p', DOWNLOAD, ...source]);
  return path;
}

export class Wine {
  readonly #node = windowsNode();
  readonly #scratch = mkdtempSync(join(tmpdir(), 'quorlite-wine-'));
  /** The working directory of every process, and their directory for temporary files. */
  readonly project: string = join(this.#scratch, 'Zoë Müller', 'mes données');
  readonly #env = {
    PATH: process.env['PATH'],
    HOME: this.#scratch,
    LC_ALL: 'C.UTF-8',
    NO_COLOR: '1',
    NODE_COMPILE_CACHE: `Z:${join(this.#scratch, 'cache')}`,
    VITEST_POOL_ID: process.env['VITEST_POOL_ID'],
    CAMPAIGN_SLOT: process.env['CAMPAIGN_SLOT'],
    WINEPREFIX: join(this.#scratch, 'prefix'),
    WINEDEBUG: '-all',
    // Otherwise Wine offers to download Mono and Gecko, and adds desktop menus.
    WINEDLLOVERRIDES: 'mscoree,mshtml,winemenubuilder.exe=',
  };
  #processes = 0;

  constructor() {
    ensureBuilt();
    for (const name of [
      'package.json',
      'src',
      'wasm',
      'bench',
      'docs',
      'ui',
      'scripts',
      'test',
      'dist',
    ]) {
      const filter = (path: string): boolean => basename(path) !== 'node_modules';
      cpSync(join(ROOT, name), join(this.project, name), { recursive: true, filter });
    }
    // The build must count as newer than the copied sources, because it cannot be repeated under Wine.
    utimesSync(join(this.project, 'dist', '.built'), new Date(), new Date());
    symlinkSync(join(ROOT, 'node_modules'), join(this.project, 'node_modules'));
    const temp = `Z:${this.project.replaceAll('/', '\\')}`;
    const options = { env: this.#env, stdio: 'ignore' } as const;
    execFileSync('wine', ['winecfg', '-v', 'win10'], options);
    execFileSync(
      'wine',
      ['reg', 'add', 'HKCU\\Environment', '/v', 'TEMP', '/d', temp, '/f'],
      options,
    );
  }

  /** Starts `node.exe`, which is killed at the end of the test. */
  node(...args: string[]): WindowsProcess {
    // Node.js cannot use a Linux pipe as a standard stream.
    const log = join(this.#scratch, `${++this.#processes}.log`);
    const fd = openSync(log, 'a');
    const options = { cwd: this.project, env: this.#env };
    const child = spawn('wine', [this.#node, ...args], { ...options, stdio: ['ignore', fd, fd] });
    closeSync(fd);
    const ended = once(child, 'exit').then(([code]) => code as number | null);
    const output = (): string => readFileSync(log, 'utf8');
    onTestFailed(() => void process.stderr.write(`--- node.exe ${args.join(' ')}\n${output()}\n`));
    onTestFinished(async () => {
      child.kill('SIGKILL');
      await ended;
    });
    async function prints(pattern: RegExp): Promise<void> {
      await eventually(
        () => (child.exitCode ?? child.signalCode) !== null || pattern.test(output()),
      );
      if (!pattern.test(output())) throw new Error(`node.exe exited without printing ${pattern}`);
    }
    return { child, ended, output, prints };
  }

  /** Stops the server of this instance's own Wine prefix, and deletes its files. */
  dispose(): void {
    for (const flag of ['-k', '-w']) spawnSync('wineserver', [flag], { env: this.#env });
    rmSync(this.#scratch, { recursive: true, force: true });
  }
}
