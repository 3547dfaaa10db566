/** Limits that are set on a database which already exceeds them. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import type { NodeConfig } from '../../../src/config/node-config.ts';
import { startNode } from '../../../src/runtime/node/start-node.ts';
import { runHere } from '../../support/cli.ts';
import { scratch } from '../../support/exports.ts';

const SECRET = 'a-secret-for-the-api';
const FILL = 'CREATE TABLE big (v); INSERT INTO big VALUES (zeroblob(400000));';

/** With 1,000 parts it takes about 70 steps to load, and with 3,000 about 570. */
function view(name: string, parts: number): string {
  return `CREATE VIEW ${name} AS WITH ${Array.from({ length: parts }, (_, i) => `c${i} AS (SELECT 1)`)} SELECT 1;`;
}

async function start(config: NodeConfig = { storage: 'memory' }) {
  const node = await startNode({
    listen: '127.0.0.1:0',
    secretApi: SECRET,
    log: 'error',
    ...config,
  });
  onTestFinished(() => node.shutdown());
  const cli = (...args: string[]) => runHere([...args, node.url], { QUORLITE_TOKEN: SECRET });
  return { node, cli, databases: node.client.databases, db: node.client.database('acme') };
}

test('the client, HTTP, the CLI and doctor report what is exceeded', async () => {
  const { node, cli, databases, db } = await start();
  await databases.create('acme');
  await db.batch(view('v', 1000) + FILL);
  for (const name of ['a', 'b']) await db.counter(name).add(1);
  expect(await databases.setLimits('acme', { preset: 'untrusted' })).not.toHaveProperty('exceeded');
  const info = await databases.setLimits('acme', {
    maxBytes: 262_144,
    schemaSteps: 10,
    counters: 1,
  });
  expect(info.exceeded).toEqual([
    { limit: 'maxBytes', allowed: 262_144, used: info.bytes },
    { limit: 'schemaSteps', allowed: 10, used: expect.any(Number) },
    { limit: 'counters', allowed: 1, used: 2 },
  ]);
  expect(await db.queryValue('SELECT count(*) FROM big')).toBe(1);

  const get = (token: string) =>
    fetch(`${node.url}/v1/databases?checkLimits=true`, {
      headers: { authorization: `Bearer ${token}` },
    });
  expect(await (await get(SECRET)).json()).toMatchObject({ databases: [info, { exceeded: [] }] });
  const { token } = await node.client.tokens.create('reader', { rights: ['read'] });
  expect((await get(token)).status).toBe(403);

  for (const args of [
    ['databases', 'limits', 'acme'],
    ['databases', 'limits', 'acme', 'readMs=9'],
    ['databases', 'fork', 'acme', 'copy'],
    ['settings', 'counters=5'],
  ])
    expect((await cli(...args)).stderr).toContain('exceeds counters: 2 of 1');
  expect((await cli('doctor')).stdout).toContain('above a limit: acme (maxBytes');
});

test('an import, a restore and a move report it too', async () => {
  const folder = scratch()();
  const { node, cli, databases } = await start({
    dataDir: join(folder, 'data'),
    backup: join(folder, 'backups'),
  });
  const target = await start();
  await databases.create('acme', { limits: { maxBytes: 262_144 } });
  const file = join(folder, 'dump.sql');
  writeFileSync(file, FILL);
  for (const args of [
    ['import', file, '--database', 'acme'],
    ['restore', '--database', 'acme', '--yes'],
    ['databases', 'move', 'acme', '--to', target.node.url, '--to-token', SECRET],
  ]) {
    expect(await cli(...args)).toMatchObject({
      code: 0,
      stderr: expect.stringContaining('acme exceeds maxBytes'),
    });
    await node.client.backups.flush();
  }
});

test('a schema far above its new limit is measured up to a bound, and stays usable', async () => {
  const { databases, db } = await start();
  await databases.create('acme');
  await db.batch(view('v', 3000) + view('w', 3000) + FILL);
  expect(await databases.setLimits('acme', { preset: 'untrusted' })).toMatchObject({
    exceeded: [{ limit: 'schemaSteps', allowed: 250, used: 1000 }],
  });
  expect(await db.queryValue('SELECT count(*) FROM big')).toBe(1);
  await db.batch('DROP VIEW v; DROP VIEW w');
  expect(await databases.setLimits('acme', { schemaSteps: 250 })).not.toHaveProperty('exceeded');
});
