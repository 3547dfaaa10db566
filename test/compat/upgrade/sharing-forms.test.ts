/** `cascades`, `newGroupIf` and the row counts of actions, between the newest release and this one. */
import { expect, onTestFinished, test } from 'vitest';
import { startNode } from '../../../src/runtime/node/start-node.ts';
import { ADA } from '../../support/actions.ts';
import { Provider } from '../../support/jwt-provider.ts';
import { NEWEST_RELEASE, releasedPackage } from '../../support/released.ts';
import { SECRET } from '../../support/shared-device-server.ts';
import { groupKey, LISTS, LISTS_SCHEMA } from '../../support/sharing.ts';

const SCHEMA = `${LISTS_SCHEMA} CREATE TABLE pins (item REFERENCES items ON DELETE CASCADE);`;
const drop = {
  allow: ['owner'],
  args: { id: 'text' },
  run: ['DELETE FROM items WHERE id = :id'],
} as const;
const found = {
  ...LISTS.actions.create,
  allow: { newGroupIf: 'SELECT 1 FROM members WHERE user = :user' },
};
const CASCADING = { ...LISTS, cascades: ['pins'], actions: { ...LISTS.actions, drop, found } };

/** Starts a server of one release, and Ada's device of the other. */
async function start(serve: typeof startNode, startDevice: typeof startNode) {
  const provider = new Provider();
  onTestFinished(() => provider.close());
  const common = { storage: 'memory', log: 'silent' } as const;
  const server = await serve({
    ...common,
    listen: '127.0.0.1:0',
    secretApi: SECRET,
    jwt: await provider.listen(),
  });
  onTestFinished(server.shutdown);
  await server.client.batch(SCHEMA);
  await server.client.share(CASCADING as typeof LISTS);
  const token = provider.issue({ sub: 'ada', scope: 'quorlite:sync' });
  const device = await startDevice({
    ...common,
    observe: [server.url],
    offline: true,
    shared: true,
    token,
  });
  onTestFinished(device.shutdown);
  await device.client.ready();
  await device.client.act('create', { group: ADA, name: 'A' });
  await (await device.client.act('add', { group: ADA, id: 'a', text: '' })).confirmed;
  await server.client.execute("INSERT INTO pins VALUES ('a')");
  const { confirmed } = await device.client.act('drop', { group: ADA, id: 'a' });
  expect(await confirmed).toMatchObject({ rowsAffected: 0 });
  expect(await server.client.query('SELECT * FROM pins')).toEqual([]);
  return { device };
}

test.each(['device', 'server'])(
  'a released %s works under such a definition',
  async (released) => {
    const old = (await releasedPackage(NEWEST_RELEASE)).startNode;
    const { device } = await (released === 'device'
      ? start(startNode, old)
      : start(old, startNode));
    await device.online.act('found', { group: groupKey('ada', 2), name: 'B' });
    await expect
      .poll(() => device.client.queryColumn('SELECT name FROM lists ORDER BY 1'))
      .toEqual(['A', 'B']);
    expect(await device.sync.rejected()).toEqual([]);
  },
  240_000,
);
