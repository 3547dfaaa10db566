/** Clusters whose nodes and clients know only IPv6 addresses. */
import { writeFileSync } from 'node:fs';
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { startNode } from '../../../src/runtime/node/start-node.ts';
import { deriveAuthority } from '../../../src/runtime/tls/authority.ts';
import { freePorts } from '../../support/process-cluster.ts';
import { clientOf, FINGERPRINT, run, SECRET, scratch } from '../../support/tls.ts';

const ADDRESSES = Object.values(networkInterfaces()).flat();
const TOKEN = 'c47a90e3d15b48f2a6e80d3b79c1f5a2';

describe.skipIf(!ADDRESSES.some((one) => one?.address === '::1'))('a cluster on [::1]', () => {
  test.each(['http', 'https'])('serves clients at every node over %s', async (scheme) => {
    const ports = await freePorts(3);
    const urls = ports.map((port) => `${scheme}://[::1]:${port}`);
    const isSecure = scheme === 'https';
    const nodes = await Promise.all(
      ports.map((port, i) =>
        startNode({
          id: i + 1,
          nodes: Object.fromEntries(urls.map((url, j) => [j + 1, url])),
          // The first node listens as the container image does.
          listen: i === 0 ? `[::]:${port}` : undefined,
          tls: isSecure ? { auto: true } : undefined,
          secretRaft: SECRET,
          secretApi: TOKEN,
          dataDir: scratch(),
          log: 'silent',
        }),
      ),
    );
    onTestFinished(async () => void (await Promise.all(nodes.map((node) => node.shutdown()))));
    const access = { token: TOKEN, ...(isSecure && { tls: { fingerprint: FINGERPRINT } }) };
    const db = clientOf(urls, access);
    await db.execute('CREATE TABLE t (v)');
    const ca = join(scratch(), 'ca.pem');
    writeFileSync(ca, (await deriveAuthority(SECRET)).certificate);

    for (const url of urls) {
      for (const way of [{}, { webSocket: false } as const]) {
        const here = clientOf(url, { ...access, ...way, followLeader: false });
        await here.execute('INSERT INTO t VALUES (1)');
      }
      // Unlike our clients, curl requires the address among the certificate's names.
      const curl = ['curl', '-fsSg', '--noproxy', '*', '--cacert', ca, `${url}/livez`];
      expect(await run(curl)).toMatchObject({ code: 0, err: '' });
    }
    expect(await db.queryValue('SELECT count(*) FROM t')).toBe(6);
  });
});
