/** Tracks the processes and temporary directories of a comparison, and removes them on exit. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePort } from '../support/free-port.mjs';

const START_MS = 30_000;
const children = [];
const folders = [];
const cleanups = [];

/** A required tool is not installed. The system is reported as not measured. */
export class Missing extends Error {}

/** Throws `Missing` unless `program` can be started. */
export function requireProgram(program, remedy) {
  if (spawnSync(program, ['--version']).error) throw new Missing(`no ${program}: ${remedy}`);
}

export function launch(program, args, options) {
  const stdio = ['pipe', 'pipe', 'inherit'];
  const child = spawn(program, args.map(String), { stdio, ...options });
  children.push(child);
  return child;
}

/** Registers how to stop a process that is not a child. */
export function atEnd(cleanup) {
  cleanups.push(cleanup);
}

export function newFolder() {
  folders.push(mkdtempSync(join(process.env.BENCH_DIR ?? tmpdir(), 'quorlite-peers-')));
  return folders.at(-1);
}

export async function freePorts(count) {
  const ports = new Set();
  while (ports.size < count) ports.add(await freePort());
  return [...ports];
}

/** Returns ports that lead to `ports`, and add `ms` to each round trip. */
export async function delayed(ports, ms) {
  const script = join(import.meta.dirname, 'delay-relay.mjs');
  const [line] = await once(launch(process.execPath, [script, ms, ...ports]).stdout, 'data');
  return JSON.parse(line);
}

export async function untilOk(url) {
  const until = performance.now() + START_MS;
  while (!(await fetch(url).catch(() => null))?.ok) {
    if (performance.now() > until) throw new Error(`${url} is not ok after ${START_MS} ms`);
    await sleep(50);
  }
}

/** Kills all launched processes and deletes the directories. */
export function endAll() {
  for (const child of children.splice(0)) child.kill('SIGKILL');
  for (const cleanup of cleanups.splice(0).reverse()) {
    try {
      cleanup();
    } catch {
      // It has already stopped.
    }
  }
  for (const folder of folders.splice(0)) {
    rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
  }
}

process.on('exit', endAll);
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(1));
