/**
 * Destroys three nodes with their disks and restores them from a real S3 server, with the commands
 * of the disaster recovery guide.
 */
import { execFile } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import { runHere } from '../../support/cli.ts';
import { fencedBlocks } from '../../support/doc-blocks.ts';
import { engineUnderTest } from '../../support/engine.ts';
import { type Moto, NO_PYTHON, startMoto } from '../../support/moto.ts';
import {
  eventually,
  MAIN,
  type NodeProcess,
  ProcessCluster,
  patientClient,
} from '../../support/process-cluster.ts';
import { numbers } from '../../support/restores.ts';

/** Samples marked to be run are covered by test/integration/docs/snippets. */
const unused = new Set(
  fencedBlocks('docs/guides/disaster-recovery.md').filter(
    ({ language, run }) => language !== 'text' && !run,
  ),
);

describe.skipIf(NO_PYTHON)('disaster recovery', { timeout: 90_000 }, () => {
  let moto: Moto;
  let cluster: ProcessCluster;
  let env: { [name: string]: string };
  let db: Client;
  let keyFile: string;
  /** Replacements for the guide's sample values. */
  const samples = new Map<string, string>();

  beforeAll(async () => {
    moto = await startMoto();
    cluster = await ProcessCluster.create(3);
    keyFile = join(cluster.directory, 'backup.key');
    const publicKey = (await runHere(['backup', 'keygen', keyFile])).stdout.trim();
    const BACKUPS = moto.to('shop');
    env = {
      ...moto.env,
      BACKUPS,
      QUORLITE_BACKUP: `${BACKUPS},publicKey=${publicKey}`,
      QUORLITE_ENGINE: engineUnderTest().id.name,
    };
    const toml = `id = 1\nnodes = "${cluster.nodesFlag}"\ndataDir = "node-1"\n`;
    writeFileSync(join(cluster.directory, 'quorlite.toml'), toml);
  });
  afterAll(async () => {
    await db?.close();
    await cluster?.dispose();
    moto?.close();
  });

  afterEach(({ task }) => {
    if (task.result?.state !== 'fail') return;
    for (const { id, output } of cluster.nodes) process.stderr.write(`--- node ${id}\n${output}\n`);
  });

  /** The guide's block that has these words. */
  function block(words: string): string {
    const found = [...unused].find(({ code }) => code.includes(words))!;
    unused.delete(found);
    return [...samples].reduce((code, [sample, real]) => code.replaceAll(sample, real), found.code);
  }

  async function paste(words: string): Promise<string> {
    const script = `quorlite() { "${process.execPath}" "${MAIN}" "$@"; }\n${block(words)}`;
    return (await promisify(execFile)('sh', ['-ec', script], { cwd: cluster.directory, env }))
      .stdout;
  }

  async function startAll(args: string[] = []): Promise<void> {
    await db?.close();
    await cluster.start({ env, args });
    db = patientClient(cluster.urls);
    await eventually(
      async () => (await db.status()).members.filter(({ voter }) => voter).length === 3,
    );
  }

  test('the restored cluster lacks exactly the writes after the restored index', async () => {
    await startAll();
    await db.execute('CREATE TABLE t (n, chance DEFAULT (random()))');
    await db.backups.flush();
    const acknowledged: { index: number; at: number }[] = [];
    let safe = 0;
    // Write until continuous backup has uploaded part of the log, then write some more.
    for (let more = 50; more > 0; more -= Number(safe > acknowledged[0]!.index)) {
      const { index } = await db.execute('INSERT INTO t (n) VALUES (?)', [acknowledged.length]);
      acknowledged.push({ index, at: Date.now() });
      safe = (await db.status()).backup!.index;
    }
    const last = await db.lock('taken last');
    await last.release();
    await db.close();
    await cluster.stop('SIGKILL');
    const [first, second, third] = cluster.nodes as [NodeProcess, NodeProcess, NodeProcess];
    first.wipe();
    second.wipe();

    const printed = await paste('backup list');
    expect(printed).toContain('matches the recorded hash');
    const restored = Number(/, index (\d+),/.exec(printed)![1]);
    expect(restored).toBeGreaterThanOrEqual(safe);
    // The third disk reappears. Its longer log must not win.
    await first.start({ env });
    third.launch({ env });
    await third.says(/connection refused.*cluster ID mismatch/);
    await third.stop('SIGKILL');
    third.wipe();
    await startAll();
    const kept = acknowledged.filter(({ index }) => index <= restored);
    expect(await numbers(db)).toEqual([...kept.keys()]);
    await using lock = await db.lock('taken first');
    expect(lock.token).toBeGreaterThan(last.token);
    const lostMs = acknowledged.at(-1)!.at - kept.at(-1)!.at;
    process.stderr.write(
      `lost ${acknowledged.length - kept.length} of ${acknowledged.length} writes, the last ${lostMs} ms\n`,
    );
  });

  test('a point-in-time restore can be undone', async () => {
    const rows = await numbers(db);
    await db.backups.flush();
    samples.set('2027-01-31T02:55Z', new Date().toISOString());
    samples.set('http://127.0.0.1:4001', (await cluster.followers())[0]!.url);
    await db.backups.flush();
    await db.execute('DELETE FROM t');
    const printed = await paste('--dry-run');
    expect(await numbers(db)).toEqual(rows);
    samples.set('48211', /to undo .* (\d+)/.exec(printed)![1]!);
    await paste('48211');
    expect(await numbers(db)).toEqual([]);
    const key = readFileSync(keyFile, 'utf8');
    await new Function('db', 'key', `return (async () => {${block('db.backups')}\n})()`)(db, key);
    expect(await numbers(db)).toEqual([]);
    // Clients connect to the leader, but an HTTP request is handled by the node that receives it.
    const response = await fetch(`${(await cluster.followers())[0]!.url}/v1/restore`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ at: samples.get('2027-01-31T02:55Z'), key }),
    });
    expect(await response.json()).toHaveProperty('undo');
    expect(await numbers(db)).toEqual(rows);
    expect(await paste('./copy')).toContain('restored  into');
    expect(await paste('backup verify')).toContain('matches the recorded hash');
    for (const { output } of cluster.nodes) expect(output).not.toContain('AGE-SECRET');
  });

  test('an empty node restores only when all are empty', async () => {
    await db.execute("INSERT INTO t (n) VALUES ('last')");
    await db.backups.flush();
    await cluster.nodes[0]!.stop('SIGKILL');
    cluster.nodes[0]!.wipe();
    expect(await paste('--if-empty')).toContain('another node still has the data');
    await cluster.stop('SIGKILL');
    for (const node of cluster.nodes) node.wipe();
    await startAll(['--backup', `restoreIfEmpty=true,privateKey=file:${keyFile}`]);
    expect((await numbers(db)).at(-1)).toBe('last');
    expect([...unused]).toEqual([]);
  });
});
