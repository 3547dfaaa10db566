/** Clusters of real processes that make their own certificates. */
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { startNode } from '../../../src/runtime/node/start-node.ts';
import { deriveAuthority } from '../../../src/runtime/tls/authority.ts';
import { eventually, MAIN, OWN_RUNTIME, SHORT_LIVED } from '../../support/process-cluster.ts';
import { NEWEST_RELEASE, releasedCommand } from '../../support/released.ts';
import { NODE, quorliteOn } from '../../support/runtimes.ts';
import { SlowLink } from '../../support/slow-link.mjs';
import {
  AUTO,
  clientOf,
  DAY_MS,
  FINGERPRINT,
  knockAsPeer,
  MIXED,
  run,
  SECRET,
  scratch,
  secureNodes,
} from '../../support/tls.ts';

const LONG = { timeout: 100_000 };
const tls = { fingerprint: FINGERPRINT };

test(
  'Node, Deno and Bun form one cluster from a secret, and every endpoint is encrypted',
  LONG,
  async () => {
    const { all, urls, nodes } = await secureNodes(MIXED);
    await Promise.all(all.map((node) => node.start({ args: [...nodes, ...AUTO] })));
    const db = clientOf(urls, { tls });
    await db.execute('CREATE TABLE t (v BLOB)');
    const [own, foreign] = [await deriveAuthority(SECRET), await deriveAuthority(`${SECRET}!`)];
    const ca = join(scratch(), 'ca.pem');
    writeFileSync(ca, own.certificate);
    const curl = ['curl', '-sS', '--noproxy', '*', '--cacert', ca];

    for (const [i, url] of urls.entries()) {
      for (const way of [{}, { webSocket: false } as const]) {
        const here = clientOf(url, { tls, followLeader: false, ...way });
        const blob = randomBytes(900_000);
        await here.execute('INSERT INTO t VALUES (?)', [blob]);
        const back = await here.queryValue('SELECT v FROM t ORDER BY rowid DESC LIMIT 1');
        expect(blob.equals(back as Uint8Array)).toBe(true);
      }
      expect((await run([...curl, `${url}/`])).out).toContain('<html');
      const plain = url.replace('https', 'http');
      expect((await run([...curl, `${plain}/v1/cluster`])).out).toContain('requires TLS');
      expect(await knockAsPeer(plain)).toBe(501);
      expect(await knockAsPeer(url)).toBe(403);
      expect(await knockAsPeer(url, foreign.issue([], Date.now()))).toBe(403);
      expect(await knockAsPeer(url, own.issue([], Date.now()))).toBe(101);

      const sql = [...quorliteOn(MIXED[i]!), 'sql', url, '-c', 'SELECT 6 * 7', '--tls'];
      expect(await run([...sql, FINGERPRINT])).toMatchObject({
        code: 0,
        out: expect.stringContaining('42'),
      });
      expect((await run([...sql, foreign.fingerprint])).err).toContain('pinned fingerprint');
    }

    const observer = await startNode({ observe: urls, tls, storage: 'memory', log: 'silent' });
    onTestFinished(() => observer.shutdown());
    expect(await observer.client.queryValue('SELECT count(*) FROM t')).toBe(6);

    // Each runtime shuts down cleanly and reconnects to the others.
    for (const node of all) {
      expect(await node.stop()).toBe(0);
      await db.execute('INSERT INTO t VALUES (1)');
      await node.start({ args: [...nodes, ...AUTO] });
    }
    await eventually(
      async () => (await observer.client.queryValue('SELECT count(*) FROM t')) === 9,
    );
  },
);

test.for(MIXED)('$name keeps a connection open for the next request', LONG, async (runtime) => {
  const { all, urls, nodes } = await secureNodes([runtime]);
  await all[0]!.start({ args: [...nodes, ...AUTO] });
  const url = `${urls[0]}/livez`;
  const countConnects = ['--write-out', '%{stderr}%{num_connects},'];
  const { err } = await run(['curl', '-sSk', '--noproxy', '*', ...countConnects, url, url, url]);
  expect(err).toBe('1,0,0,');
  expect(await all[0]!.stop()).toBe(0);
});

