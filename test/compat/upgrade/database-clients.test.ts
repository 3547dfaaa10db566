/** Between releases, a call for a named database never reaches `main`. */
import { describe, expect, onTestFinished, test } from 'vitest';
import { WebSocket } from 'ws';
import { startNode } from '../../../src/runtime/node/start-node.ts';
import * as Since from '../../../src/wire/since.ts';
import { expectCode, failure } from '../../support/conformance/client-support.ts';
import { followerOf, serveDatabase } from '../../support/database-clients.ts';
import { clientOf, launchProxy } from '../../support/proxies.ts';
import {
  RELEASED_LEVELS,
  RELEASES,
  releasedClient,
  releasedCommand,
  releasedPackage,
} from '../../support/released.ts';
import { runningCluster } from '../../support/running-cluster.ts';
import { clientRuntime } from '../../support/virtual-clients.ts';
import { urlOf } from '../../support/virtual-cluster.ts';

const CONFIG = { storage: 'memory', listen: '127.0.0.1:0', log: 'error' } as const;
const INSERT = 'INSERT INTO t VALUES (?)';
const ALL = 'SELECT v FROM t';
const WITHOUT_DATABASES = RELEASES.filter((commit) => RELEASED_LEVELS[commit]! < Since.databases);

describe.each(RELEASES)('release %s', { timeout: 600_000 }, (commit) => {
  test("its client stays in the database of a follower's URL", async () => {
    await releasedPackage(commit);
    const { cluster, pass } = runningCluster('released client');
    const main = cluster.embedded(1);
    await main.execute('CREATE TABLE t (v)');
    await main.databases.fork('main', 'acme');
    serveDatabase(cluster, 'acme');
    const runtime = clientRuntime(cluster.world.createProcess('old'));
    const old = await releasedClient(commit, [`${urlOf(followerOf(cluster))}/databases/acme`], {
      runtime,
    });
    await old.execute(INSERT, [1]);
    await pass(2000);
    await old.execute(INSERT, [2]);
    await old.close();
    expect(await main.database('acme').queryColumn(ALL)).toEqual([1, 2]);
    expect(await main.query(ALL)).toEqual([]);
  });
});

describe.each(WITHOUT_DATABASES)('release %s', { timeout: 600_000 }, (commit) => {
  test.each([undefined, false] as const)(
    'its node serves only main (webSocket: %s)',
    async (webSocket) => {
      const node = await (await releasedPackage(commit)).startNode(CONFIG);
      onTestFinished(() => node.shutdown());
      const db = clientOf(node.url, { webSocket });
      await db.database('main').execute('CREATE TABLE t (v)');
      const acme = db.database('acme');
      await expectCode(acme.execute(INSERT, [1]), 'NOT_SUPPORTED');
      await expectCode(acme.query(ALL), 'NOT_SUPPORTED');
      await expectCode(acme.export()[Symbol.asyncIterator]().next(), 'NOT_SUPPORTED');
      await expectCode(db.databases.create('acme'), 'NOT_SUPPORTED');
      await expectCode(db.databases.list(), 'NOT_SUPPORTED');
      await expectCode(
        clientOf(`${node.url}/databases/acme`, { webSocket }).execute(INSERT, [1]),
        'NOT_FOUND',
      );
      expect(await db.database('main').query(ALL)).toEqual([]);
    },
  );
});

test.each(WITHOUT_DATABASES.slice(1))(
  'the proxy of %s drops the name in a URL, so it is refused',
  async (commit) => {
    const command = releasedCommand(commit);
    const node = await startNode(CONFIG);
    onTestFinished(() => node.shutdown());
    await node.client.execute('CREATE TABLE t (v)');
    await node.client.databases.fork('main', 'acme');
    const { url } = await launchProxy([node.url], command);
    await clientOf(url).database('acme').execute(INSERT, [1]);
    expect((await failure(clientOf(`${url}/databases/acme`).execute(INSERT, [2]))).hint).toContain(
      'upgrade the proxy',
    );
    expect(await node.client.query(ALL)).toEqual([]);
  },
  600_000,
);

test.each(WITHOUT_DATABASES.slice(1))(
  'behind the proxy of %s, its client is kept out of main by a token, or by HTTP',
  async (commit) => {
    const command = releasedCommand(commit);
    const secretApi = 'a secret of sufficient length for this test';
    const node = await startNode({ ...CONFIG, secretApi });
    onTestFinished(() => node.shutdown());
    const db = node.client;
    await db.execute('CREATE TABLE t (v)');
    await db.databases.fork('main', 'acme');
    const { token } = await db.tokens.create('acme', { rights: ['write'], databases: ['acme'] });
    const urls = [`${(await launchProxy([node.url], command)).url}/databases/acme`];

    const restricted = await releasedClient(commit, urls, { token, webSocket: WebSocket });
    onTestFinished(() => restricted.close());
    await expect(restricted.execute(INSERT, [1])).rejects.toMatchObject({ code: 'FORBIDDEN' });

    const overHttp = await releasedClient(commit, urls, { token: secretApi, webSocket: false });
    onTestFinished(() => overHttp.close());
    await overHttp.execute(INSERT, [2]);
    expect(await db.database('acme').queryColumn(ALL)).toEqual([2]);
    expect(await db.query(ALL)).toEqual([]);
  },
  600_000,
);

test.each(RELEASES.filter((commit) => RELEASED_LEVELS[commit]! >= Since.pageCommits))(
  'the client of %s writes to a protected database, but cannot delete or replace it',
  { timeout: 600_000 },
  async (commit) => {
    const { connect } = await releasedPackage(commit);
    const node = await startNode(CONFIG);
    onTestFinished(() => node.shutdown());
    await node.client.execute('CREATE TABLE t (v)');
    await node.client.databases.fork('main', 'acme');
    await node.client.databases.protect('acme');
    const old = connect(`${node.url}/databases/acme`);
    onTestFinished(() => old.close());
    const seed: Uint8Array[] = [];
    for await (const chunk of old.export()) seed.push(new Uint8Array(chunk));
    await old.execute(INSERT, [1]);
    const replacing = old.import(Buffer.concat(seed), { pages: true, existing: 'replace' });
    await expect(replacing).rejects.toMatchObject({ code: 'FORBIDDEN' });
    await expect(old.databases.delete('acme')).rejects.toMatchObject({ code: 'FORBIDDEN' });
    expect(await old.queryColumn(ALL)).toEqual([1]);
  },
);
