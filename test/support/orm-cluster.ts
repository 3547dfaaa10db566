/**
 * A three-node cluster per test file, a directory that resembles a user's project, and the ORMs'
 * tools.
 */
import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll } from 'vitest';
import type { Client } from '../../src/client/contract.ts';
import { ensureBuilt } from './build.ts';
import { ProcessCluster, patientClient } from './process-cluster.ts';
import { ROOT } from './source.ts';

export const MINIFLARE = join(ROOT, 'test', 'runtimes', 'node_modules', 'miniflare');
export const MODULES = join(ROOT, 'test/compat/orms/node_modules');

/**
 * Disables Prisma's update check and telemetry. Naming an engine binary prevents its download;
 * `generate` never runs it.
 */
const OFFLINE = { CHECKPOINT_DISABLE: '1', PRISMA_SCHEMA_ENGINE_BINARY: process.execPath, CI: '1' };

export class Project {
  cluster!: ProcessCluster;
  client!: Client;
  folder = '';

  /** Writes a file of the project, and gives its path. */
  write(name: string, text: string): string {
    const path = join(this.folder, name);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, text);
    return path;
  }

  async node(...args: string[]): Promise<string> {
    const options = { cwd: this.folder, env: { ...process.env, ...OFFLINE, HOME: this.folder } };
    return (await promisify(execFile)(process.execPath, args, options)).stdout;
  }

  tool(name: string, ...args: string[]): Promise<string> {
    return this.node(join(MODULES, '.bin', name), ...args);
  }

  /** For a file's last test: two nodes are left. */
  async killLeader(): Promise<void> {
    await (await this.cluster.leader()).stop('SIGKILL');
  }
}

export function useProject(nodes: number = 3): Project {
  const project = new Project();
  beforeAll(async () => {
    project.folder = mkdtempSync(join(tmpdir(), 'quorlite-orms-'));
    project.write('package.json', '{"private": true, "type": "module"}');
    const modules = join(project.folder, 'node_modules');
    mkdirSync(modules);
    symlinkSync(ROOT, join(modules, 'quorlite'));
    for (const name of ['drizzle-orm', 'kysely']) {
      symlinkSync(join(ROOT, 'node_modules', name), join(modules, name));
    }
    for (const name of ['@prisma', 'prisma']) symlinkSync(join(MODULES, name), join(modules, name));
    if (nodes === 0) return ensureBuilt();
    project.cluster = await ProcessCluster.create(nodes);
    await project.cluster.start();
    project.client = patientClient(project.cluster.urls);
  });
  afterAll(async () => {
    await project.client?.close();
    await project.cluster?.dispose();
    rmSync(project.folder, { recursive: true, force: true });
  });
  return project;
}

/** Runs `count` calls concurrently. */
export function together<T>(count: number, call: (i: number) => T): Promise<Awaited<T>[]> {
  return Promise.all(Array.from({ length: count }, (_, i) => call(i)));
}

/** Returns a function whose calls resolve once it has been called `count` times. */
export function barrier(count: number): () => Promise<void> {
  let release!: () => void;
  const released = new Promise<void>((resolve) => (release = resolve));
  let left = count;
  return () => {
    if (--left === 0) release();
    return released;
  };
}
