/** What only release 0.6 and later store: shared data, short keys, declared files, spools, and packed logs of objects. */
import { cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { type Client, startNode } from '../../../src/exports/index.ts';
import { ensureBuilt } from '../../support/build.ts';
import { ciOrCampaign } from '../../support/campaign.ts';
import { runOnce } from '../../support/file-application.ts';
import { Provider } from '../../support/jwt-provider.ts';
import { unpack } from '../../support/stored-archives.ts';
import { MISSING_WORKERD, WorkerdProcess } from '../../support/workerd-kit.ts';
import {
  expectRows,
  type Queries,
  restoreBackup,
  SECRET_API,
  startOn,
  startProcessesOn,
  upgradedClient,
} from './stored-data.ts';

const ITEMS =
  'SELECT id, list, substr(text, 1, 20) AS text, length(text) AS length, likes FROM items ORDER BY id';
const USAGE = "SELECT user, bytes FROM quorlite_usage WHERE tbl = '' ORDER BY user";
const DECLARED = { QUORLITE_REPLICATED_FILES: 'data/app.db,tenants/*.db' };
const APPLICATION = `
  const found = { tenants: fs.readdirSync('tenants'), mode: fs.statSync('data/app.db').mode & 0o777 };
  found.north = withFile('tenants/north.db', (db) => db.prepare('SELECT * FROM t').all());
  try {
    fs.rmSync('data/app.db');
  } catch (error) {
    found.deleted = error.code;
  }
  withFile('data/app.db', (db) => {
    db.function('lower', { deterministic: true }, (text) => text.toLowerCase());
    found.rows = [
      'SELECT count(*), sum(length(pad)) FROM t',
      "SELECT n FROM t INDEXED BY lowered WHERE lower(v) = 'ü7'",
      'PRAGMA journal_mode',
      'PRAGMA integrity_check',
    ].map((sql) => db.prepare(sql).all().map(Object.values));
    db.exec("INSERT INTO t (v) VALUES ('upgraded')");
  });
  return found;`;
const WORKER = `
  import { forwardToDatabase, issueToken } from 'quorlite/worker';
  export { QuorliteNode } from 'quorlite/worker';
  export default {
    async fetch(request, { QUORLITE, QUORLITE_SECRET_API: secret }) {
      const [, route, name] = new URL(request.url).pathname.split('/');
      if (route === 'db') return forwardToDatabase(QUORLITE, name, request, { basePath: '/db/' + name });
      if (route !== 'login') return new Response('');
      return new Response(await issueToken(QUORLITE, name, { secret, user: 'user-a', rights: ['sync'] }));
    },
  };`;

let unpacked: string;

vi.setConfig({ testTimeout: 180_000 });

/** The tests of the enclosing suite use the data of `release`. */
function useDataOf(release: string): void {
  beforeAll(() => {
    ensureBuilt();
    unpacked = unpack(release);
  });

  afterAll(() => rmSync(unpacked, { recursive: true, force: true }));
}

function pathOf(...names: string[]): string {
  return join(unpacked, 'level6', ...names);
}

function expectedOf(name: string) {
  return JSON.parse(readFileSync(pathOf('expected.json'), 'utf8'))[name];
}

function expectSharing(client: Client, { items, usage }: Queries): Promise<void> {
  return expectRows(client, { [ITEMS]: items!, [USAGE]: usage! });
}

/** A retry gets the stored result, or is refused if the record has expired. */
async function expectKey(
  url: string,
  { key, rows }: { key: string; rows: unknown },
): Promise<void> {
  const response = await fetch(`${url}/v1/execute`, {
    method: 'POST',
    headers: {
      authorization: `Bearer ${SECRET_API}`,
      'content-type': 'application/json',
      'idempotency-key': key,
    },
    body: JSON.stringify({ sql: 'INSERT INTO keyed (k) VALUES (?) RETURNING id', params: [key] }),
  });
  expect(await response.json()).toMatchObject(response.ok ? { rows } : { code: 'KEY_REFUSED' });
}

/** The device shows its actions offline, and then uploads each once. */
async function expectDevice(
  name: string,
  client: Client,
  url: string,
  token: string,
): Promise<void> {
  const { items, pending, rejected } = expectedOf(name).device as Queries;
  let isSignedIn = false;
  const device = await startNode({
    observe: [url],
    offline: true,
    shared: true,
    user: 'user-a',
    dataDir: pathOf(name, 'device'),
    log: 'silent',
    token() {
      if (!isSignedIn) throw new Error('not signed in');
      return token;
    },
  });
  onTestFinished(() => device.shutdown());
  const { sync } = device;
  await expectRows(device.client, { [ITEMS]: items! });
  expect(await sync.pending()).toMatchObject(pending!);
  isSignedIn = true;
  await expect
    .poll(async () => {
      // workerd runs on the real date, by which the actions expire after a year.
      if (sync.status().held === 'expired') await sync.resume();
      return sync.status();
    })
    .toMatchObject({ pending: 0, held: null });
  expect(await sync.rejected()).toMatchObject(
    rejected!.map(({ code, ...action }) => ({ ...action, error: { code } })),
  );
  expect(await client.query(ITEMS)).toEqual(expect.arrayContaining([...items!]));
  await expectRows(device.client, { [ITEMS]: items! });
}

describe.each([
  { release: '8a7f93b5', lastIndex: 124 },
  { release: '7ba2ab57', lastIndex: 122 },
])('data stored by $release', ({ release, lastIndex }) => {
  useDataOf(release);

  describe.each(['clean', 'killed'])('%s', (name) => {
    test('a node and its shared device', async () => {
      const { sharing, keys, catalog } = expectedOf(name);
      const provider = new Provider();
      onTestFinished(() => provider.close());
      // A JWT is verified by the real date, so it is issued before the clock is shifted.
      const token = provider.issue({ sub: 'user-a', scope: 'quorlite:sync' });
      const [client, [url]] = await startOn(pathOf(name, 'node'), { jwt: await provider.listen() });
      await expectSharing(client, sharing);
      await expectKey(url!, keys);
      await expectKey(url!, { key: keys.refused, rows: null });
      const databases = (await client.databases.list()).filter(
        (one) => !one.name.startsWith('_undo@'),
      );
      expect(
        databases.map(({ name, protected: guarded, file }) => ({
          name,
          guarded,
          path: file?.path,
          mode: file?.mode,
        })),
      ).toEqual(catalog);
      await expect(client.databases.delete('guarded')).rejects.toMatchObject({ code: 'FORBIDDEN' });
      await expectDevice(name, client, url!, token);
    });

    test("the declared files of that node's client", async () => {
      const [client, [url]] = await startOn(pathOf(name, 'node'));
      mkdirSync(pathOf(name, 'client/tmp'));
      const env = { ...DECLARED, QUORLITE_URL: url!, QUORLITE_TOKEN: SECRET_API };
      expect(await runOnce(pathOf(name, 'client'), env, APPLICATION)).toEqual(expectedOf(name).app);
      const db = client.database('data@app.db');
      expect(await db.queryValue('SELECT count(*) FROM t')).toBe(391);
      await expect(db.execute("INSERT INTO t (v) VALUES ('Ü')")).rejects.toMatchObject({
        code: 'SQL_NOT_ALLOWED',
      });
    });

    test('the declared files of an embedded node', async () => {
      expect(await runOnce(pathOf(name, 'driver'), DECLARED, APPLICATION)).toEqual(
        expectedOf(name).driver,
      );
      expect(readFileSync(pathOf(name, 'driver/data/app.db')).includes('upgraded')).toBe(true);
    });
  });

  test('the whole log replays to the hash that the release recorded', async () => {
    const [client] = await startOn(restoreBackup(pathOf('killed'), lastIndex));
    await expectSharing(client, expectedOf('killed').sharing);
  });

  test('a spool completes the backup that an outage interrupted', async () => {
    const [client] = await startOn(pathOf('spool/node'), {
      backup: { to: pathOf('spool/backups') },
    });
    const { index } = await client.execute("INSERT INTO t (v) VALUES ('upgraded')");
    await expect
      .poll(async () => (await client.status()).backup?.index)
      .toBeGreaterThanOrEqual(index);
    // Only the spool had this entry.
    const spooled = expectedOf('spool').index;
    restoreBackup(pathOf('spool'), spooled, ['--index', String(spooled)]);
  });

  test.skipIf(MISSING_WORKERD)(
    `Durable Objects and a shared device ${MISSING_WORKERD}`,
    async () => {
      const entry = pathOf('worker.js');
      writeFileSync(entry, WORKER);
      const worker = await WorkerdProcess.create({
        entry,
        variables: () => ({ QUORLITE_SECRET_API: SECRET_API }),
      });
      onTestFinished(() => worker.destroy());
      const config = join(worker.folder, 'workerd.capnp');
      writeFileSync(
        config,
        readFileSync(config, 'utf8').replace('uniqueKey = "quorlite"', 'uniqueKey = "level6"'),
      );
      cpSync(pathOf('objects/persist'), join(worker.folder, 'data'), { recursive: true });
      await worker.start();
      for (const name of ['checkpointed', 'logged']) {
        const { sharing, sizes } = expectedOf('objects')[name];
        const url = `${worker.url}/db/${name}`;
        const client = await upgradedClient([url]);
        await expectSharing(client, sharing);
        expect(sizes).toMatchObject(
          await client.query('SELECT count(*) AS n, sum(length(v)) AS bytes FROM sized'),
        );
        if (name === 'logged')
          await expectDevice(
            'objects',
            client,
            url,
            await (await worker.get('/login/logged')).text(),
          );
      }
    },
  );
});

describe('a log that spans the switch from SQLite 3.54', () => {
  useDataOf('8a7f93b5');

  function expectSwitched(client: Client): Promise<void> {
    const { sql, computed } = expectedOf('switched');
    return expectRows(client, { ...sql, 'SELECT * FROM computed': computed });
  }

  test('in a backup', async () => {
    const [client] = await startOn(restoreBackup(pathOf('switched'), 119));
    await expectSwitched(client);
  });

  if (ciOrCampaign(false, true))
    test('in a cluster', async () => {
      const [client, [url]] = await startProcessesOn(
        ['1', '2', '3'].map((id) => pathOf('switched/cluster', id)),
      );
      await expectSwitched(client);
      await expectKey(url!, expectedOf('switched').keys);
    });
});
