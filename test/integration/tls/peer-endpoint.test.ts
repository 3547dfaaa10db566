/** Tests that no path lets a client bypass certificate checks through the peer endpoint. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { NODE } from '../../support/runtimes.ts';
import { OwnAuthority, secureNodes, tlsFlag } from '../../support/tls.ts';

test('a Hrana WebSocket needs a client certificate, even for a database named raft', async () => {
  const { all, urls, nodes } = await secureNodes([NODE]);
  const authority = new OwnAuthority('ours');
  const tls = { ...authority.issue('db1'), ca: authority.ca, clients: 'app' };
  await all[0]!.start({ args: [...nodes, ...tlsFlag(tls)] });
  for (const path of ['/', '/databases/raft']) {
    const socket = new WebSocket(urls[0] + path, 'hrana2', { ca: readFileSync(authority.ca) });
    await expect(
      once(socket, 'open').then(() => socket.terminate()),
      path,
    ).rejects.toThrow('403');
  }
}, 60_000);
