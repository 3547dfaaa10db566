/** Records devices in offline mode with unsent writes, and the data of their servers. */
import assert from 'node:assert/strict';
import { cpSync, rmSync } from 'node:fs';
import { basename, join } from 'node:path';
import type { OfflineNode, RunningNode, StartOptions } from '../../../../src/exports/index.ts';
import { Provider } from '../../../support/jwt-provider.ts';
import { eventually } from '../../../support/process-cluster.ts';
import { releasedPackage } from '../../../support/released.ts';
import { groupKey, LISTS, LISTS_SCHEMA } from '../../../support/sharing.ts';
import { NEXT_TICKET, SHARED_ITEMS, TASKS, tokenOf } from '../device-data.ts';
import { SECRET_API } from '../stored-data.ts';
import { isLock, recordArchive } from './archive.ts';

/** The server's address is stored, so it is outside the ports that tests use. */
const LISTEN = '127.0.0.1:10101';

/** A server and a device of one release, in the directories `server` and `device`. */
class Pair {
  readonly #release: string;
  readonly #folder: string;

  constructor(release: string, folder: string) {
    this.#release = release;
    this.#folder = folder;
  }

  path(name: string): string {
    return join(this.#folder, name);
  }

  /** Of a running node, this is what a crash leaves. */
  copy(from: string, to: string): void {
    const filter = (path: string): boolean => !isLock(basename(path));
    cpSync(this.path(from), this.path(to), { recursive: true, filter });
  }

  remove(name: string): void {
    rmSync(this.path(name), { recursive: true });
  }

  startServer(more: StartOptions = {}, name: string = 'server'): Promise<RunningNode> {
    return this.#start(name, { listen: LISTEN, secretApi: SECRET_API, ...more });
  }

  async startDevice(
    more: StartOptions,
    name: string = 'device',
  ): Promise<OfflineNode & RunningNode> {
    const device = await this.#start(name, {
      observe: [`http://${LISTEN}`],
      offline: true,
      ...more,
    });
    await device.client.ready();
    return device as OfflineNode & RunningNode;
  }

  async #start(name: string, config: StartOptions): Promise<RunningNode> {
    const { startNode } = await releasedPackage(this.#release);
    return startNode({ dataDir: this.path(name), log: 'silent', ...config });
  }
}

/** The server has applied one write and rejected another, but the device has missed the response. A third is unsent. */
async function recordPlain(pair: Pair): Promise<object> {
  let server = await pair.startServer();
  await server.client.batch(
    `CREATE TABLE steps (title); CREATE TABLE tasks (id TEXT PRIMARY KEY, title)`,
  );
  const { token } = await server.client.tokens.create('phone', { rights: ['observe', 'edit'] });
  let device = await pair.startDevice({ token });
  await (await device.client.execute("INSERT INTO steps VALUES ('confirmed')")).confirmed;
  await server.shutdown();
  await device.client.execute("INSERT INTO steps VALUES ('sent') RETURNING title");
  await device.client.execute("INSERT INTO tasks VALUES ('taken', 'mine')");
  await device.shutdown();

  server = await pair.startServer();
  await server.client.execute("INSERT INTO tasks VALUES ('taken', 'theirs')");
  pair.copy('device', 'sender');
  const sender = await pair.startDevice({ token }, 'sender');
  await eventually(() => sender.sync.status().pending === 0);
  assert.equal(sender.sync.status().rejected, 1);
  await sender.shutdown();
  await server.shutdown();
  pair.remove('sender');

  device = await pair.startDevice({ token });
  await device.client.batch(`INSERT INTO steps VALUES ('unsent');
    INSERT INTO tasks VALUES (uuid7(), 'x'); INSERT INTO tasks VALUES (uuid4(), 'y')`);
  const tasks = await device.client.query(TASKS);
  assert.equal(device.sync.status().pending, 3);
  await device.shutdown();
  return { token, tasks };
}

/** Ada's device has many rows, and two unsent actions. The server is killed. */
async function recordShared(pair: Pair, provider: Provider): Promise<void> {
  const server = await pair.startServer({ jwt: await provider.listen() }, 'running');
  await server.client.batch(`${LISTS_SCHEMA}
    INSERT INTO lists SELECT printf('%040d', value), '' FROM generate_series(1, 100);
    INSERT INTO members SELECT id, 'ada', 'owner' FROM lists;
    INSERT INTO items (id, list, text)
      SELECT value, printf('%040d', 1), hex(randomblob(100)) FROM generate_series(1, ${SHARED_ITEMS})`);
  await server.client.share(LISTS);
  const device = await pair.startDevice({ shared: true, token: tokenOf(provider, 'ada', 'sync') });
  pair.copy('running', 'server');
  await server.shutdown();
  pair.remove('running');
  const group = groupKey('ada');
  await device.client.act('create', { group, name: 'Trip' });
  await device.client.act('add', { group, id: 'unsent', text: 'tent' });
  await device.shutdown();
}

/** An unsent write has computed the id 1, and another has used it. Returns the device's token. */
async function recordIds(pair: Pair): Promise<string> {
  const server = await pair.startServer();
  await server.client.batch(
    'CREATE TABLE tickets (id INTEGER PRIMARY KEY, title); CREATE TABLE notes (about)',
  );
  const { token } = await server.client.tokens.create('ann', { rights: ['observe', 'write'] });
  const device = await pair.startDevice({ token });
  await server.shutdown();
  assert.deepEqual((await device.client.execute(NEXT_TICKET, ['mine'])).rows, [{ id: 1 }]);
  await device.client.execute('INSERT INTO notes VALUES (?)', [1]);
  await device.shutdown();
  return token;
}

/** A device on which the subject `ann` has written. */
async function recordLogin(pair: Pair, provider: Provider): Promise<void> {
  const jwt = { ...(await provider.listen()), rights: ['write', 'observe'] as const };
  const server = await pair.startServer({ jwt });
  await server.client.execute('CREATE TABLE notes (about)');
  const device = await pair.startDevice({ token: tokenOf(provider, 'ann', 'write', 'observe') });
  await (await device.client.execute("INSERT INTO notes VALUES ('of ann')")).confirmed;
  await device.shutdown();
  await server.shutdown();
  pair.remove('server');
}

export function recordDevices(release: string): Promise<void> {
  return recordArchive(`${release}-devices`, async (folder) => {
    const pairIn = (name: string): Pair => new Pair(release, join(folder, name));
    const providers = [new Provider(), new Provider()] as const;
    const expected = await recordPlain(pairIn('plain'));
    await recordShared(pairIn('shared'), providers[0]);
    const idsToken = await recordIds(pairIn('ids'));
    await recordLogin(pairIn('login'), providers[1]);
    for (const provider of providers) provider.close();
    return { ...expected, idsToken };
  });
}
