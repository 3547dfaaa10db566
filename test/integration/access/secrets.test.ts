/** Looks for secrets in everything that a node sends or stores. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { expect, test } from 'vitest';
import { SECRET } from '../../support/access.ts';
import { runHere } from '../../support/cli.ts';
import { Site } from '../../support/restores.ts';
import { ServedCluster } from '../../support/virtual-clients.ts';

const RAFT_SECRET = 'the-secret-of-these-nodes';
const ROW = 'a value in a row';

/** The needles that occur in any of the buffers. */
function found(buffers: readonly Buffer[], needles: readonly string[]): string[] {
  return needles.filter((needle) => buffers.some((buffer) => buffer.includes(needle)));
}

/** The files below `folder`, and what their compressed parts contain. */
function contents(folder: string): Buffer[] {
  return readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => readFileSync(join(entry.parentPath, entry.name)))
    .flatMap((bytes) => {
      try {
        return [bytes, gunzipSync(bytes.subarray(bytes.indexOf(Buffer.of(0x1f, 0x8b, 8))))];
      } catch {
        return [bytes];
      }
    });
}

test('nodes never send secretRaft', () => {
  const secrets = { 1: RAFT_SECRET, 2: RAFT_SECRET, 3: RAFT_SECRET };
  const cluster = new ServedCluster('secrets', { secrets });
  const sent: Buffer[] = [];
  cluster.world.observe(({ bytes }) => bytes && sent.push(Buffer.from(bytes)));
  cluster.elect();
  cluster.execute(1, `CREATE TABLE t AS SELECT '${ROW}'`);
  expect(found(sent, [ROW, RAFT_SECRET])).toEqual([ROW]);
});

test.each([
  ['a plain backup', false],
  ['an encrypted backup', true],
])('a data directory and %s contain no secret and no token', async (_, isEncrypted) => {
  const site = new Site();
  const keygen = await runHere(['backup', 'keygen', site.path('key'), '--json']);
  const backup = isEncrypted ? { publicKey: JSON.parse(keygen.stdout).publicKey } : {};
  const { client } = await site.begin(backup, { secretApi: SECRET, secretRaft: RAFT_SECRET });
  const { token } = await client.tokens.create('app', { rights: ['read'] });
  await client.execute('INSERT INTO t (n) VALUES (?)', [ROW]);
  await client.backups.flush();
  await client.backups.create();
  const needles = [ROW, SECRET, RAFT_SECRET, token.slice(-32)];
  expect(found(contents(site.path('old')), needles)).toEqual([ROW]);
  expect(found(contents(site.backups), needles)).toEqual(isEncrypted ? [] : [ROW]);
});
