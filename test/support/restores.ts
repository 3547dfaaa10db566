/** In-process nodes that back up to a directory, and helpers that run the CLI on them. */
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import type { Client } from '../../src/client/contract.ts';
import type { BackupConfig } from '../../src/config/backup-config.ts';
import type { NodeConfig } from '../../src/config/node-config.ts';
import { startNode } from '../../src/runtime/node/start-node.ts';
import type { RestoredFolder } from '../../src/runtime/servers/restore-folder.ts';
import type { RunningNode } from '../../src/runtime/servers/running-node.ts';
import { type CommandResult, runHere } from './cli.ts';

/** The folders of one test. */
export class Site {
  readonly folder: string = mkdtempSync(join(tmpdir(), 'quorlite-restore-'));
  readonly backups: string = join(this.folder, 'backups');

  constructor() {
    onTestFinished(() => rmSync(this.folder, { recursive: true, force: true }));
  }

  path(...names: string[]): string {
    return join(this.folder, ...names);
  }

  /** Starts a node in the directory `name`. With `backup`, it uploads only on request. */
  async start(
    name: string,
    backup?: Partial<BackupConfig>,
    more: NodeConfig = {},
  ): Promise<RunningNode> {
    const pace = backup?.continuous === false ? { cron: 'off' } : { interval: '1h' };
    const backups = backup && { backup: { to: this.backups, ...pace, ...backup } };
    const node = await startNode({
      dataDir: this.path(name),
      log: 'silent',
      sync: 'os',
      ...backups,
      ...more,
    });
    onTestFinished(() => node.shutdown());
    await node.client.ready();
    return node;
  }

  /** Starts an unrelated cluster with the same store. It could not bootstrap with it. */
  async startBeside(name: string, more: NodeConfig = {}): Promise<RunningNode> {
    await (await this.start(name, undefined, more)).shutdown();
    return this.start(name, {}, more);
  }

  /** The node `old`, whose first backup has the empty table `t`. */
  async begin(backup: Partial<BackupConfig> = {}, more: NodeConfig = {}): Promise<RunningNode> {
    const node = await this.start('old', backup, more);
    await node.client.execute(
      'CREATE TABLE t (n, chance DEFAULT (random()), at DEFAULT CURRENT_TIMESTAMP)',
    );
    await node.client.backups.flush();
    return node;
  }

  restore(name: string, ...flags: (string | number)[]): Promise<CommandResult> {
    return runHere([
      'restore',
      '--from',
      this.backups,
      '--data-dir',
      this.path(name),
      ...flags.map(String),
    ]);
  }

  /** A restore that has to succeed. */
  async restored(name: string, ...flags: (string | number)[]): Promise<RestoredFolder> {
    const { stdout, stderr } = await this.restore(name, '--json', ...flags);
    expect(stderr).toBe('');
    return JSON.parse(stdout);
  }

  /** The keys of stored log segments or full backup parts, ascending. */
  keys(kind: 'log' | 'parts'): string[] {
    const all = readdirSync(this.backups, { recursive: true, encoding: 'utf8' });
    return all.filter((key) => new RegExp(`/${kind}/[^/]+/\\d+$`).test(key)).sort();
  }

  /** Flips a bit of an object, counted from its end if negative. */
  damage(key: string, at: number = -5): void {
    const bytes = readFileSync(join(this.backups, key));
    bytes[(at + bytes.length) % bytes.length]! ^= 1;
    writeFileSync(join(this.backups, key), bytes);
  }
}

/** Inserts a row and backs it up; resolves to its index. */
export async function insert(db: Client, n: number): Promise<number> {
  const { index } = await db.execute('INSERT INTO t (n) VALUES (?)', [n]);
  await db.backups.flush();
  return index;
}

/** The values that `insert` has written. */
export async function numbers(db: Client): Promise<unknown[]> {
  return (await db.queryRaw('SELECT n FROM t')).rows.flat();
}
