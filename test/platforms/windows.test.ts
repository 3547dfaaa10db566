/** Node.js for Windows under Wine, which emulates Windows' paths, file sharing rules and processes. */
import { createHash } from 'node:crypto';
import { beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { freePorts, ProcessCluster, patientClient } from '../support/process-cluster.ts';
import { HAS_WINE, Wine } from './wine.ts';
import { writeNumbers } from './workload.ts';

const CLI = 'dist\\node\\quorlite.js';

/** Test files of other tiers that run unchanged. */
const SUITES = [
  'src/runtime/servers/directory-entries',
  'src/storage/log-store',
  'src/storage/snapshot-store',
  'src/storage/page-backing/file.slow',
  'src/runtime/node/start-node',
  'test/integration/devices/offline/node',
  'test/integration/faults/kill',
  'test/integration/faults/damaged',
];

describe.skipIf(!HAS_WINE)('Windows under Wine', { timeout: 1_800_000 }, () => {
  let wine: Wine;
  beforeAll(() => {
    wine = new Wine();
    return () => wine.dispose();
  });

  async function run(...args: string[]): Promise<string> {
    const { ended, output } = wine.node(...args);
    expect(await ended).toBe(0);
    return output();
  }

  test('temporary files are in a path with spaces and accents', async () => {
    expect(await run('-p', 'os.tmpdir()')).toMatch(/\\Zoë Müller\\mes données$/m);
  });

  test.for(SUITES)('%s passes', async (name, { annotate }) => {
    const output = await run('test/platforms/run-test-file.mjs', `${name}.test.ts`);
    const summary = /^[1-9]\d* passed on win32$/m.exec(output);
    expect(summary).not.toBeNull();
    await annotate(summary![0]);
  });

  test('quorlite dev stops gracefully at Ctrl-C, and its backup can be restored', async () => {
    const [port] = await freePorts(3);
    const url = `http://127.0.0.1:${port}`;
    // With this interval, only a graceful shutdown uploads the last write.
    const dev = wine.node(CLI, 'dev', `--port=${port}`, '--backup=backups,interval=1h');
    await dev.prints(/Ctrl-C stops all nodes/);
    await run(CLI, 'backup', 'create', url);
    const db = patientClient(url);
    await db.execute("CREATE TABLE t AS SELECT 'été' AS x").finally(() => db.close());
    // Wine turns this signal into Ctrl-C.
    dev.child.kill('SIGINT');
    expect(await dev.ended).toBe(0);

    const serve = ['serve', `--listen=127.0.0.1:${port}`, '--data-dir=restored'];
    await wine.node(CLI, ...serve, '--backup=backups,restoreIfEmpty=true').prints(/^ready /m);
    const restored = patientClient(url);
    onTestFinished(() => restored.close());
    expect(await restored.query('SELECT x FROM t')).toEqual([{ x: 'été' }]);
  });

  test("a driver's mirror does not change while another SQLite has it open", async () => {
    const declare = `process.env.QUORLITE_REPLICATED_FILES = 'mirror.db';`;
    const open = `${declare} const db = new (require('node:sqlite').DatabaseSync)('mirror.db');`;
    const driver = ['--import', './dist/node/register.js', '-e'];
    await run(
      ...driver,
      `${open} db.exec('CREATE TABLE t (n); INSERT INTO t VALUES (1)'); db.close()`,
    );
    const print = `console.log('sum', db.prepare('SELECT sum(n) AS n FROM t').get().n);`;
    const reader = wine.node(
      '-e',
      `${open} db.exec('BEGIN'); ${print} setInterval(() => {}, 1000)`,
    );
    await reader.prints(/sum 1/);
    const read = `${declare} try { fs.readFileSync('mirror.db') } catch (error) { console.log(error.message) }`;
    const insert = `${open} db.exec('INSERT INTO t VALUES (2)'); ${read}`;
    expect(await run(...driver, insert)).toContain('another program is reading');
    reader.child.kill('SIGKILL');
    await reader.ended;
    expect(await run(...driver, read)).not.toContain('another program');
    expect(await run('-e', open + print)).toContain('sum 3');
  });

  test('a Windows node and two Linux nodes keep the same database across kills', async () => {
    const cluster = await ProcessCluster.create(3);
    onTestFinished(() => cluster.dispose());
    const serve = [CLI, 'serve', '--id=3', `--nodes=${cluster.nodesFlag}`, '--data-dir=mixed'];
    const windows = wine.node(...serve);
    const [first, second] = cluster.nodes;
    await Promise.all([first!.start(), second!.start(), windows.prints(/^ready /m)]);
    const db = patientClient(cluster.urls);
    onTestFinished(() => db.close());
    await writeNumbers(db);
    windows.child.kill('SIGKILL');
    await windows.ended;
    await db.execute("INSERT INTO results VALUES ('without Windows')");
    await wine.node(...serve).prints(/^ready /m);
    await expect
      .poll(async () => (await db.status()).members.filter(({ voter }) => voter).length)
      .toBe(3);
    await first!.stop('SIGKILL');
    await db.execute("INSERT INTO results VALUES ('Windows is in the majority')");
    await first!.start();
    const hashes = await Promise.all(cluster.urls.map(exportHash));
    expect(hashes).toEqual([hashes[0], hashes[0], hashes[0]]);
  });
});

async function exportHash(url: string): Promise<string> {
  const response = await fetch(`${url}/v1/export?consistency=linearizable`);
  expect(response.status).toBe(200);
  return createHash('sha256')
    .update(new Uint8Array(await response.arrayBuffer()))
    .digest('hex');
}
