/** A Next.js project that is built once. Each instance serves that build from its own working directory. */
import { rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { DRIVERS, type Environment, LOOPBACK_ONLY, run, writeFiles } from './application.ts';

export const NO_TELEMETRY: Environment = { NEXT_TELEMETRY_DISABLED: '1' };

export class NextProject {
  readonly directory: string;
  /** The arguments of Node.js that start the server. */
  readonly start: readonly string[];
  /** The source of the options that next.config.js needs. Turbopack follows no link out of its root. */
  readonly config: string;
  readonly #cli: string;

  constructor(name: string) {
    const root = join(import.meta.dirname, name);
    // Git and TypeScript both skip this path.
    this.directory = join(root, 'dist', '.project');
    this.#cli = join(root, 'node_modules/next/dist/bin/next');
    this.start = [this.#cli, 'start', this.directory, '--hostname', '127.0.0.1'];
    this.config = JSON.stringify({ turbopack: { root }, outputFileTracingRoot: root });
  }

  /** Runs the commands `before` and `next build` under the preload, unless they have run since Quorlite was built. */
  build(
    files: Readonly<Record<string, string>>,
    settings: Environment = {},
    ...before: (readonly string[])[]
  ): void {
    const { directory } = this;
    const builtAt = statSync(join(directory, 'built'), { throwIfNoEntry: false })?.mtimeMs ?? 0;
    if (builtAt > statSync(new URL(DRIVERS.quorlite)).mtimeMs) return;
    rmSync(directory, { recursive: true, force: true });
    writeFiles(directory, { 'package.json': '{ "type": "module" }', ...files });
    const env = {
      ...NO_TELEMETRY,
      ...settings,
      NODE_ENV: 'production',
      NODE_OPTIONS: LOOPBACK_ONLY,
    };
    for (const args of [...before, [this.#cli, 'build']])
      run(directory, process.execPath, ['--import', DRIVERS.quorlite, ...args], env);
    writeFiles(directory, { built: '' });
  }
}
