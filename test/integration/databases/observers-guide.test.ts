/** Runs the samples of the multi-tenant guide on three servers. */
import { createPrivateKey, createPublicKey, generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { SignJWT } from 'jose';
import { expect, onTestFinished, test } from 'vitest';
import { startNode } from '../../../src/runtime/node/start-node.ts';
import { connect } from '../../../src/runtime/servers/connect.ts';
import { samples } from '../../support/doc-samples.ts';
import { startGuardedCluster, TOKEN } from '../../support/guarded-cluster.ts';
import { freePorts } from '../../support/process-cluster.ts';

const GUIDE = samples(['app.js', 'login.js', 'migrations.js'], 'docs/guides/multi-tenant.md');
const NOTES = 'SELECT text FROM notes';

/** Evaluates a sample with `scope` as its imports and globals, and returns one export. */
function load<T>(file: string, name: string, scope: object = {}): T {
  const code = GUIDE[file]!.replace(/^import .*|^export /gm, '');
  return new Function(...Object.keys(scope), `${code}; return ${name}`)(...Object.values(scope));
}

function client(...given: Parameters<typeof connect>): ReturnType<typeof connect> {
  const db = connect(...given);
  onTestFinished(() => db.close());
  return db;
}

test('each user has a private database, with the device code of Workers', {
  timeout: 120_000,
}, async () => {
  const app = createServer(async (request, response) => {
    const answer = await handle(new Request(`${origin}${request.url}`));
    response.writeHead(answer.status).end(await answer.text());
  }).listen(0, '127.0.0.1');
  onTestFinished(() => void app.close());
  await once(app, 'listening');
  const origin = `http://127.0.0.1:${(app.address() as AddressInfo).port}`;
  const jwt = {
    jwksUrl: `${origin}/jwks.json`,
    issuer: 'notes-app',
    audience: 'quorlite',
    rights: ['observe', 'edit'],
  } as const;
  const cluster = await startGuardedCluster({ jwt });
  onTestFinished(() => cluster.close());
  const SIGNING_KEY = generateKeyPairSync('ed25519').privateKey.export({
    type: 'pkcs8',
    format: 'pem',
  });
  const handle = load<(request: Request) => Promise<Response>>('login.js', 'handle', {
    createPrivateKey,
    createPublicKey,
    SignJWT,
    connect: client,
    userOf: (request: Request) => request.headers.get('x-user'),
    MIGRATIONS: load('migrations.js', 'MIGRATIONS'),
    process: {
      env: { QUORLITE_URL: cluster.urls.join(), QUORLITE_SECRET_API: TOKEN, SIGNING_KEY },
    },
  });
  const urlsOf = (user: string): string[] =>
    cluster.urls.map((url) => `${url}/databases/user-${user}`);
  const fetchAs = (user: string) => (path: string, init: RequestInit) =>
    handle(new Request(origin + path, { ...init, headers: { 'x-user': user } }));
  const tokenOf = async (user: string) =>
    (await fetchAs(user)('/token', { method: 'POST' })).text();
  async function start(name: string, options: object) {
    const node = await startNode({
      ...options,
      dataDir: join(cluster.directory, name),
      log: 'silent',
    });
    onTestFinished(() => node.shutdown());
    return node;
  }

  const shown: Record<string, unknown> = {};
  function open(user: string, device: string): void {
    const showNotes = load<(user: string, urls: string[]) => Promise<void>>('app.js', 'showNotes', {
      startNode: (options: object) => start(device, options),
      opfs: () => undefined,
      fetch: fetchAs(user),
      console: { log: (notes: unknown[]) => (shown[device] = notes.length) },
    });
    showNotes(user, urlsOf(user)).catch((error) => (shown[device] = error));
  }
  open('alice', 'phone');
  open('alice', 'laptop');
  open('bobby', 'tablet');
  await expect.poll(() => shown).toEqual({ phone: 2, laptop: 2, tablet: 1 });

  const token = await tokenOf('bobby');
  for (const [name, observe, reason] of [
    ['of-alice', urlsOf('alice'), /no database/],
    ['of-main', cluster.urls, /main/],
  ] as const) {
    const refused = await start(name, { observe, token });
    const { observing } = refused;
    await expect.poll(() => observing!.state().waiting).toMatch(reason);
    expect(observing!.state().counters.feedBytes).toBe(0);
    await refused.shutdown();
  }

  // An observer that serves the API has one database, and its clients fail over to the same one.
  const listen = `127.0.0.1:${(await freePorts(1))[0]}`;
  const replica = await start('replica', {
    observe: urlsOf('alice'),
    token: TOKEN,
    listen,
    secretApi: TOKEN,
  });
  await replica.client.ready();
  const stale = { consistency: 'stale' } as const;
  const readers = [replica.url, `${replica.url}/databases/user-alice`].map((url) =>
    client(url, { token: TOKEN }),
  );
  for (const reader of readers) expect(await reader.query(NOTES, [], stale)).toHaveLength(2);
  await expect(
    client(`${replica.url}/databases/user-bobby`, { token: TOKEN }).query(NOTES, [], stale),
  ).rejects.toMatchObject({
    code: 'NOT_SUPPORTED',
  });
  await replica.shutdown();
  for (const reader of readers) expect(await reader.query(NOTES)).toHaveLength(2);
  await expect(start('replica', {})).rejects.toMatchObject({ code: 'CONFIG_INVALID' });

  const { leader } = await cluster.nodes[0]!.client.cluster.status();
  await cluster.nodes[leader! - 1]!.shutdown();
  open('alice', 'watch');
  await expect.poll(() => shown).toEqual({ phone: 3, laptop: 3, watch: 3, tablet: 1 });
});
