/**
 * Tests real processes on each runtime with operator-provided certificates, and with slow clients.
 */
import { X509Certificate } from 'node:crypto';
import { copyFileSync } from 'node:fs';
import { connect as connectTcp, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { expect, test } from 'vitest';
import { fetchOf } from '../../../src/tools/cli/connection.ts';
import { serverRuntime } from '../../support/runtimes.ts';
import {
  AUTO,
  addressOf,
  clientOf,
  FINGERPRINT,
  knockAsPeer,
  MIXED,
  OwnAuthority,
  pemOf,
  secureNodes,
  serialAt,
  tlsFlag,
} from '../../support/tls.ts';

const LONG = { timeout: 100_000 };

test(
  'only named peers and clients are admitted, and certificate files can be replaced at run time',
  LONG,
  async () => {
    const [authority, foreign] = [new OwnAuthority('ours'), new OwnAuthority('theirs')];
    const { ca } = authority;
    const { all, urls, nodes } = await secureNodes(MIXED);
    const pairs = all.map(({ id }) => authority.issue(`db${id}`));
    const rules = { ca, peers: 'db1,db2,db3', clients: 'app' };
    await Promise.all(
      all.map((node, i) => node.start({ args: [...nodes, ...tlsFlag({ ...pairs[i], ...rules })] })),
    );
    const app = authority.issue('app');
    const db = clientOf(urls, { tls: { ca, ...app } });
    await db.counter('n').add();
    const refused = [
      [{}, 'none was presented'],
      [authority.issue('other'), 'is not in tls.clients'],
      [foreign.issue('app'), 'is not trusted'],
    ] as const;
    const noPeers = [app, foreign.issue('db1'), authority.issue('db1', { from: -9, to: -1 })];
    const anonymous = await fetchOf({ ca });

    for (const url of urls) {
      for (const [pair, reason] of refused) {
        await expect(clientOf(url, { tls: { ca, ...pair } }).query('SELECT 1')).rejects.toThrow(
          reason,
        );
      }
      for (const pair of noPeers) expect(await knockAsPeer(url, pemOf(pair))).toBe(403);
      expect((await anonymous(`${url}/livez`)).status).toBe(200);
      expect((await anonymous(`${url}/metrics`)).status).toBe(403);
    }

    await Promise.all(
      all.map(async (node, i) => {
        const before = await serialAt(node.url);
        const next = authority.issue(`db${node.id}`);
        copyFileSync(next.cert, pairs[i]!.cert);
        await node.says(/certificate reload failed.*does not match tls.cert/);
        expect(await serialAt(node.url)).toBe(before);
        copyFileSync(next.key, pairs[i]!.key);
        await node.says(/certificates reloaded/);
        expect(await serialAt(node.url)).toBe(new X509Certificate(pemOf(next).cert).serialNumber);
      }),
    );
    expect(await db.counter('n').add()).toMatchObject({ value: 2 });

    // An unlisted node is rejected in both directions.
    await all[0]!.stop();
    all[0]!.launch({ args: [...nodes, ...tlsFlag({ ...authority.issue('db9'), ...rules })] });
    for (const node of all.slice(1)) {
      await node.says(/a connection was refused.*db9.*is not in tls.peers/);
      await node.says(/TLS connection to.*db9.*is not in tls.peers/);
    }
    expect(all[0]!.output).not.toMatch(/^ready/m);
  },
);

/** Sends `first`, then a byte now and then; resolves when the server has closed. */
function dribble(socket: Socket, first: string | Uint8Array | null): Promise<void> {
  if (first !== null) socket.write(first);
  const timer = setInterval(() => first !== null && socket.write('a'), 100);
  socket.on('error', () => {}).resume();
  return new Promise((resolve) => socket.once('close', () => resolve(clearInterval(timer))));
}

/** The beginning of a handshake record of 16,000 bytes. */
const LONG_HELLO = Uint8Array.of(0x16, 3, 1, 0x3e, 0x80);

test(
  'slow handshakes and headers are cut on each runtime, and open connections are not',
  LONG,
  async () => {
    await Promise.all(
      MIXED.map(async (runtime) => {
        const { all, urls, nodes } = await secureNodes([runtime]);
        await all[0]!.start({ args: [...nodes, ...AUTO, '--limits', 'headersMs=2000'] });
        const tls = { fingerprint: FINGERPRINT };
        const events = await (await fetchOf(tls))(`${urls[0]}/v1/topics/news/events`);
        const address = addressOf(urls[0]!);
        await Promise.all([
          dribble(connectTcp(address), null),
          dribble(connectTcp(address), LONG_HELLO),
          dribble(connectTcp(address), 'GET / HTTP/1.1\r\nx: '),
          dribble(connectTls(address), null),
          dribble(connectTls(address), 'GET / HTTP/1.1\r\nx: '),
        ]);
        await clientOf(urls, { tls }).notify('news', 'still here');
        let text = '';
        for await (const part of events.body!.pipeThrough(new TextDecoderStream())) {
          text += part;
          if (text.includes('still here')) break;
        }
        expect(text, runtime.name).toContain('still here');
      }),
    );
  },
);

test('a plain port on Deno cuts slow headers once their limit is set', LONG, async () => {
  const [node] = (await secureNodes([serverRuntime('deno')])).all;
  const address = addressOf(node!.url);
  await node!.start({ args: ['--listen', `${address.port}`, '--limits', 'headersMs=1000'] });
  await dribble(connectTcp(address), 'GET / HTTP/1.1\r\nx: ');
  expect(await clientOf(`http://127.0.0.1:${address.port}`, {}).queryValue('SELECT 1')).toBe(1);
});

test.each(MIXED)(
  'unfinished handshakes beyond the connection limit on $name do not lock clients out',
  LONG,
  async (runtime) => {
    const { all, urls, nodes } = await secureNodes([runtime]);
    await all[0]!.start({
      args: [...nodes, ...AUTO, '--limits', 'headersMs=600000,maxConnections=40'],
    });
    const slow = Array.from({ length: 100 }, () =>
      dribble(connectTcp(addressOf(urls[0]!)), LONG_HELLO),
    );
    await Promise.race(slow);
    expect(await clientOf(urls, { tls: { fingerprint: FINGERPRINT } }).queryValue('SELECT 1')).toBe(
      1,
    );
    expect(await all[0]!.stop()).toBe(0);
    await Promise.all(slow);
  },
);
