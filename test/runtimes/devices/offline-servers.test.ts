/** Tests offline mode on the other server runtimes; `test/integration/devices/offline/node.test.ts` covers Node.js. */

import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { startNode } from '../../../src/runtime/node/start-node.ts';
import { ensureBuilt } from '../../support/build.ts';
import { freePorts } from '../../support/process-cluster.ts';
import { SERVER_RUNTIMES } from '../../support/runtimes.ts';
import { ROOT } from '../../support/source.ts';

const IDS = 'SELECT id FROM todos ORDER BY rowid';

/** Runs the step in `argv`, prints its result, and is killed without a shutdown. */
const DEVICE = `
import { writeSync } from 'node:fs';
import process from 'node:process';
import { startNode } from 'quorlite';

const [url, step] = process.argv.slice(2);
const { client, sync } = await startNode({ observe: [url], offline: true, dataDir: 'device', log: 'silent' });
const add = (id) => client.execute('INSERT INTO todos VALUES (?)', [id], { timeoutMs: 30000 });
if (step === 'offline') await Promise.all([add('taken'), add('offline')]);
else await (await add(step)).confirmed;
const rejected = (await sync.rejected()).map(({ statements, error }) => [statements[0].params[0], error.code]);
const pending = (await sync.pending()).length;
writeSync(1, JSON.stringify({ ids: await client.queryColumn('${IDS}'), pending, rejected }));
process.kill(process.pid, 'SIGKILL');
`;

for (const { name, command, missing } of SERVER_RUNTIMES.filter(({ name }) => name !== 'node')) {
  test.skipIf(missing !== '')(
    `${name}: offline writes survive a crash, and are applied or rejected later ${missing}`,
    { timeout: 90_000 },
    async () => {
      ensureBuilt();
      const cwd = mkdtempSync(join(tmpdir(), 'quorlite-offline-'));
      onTestFinished(() => rmSync(cwd, { recursive: true, force: true }));
      mkdirSync(join(cwd, 'node_modules'));
      symlinkSync(ROOT, join(cwd, 'node_modules', 'quorlite'));
      writeFileSync(join(cwd, 'package.json'), '{ "type": "module" }');
      writeFileSync(join(cwd, 'device.js'), DEVICE);
      const listen = `127.0.0.1:${(await freePorts(1))[0]}`;
      async function startServer() {
        const server = await startNode({ dataDir: join(cwd, 'server'), listen, log: 'silent' });
        onTestFinished(server.shutdown);
        return server;
      }
      const run = (step: string) =>
        new Promise((resolve, reject) => {
          const args = [...command.slice(1), 'device.js', `http://${listen}`, step];
          execFile(command[0]!, args, { cwd, timeout: 60_000 }, (error, output) =>
            output === '' ? reject(error) : resolve(JSON.parse(output)),
          );
        });

      const first = await startServer();
      await first.client.execute('CREATE TABLE todos (id TEXT PRIMARY KEY)');
      expect(await run('first')).toEqual({ ids: ['first'], pending: 0, rejected: [] });
      await first.shutdown();
      const ids = ['first', 'taken', 'offline'];
      expect(await run('offline')).toEqual({ ids, pending: 2, rejected: [] });
      const second = await startServer();
      await second.client.execute("INSERT INTO todos VALUES ('taken')");
      const rejected = [['taken', 'SQL_CONSTRAINT']];
      expect(await run('last')).toEqual({ ids: [...ids, 'last'], pending: 0, rejected });
      expect(await second.client.queryColumn(IDS)).toEqual([...ids, 'last']);
    },
  );
}
