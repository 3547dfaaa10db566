/** A shared database moves to another cluster, with its internal change feed. */

import { expect, onTestFinished, test } from 'vitest';
import {
  NO_CURSOR,
  type PullCursor,
  type PullResponse,
} from '../../../src/features/devices/sharing/wire/pull.ts';
import { PullExchange } from '../../../src/features/devices/sharing/wire/pull-exchange.ts';
import { Provider } from '../../support/jwt-provider.ts';
import { LISTS, LISTS_SCHEMA } from '../../support/sharing.ts';
import { realSite } from './move-kit.ts';

test('after a move, a device loads its rows again, and then only changes', async () => {
  const provider = new Provider();
  onTestFinished(() => provider.close());
  const jwt = await provider.listen();
  const from = await realSite('the secret of the source', { jwt });
  const to = await realSite('the secret of the target', { jwt });
  async function pull(url: string, cursor: PullCursor): Promise<PullResponse> {
    const token = provider.issue({ quorlite: { rights: ['sync'], databases: ['shop'] } });
    const exchange = new PullExchange({ cursor, epochs: [], digests: [], waits: false });
    const response = await fetch(`${url}/databases/shop/v1/sync/pull`, {
      method: 'POST',
      headers: { authorization: `Bearer ${token}`, 'content-type': 'application/octet-stream' },
      body: Buffer.from(exchange.next()),
    });
    if (!response.ok) throw new Error(await response.text());
    return exchange.receive(new Uint8Array(await response.arrayBuffer()))!;
  }
  await from.db.databases.create('shop');
  const shop = from.db.database('shop');
  await shop.batch(LISTS_SCHEMA);
  await shop.share(LISTS);
  const { cursor } = await pull(from.url, NO_CURSOR);
  await shop.batch(
    "INSERT INTO lists VALUES ('A', ''); INSERT INTO members VALUES ('A', 'ada', '')",
  );
  const moved = await from.cli(
    'databases',
    'move',
    'shop',
    '--to',
    to.url,
    '--to-token',
    to.secret,
  );
  expect(moved.code, moved.stderr).toBe(0);

  const first = await pull(to.url, cursor);
  expect(first).toMatchObject({ origins: [cursor.origin], cursor: { rows: 2 } });
  await to.db.database('shop').execute("INSERT INTO items (id, list) VALUES ('a', 'A')");
  const { runs } = await pull(to.url, first.cursor);
  expect(runs).toMatchObject([{ sql: expect.stringContaining('INTO "items"'), count: 1 }]);
});