test(
  'a certificate from a clock one year off is accepted; two years off or another secret is rejected and logged',
  LONG,
  async () => {
    const { all, urls, nodes } = await secureNodes([NODE, NODE, NODE]);
    const args = [...nodes, ...AUTO];
    function offBy(days: number): string[] {
      const shift = `const now = Date.now; Date.now = () => now() + ${days * DAY_MS};`;
      return [process.execPath, ...SHORT_LIVED, '--import', `data:text/javascript,${shift}`, MAIN];
    }
    await Promise.all(
      [0, 366, -366].map((days, i) => all[i]!.start({ args, command: offBy(days) })),
    );
    for (const url of urls) await clientOf(url, { tls, followLeader: false }).counter('n').add();

    await all[2]!.stop();
    all[2]!.launch({ args, command: offBy(-730) });
    await all[0]!.says(/certificate has expired.*correct the clocks/);
    await all[2]!.says(/rejected the client certificate/);
    // One such node keeps no client from the others.
    expect(await clientOf(urls.toReversed(), { tls }).counter('n').add()).toMatchObject({
      value: 4,
    });

    await all[2]!.stop();
    all[2]!.launch({ args: [...nodes, ...AUTO.slice(0, -1), `${SECRET}!`], command: offBy(0) });
    await all[2]!.says(/may belong to another cluster/);
  },
);

test('a cluster of the newest release moves to TLS in two rolling restarts without losing a write', {
  timeout: 300_000,
}, async () => {
  const { all, urls, nodes } = await secureNodes([NODE, NODE, NODE]);
  const plain = (text: string): string => text.replaceAll('https:', 'http:');
  const short = ['--secret-raft', 'sixteen-or-so-of-old'];
  const before = [...nodes.map(plain), ...short];
  const command = releasedCommand(NEWEST_RELEASE);
  await Promise.all(all.map((node) => node.start({ args: before, command })));
  let db = clientOf(urls.map(plain), {});
  await db.execute('CREATE TABLE t (n INTEGER PRIMARY KEY)');
  let written = 0;

  async function round(args: readonly string[]): Promise<void> {
    for (const node of all) {
      let isBack = false;
      async function restart(): Promise<void> {
        await node.stop();
        await node.start({ args, command: OWN_RUNTIME });
        isBack = true;
      }
      async function write(): Promise<boolean> {
        await db.execute('INSERT INTO t VALUES (?)', [++written]);
        return isBack;
      }
      await Promise.all([restart(), eventually(write)]);
    }
  }

  await round([...before, '--tls', `auto,secret=${SECRET},allowPlain=true`]);
  db = clientOf(urls, { tls });
  await round([...nodes, ...short, '--tls', `auto,secret=${SECRET}`]);
  expect(await db.queryValue('SELECT count(*) FROM t')).toBe(written);
  await eventually(async () => {
    const { members } = await db.cluster.status();
    return members.every(({ url }) => urls.includes(url));
  });
  await expect(clientOf(urls.map(plain), {}).query('SELECT 1')).rejects.toThrow('requires TLS');
});

test('the round trips of TLS may exceed connectMs', LONG, async () => {
  const { all, urls, nodes } = await secureNodes([NODE]);
  await all[0]!.start({ args: [...nodes, ...AUTO] });
  const link = new SlowLink({ rttMs: 400 });
  onTestFinished(() => link.close());
  // Opening the socket takes three round trips.
  const db = clientOf(await link.relay(urls[0]!), { tls, limits: { connectMs: 1050 } });
  expect(await db.queryValue('SELECT 1', [], { timeoutMs: 20_000 })).toBe(1);
});
