/** Keys that clients send: each one takes effect or is refused, and a private key never travels unencrypted. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import { WebSocket } from 'ws';
import { connect } from '../../../src/runtime/servers/connect.ts';
import { runHere } from '../../support/cli.ts';
import { freePorts } from '../../support/process-cluster.ts';
import { post, startProxy } from '../../support/proxies.ts';
import { numbers, Site } from '../../support/restores.ts';

const token = 'the API secret of this test';
const WITHHELD = 'the private key was not sent';

test.each([
  ['a plain', 'none'],
  ['an encrypted', '5a'.repeat(32)],
])('%s node refuses remoteEncryptionKey', async (_, encryptionKey) => {
  const { client, url } = await new Site().start('data', undefined, {
    listen: '127.0.0.1:0',
    encryptionKey,
  });
  await client.execute('CREATE TABLE t (n)');
  const headers = { 'x-turso-encryption-key': btoa('k'.repeat(32)) };
  const requests = [{ type: 'execute', stmt: { sql: 'INSERT INTO t VALUES (1)' } }];
  const body = JSON.stringify({ requests });
  const { status } = await fetch(`${url}/v2/pipeline`, { method: 'POST', headers, body });
  const socket = new WebSocket(url.replace('http', 'ws'), ['hrana3'], { headers });
  onTestFinished(() => socket.terminate());
  await once(socket, 'open');
  socket.send('{"type":"hello"}');
  const hello = JSON.parse(String(await once(socket, 'message').then(([data]) => data))).type;
  expect([status, hello, await numbers(client)]).toEqual([400, 'hello_error', []]);

  for (const name of ['key', 'rekey', 'hexkey', 'hexrekey', 'textkey', 'textrekey']) {
    await expect(client.execute(`PRAGMA ${name} = '00'`)).rejects.toMatchObject({
      code: 'SQL_NOT_ALLOWED',
    });
  }
});

test('clients, commands and the proxy send the key of backups only to loopback, without TLS', async () => {
  const site = new Site();
  const file = site.path('backup.key');
  const { publicKey } = JSON.parse((await runHere(['backup', 'keygen', file, '--json'])).stdout);
  const key = readFileSync(file, 'utf8');
  const [port] = await freePorts(1);
  // This URL reaches the node's loopback port, but is not a loopback name.
  const advertise = `http://0.0.0.0:${port}`;
  const listen = `127.0.0.1:${port}`;
  const { client } = await site.begin({ publicKey }, { listen, advertise, secretApi: token });
  const { index } = await client.backups.flush();
  const proxy = await startProxy([advertise]);

  function open(url: string, webSocket?: false) {
    const db = connect(url, { token, webSocket, followLeader: false });
    onTestFinished(() => db.close());
    return db;
  }
  for (const db of [open(advertise), open(proxy.url), open(proxy.url, false)]) {
    for (const call of [
      () => db.backups.verify({ key }),
      () => db.backups.restore({ key, index }),
      () => db.backups.restoreTables({ key, index, tables: ['t'] }),
      () => db.backups.searchLog({ key }),
      () => db.databases.fork('main', 'past', { key, index }),
    ])
      await expect(call()).rejects.toThrow(WITHHELD);
    expect(await db.queryValue('SELECT ?', [key])).toBe(key);
  }
  const authorization = `Bearer ${token}`;
  const forwarded = await post(`${proxy.url}/v1/backups/verify`, { key }, { authorization });
  expect(forwarded).toMatchObject({
    status: 403,
    body: { detail: expect.stringContaining(WITHHELD) },
  });
  const verify = (url: string) =>
    runHere(['backup', 'verify', url, '--key', file, '--token', token]);
  expect((await verify(advertise)).stderr).toContain(WITHHELD);
  expect((await verify(`http://${listen}`)).stdout).toContain('matches the recorded hash');
});
