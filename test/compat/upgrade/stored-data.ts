/** Opens the data that earlier releases wrote, from the archives in `stored`. */
import { execFile, execFileSync } from 'node:child_process';
import { cpSync, existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import type { NodeConfig } from '../../../src/exports/index.ts';
import { FEATURE_LEVELS } from '../../../src/wire/feature-level.ts';
import type { SqlValue } from '../../../src/wire/value.ts';
import { SQLITE_HASH } from '../../../wasm/load/sqlite-hash.ts';
import { startBuiltCluster } from '../../support/built-cluster.ts';
import {
  eventually,
  MAIN,
  ProcessCluster,
  patientClient,
  SHORT_LIVED,
} from '../../support/process-cluster.ts';
import { clockFlags, OPENED_AT, shiftClock } from './clock.ts';

/** The rows of each query, with bytes as `x'…'` and large integers as digits and an `n`. */
export interface Queries {
  readonly [sql: string]: readonly { readonly [column: string]: unknown }[];
}

export const SECRET_API = 'released-data-api-secret';
const SECRET_RAFT = 'released-data-raft-secret';
export const SECRET_FLAGS: readonly string[] = [
  '--secret-api',
  SECRET_API,
  '--secret-raft',
  SECRET_RAFT,
];
const COMMAND = [process.execPath, ...SHORT_LIVED, ...clockFlags(OPENED_AT), MAIN];

export function plain(value: SqlValue): unknown {
  if (typeof value === 'bigint') return `${value}n`;
  if (value instanceof Uint8Array) return `x'${Buffer.from(value).toString('hex')}'`;
  return value;
}

export async function expectRows(client: Client, queries: Queries): Promise<void> {
  for (const [sql, rows] of Object.entries(queries)) {
    const shown = (await client.query(sql)).map((row) =>
      Object.fromEntries(Object.entries(row).map(([name, value]) => [name, plain(value)])),
    );
    expect(shown, sql).toEqual(rows);
  }
}

export async function upgradedClient(urls: readonly string[]): Promise<Client> {
  const client = patientClient(urls, { token: SECRET_API });
  onTestFinished(() => client.close());
  await eventually(
    async () => (await client.cluster.status()).features?.level === FEATURE_LEVELS[1],
  );
  await eventually(async () =>
    (await client.cluster.status()).engines?.current.endsWith(SQLITE_HASH),
  );
  return client;
}

/** A cluster on a copy of each data directory, which has not started yet. */
export async function clusterOn(directories: readonly string[]): Promise<ProcessCluster> {
  const commands = directories.map(() => COMMAND);
  const cluster = await ProcessCluster.create(directories.length, SECRET_FLAGS, commands);
  onTestFinished(() => cluster.dispose());
  for (const [i, directory] of directories.entries()) {
    cpSync(directory, cluster.nodes[i]!.dataDir, { recursive: true });
  }
  return cluster;
}

/** Starts a process on a copy of each data directory, and waits for the newest feature level and engine. */
export async function startProcessesOn(
  directories: readonly string[],
): Promise<[Client, readonly string[], ProcessCluster]> {
  const cluster = await clusterOn(directories);
  await cluster.start();
  return [await upgradedClient(cluster.urls), cluster.urls, cluster];
}

/** The same for one node in this process, whose clock is shifted until the test ends. */
export async function startOn(
  directory: string,
  config: NodeConfig = {},
): Promise<[Client, readonly string[]]> {
  const dataDir = mkdtempSync(join(tmpdir(), 'quorlite-stored-'));
  onTestFinished(shiftClock(OPENED_AT));
  onTestFinished(() => rmSync(dataDir, { recursive: true }));
  cpSync(directory, dataDir, { recursive: true });
  const secrets = { secretApi: SECRET_API, secretRaft: SECRET_RAFT };
  const { urls, dispose } = await startBuiltCluster([{ dataDir, ...secrets, ...config }]);
  onTestFinished(dispose);
  return [await upgradedClient(urls), urls];
}

/** Restores the backup in `folder`, checks it against the hash that the release recorded, and returns the data directory. */
export function restoreBackup(
  folder: string,
  minIndex: number,
  flags: readonly string[] = [],
): string {
  const restored = join(folder, 'restored');
  const key = join(folder, 'backup.key');
  const source = ['--from', join(folder, 'backups'), ...(existsSync(key) ? ['--key', key] : [])];
  const target = ['--data-dir', restored, '--without-webhooks', '--with-tokens', '--json'];
  const args = [...COMMAND.slice(1), 'restore', ...source, ...target, ...flags];
  const report = JSON.parse(execFileSync(process.execPath, args, { encoding: 'utf8' }));
  expect(report.index).toBeGreaterThanOrEqual(minIndex);
  expect(report.verifiedIndex).toBe(report.index);
  return restored;
}

/** Runs `code` in `cwd`, where `db` is a drop-in driver's connection to `app.db`. Returns the JSON that it prints. */
export async function runDriver(
  cwd: string,
  code: string,
  variables: object = {},
): Promise<unknown> {
  const driver = new URL('../../../dist/node/better-sqlite3.js', import.meta.url);
  const program = `
    import Database from ${JSON.stringify(driver)};
    const db = new Database('app.db');
    ${code}`;
  writeFileSync(join(cwd, 'program.mjs'), program);
  const env = { ...process.env, QUORLITE_REPLICATED_FILES: 'app.db', ...variables };
  const { stdout } = await promisify(execFile)(process.execPath, ['program.mjs'], { cwd, env });
  return JSON.parse(stdout);
}
