/** Applications that handle their database files (`file-program.mjs`), and the other programs on their machines. */
import { execFile, spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { describe, onTestFinished, vi } from 'vitest';
import type { NodeConfig } from '../../src/config/node-config.ts';
import { startNode } from '../../src/runtime/node/start-node.ts';
import type { RunningNode } from '../../src/runtime/servers/running-node.ts';
import { ensureBuilt } from './build.ts';
import { DriverProcess, type Variables, withDeclarations } from './driver-process.ts';
import { freePorts, MAIN } from './process-cluster.ts';
import { NODE, type ServerRuntime } from './runtimes.ts';
import { ROOT } from './source.ts';

const program = join(import.meta.dirname, 'file-program.mjs');
const REGISTER = join(ROOT, 'dist/node/register.js');

/** Its programs can call `crashAt`. */
export const WITH_CRASH_POINTS: ServerRuntime = {
  ...NODE,
  command: [process.execPath, '--require', join(import.meta.dirname, 'crash-points.cjs')],
};

/** A suite that runs applications on the built package. It also sets the timeout of its file. */
export function describeFiles(name: string, tests: () => void): void {
  ensureBuilt();
  vi.setConfig({ testTimeout: 180_000 });
  describe(name, tests);
}

export function startApplication(
  cwd: string,
  env: Variables = {},
  { name, command }: ServerRuntime = NODE,
): DriverProcess {
  const flag = name === 'node' ? '--import' : '--preload';
  return new DriverProcess({ cwd, env, program, command: [...command, flag, REGISTER] });
}

/** The same program on real SQLite. */
export function startOriginal(cwd: string): DriverProcess {
  return new DriverProcess({ cwd, program, command: [process.execPath, '--no-warnings'] });
}

/** Runs code in a new application, which then exits. */
export async function runOnce<T>(cwd: string, env: Variables, code: string): Promise<T> {
  const application = startApplication(cwd, env);
  try {
    return await application.run<T>(code);
  } finally {
    await application.end();
  }
}

/** Runs SQL with real SQLite, checks the file, and returns the values of its table or the error. */
export function withSqlite(path: string, sql: string = ''): unknown {
  const code = `const db = new (require('node:sqlite').DatabaseSync)(process.argv[1]);
    try {
      db.exec(process.argv[2]);
      const column = (sql) => db.prepare(sql).all().map((row) => Object.values(row)[0]);
      const [check] = column('PRAGMA integrity_check');
      console.log(JSON.stringify(check === 'ok' ? column('SELECT value FROM t ORDER BY rowid') : check));
    } catch (error) { console.log(JSON.stringify(error.message)); }
    db.close();`;
  const { stdout } = spawnSync(process.execPath, ['-e', code, path, sql], { encoding: 'utf8' });
  return JSON.parse(stdout);
}

/** Runs `quorlite file`, and returns what it prints. */
export function fileOutput(
  cwd: string,
  env: Variables,
  ...words: string[]
): Promise<{ stdout: string; stderr: string }> {
  // By default, `release` takes a cluster for absent after five seconds.
  const options = {
    cwd,
    env: { ...process.env, QUORLITE_TIMEOUT_MS: '30000', ...withDeclarations(env) },
  };
  return promisify(execFile)(process.execPath, [MAIN, 'file', ...words], options);
}

/** Runs `quorlite file`, and returns its result. */
export async function fileCommand<T>(cwd: string, env: Variables, ...words: string[]): Promise<T> {
  return JSON.parse((await fileOutput(cwd, env, ...words, '--json')).stdout);
}

/** A node in this process, which stops with the test. */
export async function startCluster(
  config: NodeConfig = {},
): Promise<{ node: RunningNode; env: Variables }> {
  const [port] = await freePorts(1);
  const node = await startNode({
    storage: 'memory',
    listen: `127.0.0.1:${port}`,
    log: 'silent',
    ...config,
  });
  onTestFinished(() => node.shutdown());
  await node.client.ready();
  return { node, env: { QUORLITE_URL: node.url } };
}
