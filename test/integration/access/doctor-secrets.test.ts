/** The template for bug reports asks for the output of `quorlite doctor`, so that output must contain no secret. */
import { readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { expect, onTestFinished, test } from 'vitest';
import { startNode } from '../../../src/exports/index.ts';
import { runHere } from '../../support/cli.ts';
import { eventually, freePorts } from '../../support/process-cluster.ts';
import { Site } from '../../support/restores.ts';

/** Every secret contains it, so that a quoted part of one is found too. */
const MARK = 'c0ffee';
const secret = (name: string): string => `${name}-${MARK.repeat(6)}`;
const KEY = MARK.repeat(11).slice(0, 64);

/** Returns what both formats print. */
async function doctor(args: readonly string[]): Promise<string> {
  const results = [
    await runHere(['doctor', ...args]),
    await runHere(['doctor', '--json', ...args]),
  ];
  return results.map(({ stdout, stderr }) => stdout + stderr).join('');
}

/**
 * For an invalid configuration, returns the error that doctor would report. Doctor itself would go on to probe the
 * default port, which is not this test's.
 */
async function diagnose(flags: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await runHere(['config', 'check', '--json', ...flags]);
  return code === 0 ? await doctor(flags) : stdout + stderr;
}

async function localNode(site: Site): Promise<string[]> {
  const [port] = await freePorts(1);
  return ['--listen', `127.0.0.1:${port}`, '--data-dir', site.path('data')];
}

test('for a node with every kind of secret, and a store that quotes its credentials', async () => {
  const site = new Site();
  const [port] = await freePorts(1);
  const store = createServer(({ headers }, response) => {
    const message = `<Message>${headers.authorization}</Message>`;
    response.writeHead(403).end(`<Error><Code>InvalidAccessKeyId</Code>${message}</Error>`);
  }).listen(port, '127.0.0.1');
  onTestFinished(() => void store.close());
  const keygen = await runHere(['backup', 'keygen', site.path('key'), '--json']);
  const privateKey = /AGE-SECRET-KEY-\w+/.exec(readFileSync(site.path('key'), 'utf8'))![0];
  const keys = `publicKey=${JSON.parse(keygen.stdout).publicKey},privateKey=${privateKey}`;
  const account = `accessKeyId=${secret('id')},secretAccessKey=${secret('s3')}`;
  const flags = [
    ...(await localNode(site)),
    ...['--secret-raft', secret('raft'), '--secret-api', secret('api')],
    ...['--secret-api-alternate', secret('old'), '--encryption-key', KEY],
    ...['--tls', `auto,secret=${secret('tls')}`],
  ];
  const s3 = `s3://bucket?endpoint=http://127.0.0.1:${port},${account}`;
  for (const [to, finding] of [
    [s3, /fail +backups/],
    [site.backups, /the private key is on this machine/],
  ] as const) {
    const output = await diagnose([...flags, '--backup', `${to},${keys}`]);
    expect(output).toMatch(finding);
    expect(output).not.toMatch(/c0ffee|AGE-SECRET-KEY/i);
  }
});

test.each([
  ['a line that does not parse', `secretApi = "${secret('api')}`],
  ['a misspelled option', `secretAPI = "${secret('api')}"`],
  ['a secret that is too short', `secretApi = "${MARK}"`],
  ['a secret of the wrong type', `secretRaft = ["${secret('raft')}"]`],
  ['a key that is too short', `encryptionKey = "${KEY.slice(2)}"`],
  ['an invalid previous key', `encryptionKey = "${KEY}"\npreviousEncryptionKeys = ["x${KEY}"]`],
  ['a password in a URL', `advertise = "http://user:${MARK}@127.0.0.1:1"`],
  ['a password in a list of nodes', `nodes = ["http://user:${MARK}@127.0.0.1:1"]`],
  ['a password in an address', `listenRaft = "http://user:${MARK}@127.0.0.1:1"`],
  ['a token in an origin', `origins = ["http://127.0.0.1:1/?token=${MARK}"]`],
  [
    'the same URL twice',
    `observe = ["http://u:${MARK}@127.0.0.1:1", "http://u:${MARK}@127.0.0.1:1"]`,
  ],
  ['the same key twice', `previousEncryptionKeys = ["${KEY}", "${KEY}"]`],
  ['a list of tables for TLS', `[[tls]]\nsecret = "${secret('tls')}"`],
  ['a list of tables for backups', `[[backup]]\nsecretAccessKey = "${secret('s3')}"`],
  [
    'a list of tables for JWTs',
    `secretApi = "${secret('api')}"\n[[jwt]]\nsecret = "${secret('jwt')}"`,
  ],
  ['a secret below a list of tables', `[[nodes]]\nsecretApi = "${secret('api')}"`],
  ['a password in a backup URL', `backup = "s3://id:${MARK}@bucket?endpoint=http://127.0.0.1:1"`],
  ['a secret in a query', `backup = "s3://bucket?endpoint=http://127.0.0.1:1&secret=${MARK}"`],
  ['a private key as the public key', `[backup]\nto = "b"\npublicKey = "AGE-SECRET-KEY-1${KEY}"`],
])('for a configuration with %s', async (_, text) => {
  const site = new Site();
  writeFileSync(site.path('quorlite.toml'), `${text}\n`);
  const output = await diagnose([
    ...(await localNode(site)),
    '--config',
    site.path('quorlite.toml'),
  ]);
  expect(output).toMatch(/CONFIG_INVALID|fail +backups/);
  expect(output).not.toContain(MARK);
});

test('for a cluster with a slow query, also with a wrong token or a password in the URL', async () => {
  const site = new Site();
  const [port] = await freePorts(1);
  const node = await startNode({
    dataDir: site.path('data'),
    listen: `127.0.0.1:${port}`,
    secretApi: secret('api'),
    secretRaft: secret('raft'),
    encryptionKey: KEY,
    backup: { to: site.backups, publicKey: 'none' },
    slowQueryMs: 1,
    log: 'silent',
  });
  onTestFinished(() => node.shutdown());
  await node.client.query(
    `WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n WHERE i < 9000)
     SELECT '${MARK}', ?, i FROM n`,
    [MARK],
  );
  const url = `http://127.0.0.1:${port}`;
  const output = await eventually(async () => {
    const printed = await doctor([url, '--token', secret('api')]);
    return printed.includes('WITH RECURSIVE') ? printed : undefined;
  });
  const wrongToken = await doctor([url, '--token', secret('wrong')]);
  expect(wrongToken).toMatch(/fail +cluster/);
  const inUrl = await doctor([`http://user:${secret('api')}@127.0.0.1:${port}`]);
  expect(output + wrongToken + inUrl).not.toContain(MARK);
});
