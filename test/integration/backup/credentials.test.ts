/**
 * S3 credentials that expire. Every endpoint of AWS's providers points at a mock on the loopback
 * interface, and the machine's own AWS variables and files are hidden.
 */
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { CredentialsCache } from '../../../src/backup/stores/s3-credentials.ts';
import type { S3Credentials } from '../../../src/exports/index.ts';
import { openServerStore } from '../../../src/runtime/servers/backup-store.ts';
import { backups } from '../../../src/runtime/workerd/backups.ts';
import { INSERT, nodeWith, replayed, scratch } from '../../support/backups.ts';
import { runHere } from '../../support/cli.ts';
import { FaultyS3 } from './faulty-s3.ts';

const HOUR_MS = 3_600_000;
const ROLES = '/latest/meta-data/iam/security-credentials/';

afterEach(() => {
  vi.unstubAllEnvs();
  vi.useRealTimers();
});

/** Issues a session of the bucket. */
function issue(s3: FaultyS3): S3Credentials & { expiration: Date } {
  const [sessionToken, secretAccessKey] = [crypto.randomUUID(), crypto.randomUUID()];
  s3.sessions.set(sessionToken, secretAccessKey);
  const expiration = new Date(Date.now() + HOUR_MS);
  return { ...s3.keys, secretAccessKey, sessionToken, expiration };
}

/** Serves IMDSv2, the container endpoint and STS, and selects one. Returns the requested paths. */
async function mockAws(
  s3: FaultyS3,
  source: 'instance' | 'container' | 'web identity' | 'profile',
  stsRegion: string = 'us-east-1',
): Promise<string[]> {
  const paths: string[] = [];
  function answer({ method, url, headers }: IncomingMessage, body: string): string | null {
    if (method === 'PUT' && url === '/latest/api/token')
      return headers['x-aws-ec2-metadata-token-ttl-seconds'] ? 'imds-token' : null;
    const isInstance = headers['x-aws-ec2-metadata-token'] === 'imds-token';
    if (isInstance && url === ROLES) return 'node';
    const { accessKeyId, secretAccessKey, sessionToken, expiration } = issue(s3);
    const keys = {
      AccessKeyId: accessKeyId,
      SecretAccessKey: secretAccessKey,
      Expiration: expiration.toISOString(),
    };
    const isContainer = url === '/container' && headers.authorization === 'identity';
    if (isContainer || (isInstance && url === `${ROLES}node`))
      return JSON.stringify({ Code: 'Success', ...keys, Token: sessionToken });
    const form = new URLSearchParams(body);
    const isSigned = headers.authorization?.includes(`/${stsRegion}/sts/`);
    if (!isSigned && form.get('WebIdentityToken') !== 'identity') return null;
    const fields = Object.entries({ ...keys, SessionToken: sessionToken }).map(
      ([name, value]) => `<${name}>${value}</${name}>`,
    );
    const action = form.get('Action');
    return `<${action}Response><${action}Result><Credentials>${fields.join('')}</Credentials></${action}Result></${action}Response>`;
  }
  const server = createServer(async (request, response) => {
    paths.push(request.url!);
    const body = answer(request, await text(request));
    response.writeHead(body === null ? 401 : 200).end(body);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const folder = scratch();
  const tokenFile = join(folder, 'token');
  writeFileSync(tokenFile, 'identity');
  for (const name in process.env) if (name.startsWith('AWS_')) vi.stubEnv(name, undefined);
  const variables = {
    AWS_CONFIG_FILE: join(folder, 'none'),
    AWS_SHARED_CREDENTIALS_FILE: join(folder, 'credentials'),
    AWS_EC2_METADATA_SERVICE_ENDPOINT: url,
    AWS_ENDPOINT_URL: url,
    AWS_ENDPOINT_URL_STS: url,
    AWS_REGION: 'us-east-1',
    ...(source === 'container' && {
      AWS_CONTAINER_CREDENTIALS_FULL_URI: `${url}/container`,
      AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: tokenFile,
    }),
    ...(source === 'web identity' && {
      AWS_WEB_IDENTITY_TOKEN_FILE: tokenFile,
      AWS_ROLE_ARN: 'arn:aws:iam::111122223333:role/node',
    }),
  };
  for (const [name, value] of Object.entries(variables)) vi.stubEnv(name, value);
  return paths;
}

describe.each([
  ['instance', `${ROLES}node`],
  ['container', '/container'],
  ['web identity', '/'],
] as const)('an IAM role (%s)', (source, path) => {
  test('serves a node across an expiry, and the command line', async () => {
    const s3 = await FaultyS3.start();
    const paths = await mockAws(s3, source);
    const to = `${s3.to('p')}&credentials=aws`;
    const { client } = await nodeWith({ to });
    const { name } = await client.backups.flush();
    s3.sessions.clear();
    await client.execute(INSERT, [1]);
    await client.backups.flush();
    expect(await runHere(['backup', 'list', '--from', to])).toMatchObject({
      code: 0,
      stdout: expect.stringContaining(name),
    });
    expect(paths.at(-1)).toBe(path);
    expect(await replayed(openServerStore(s3.to('p'), s3.keys))).toEqual([1]);
  });

  test('is not requested without credentials=aws', async () => {
    const s3 = await FaultyS3.start();
    const paths = await mockAws(s3, source);
    await expect(nodeWith({ to: s3.to('p') })).rejects.toMatchObject({ code: 'CONFIG_INVALID' });
    const wrong = openServerStore(s3.to('p'), { ...s3.keys, accessKeyId: 'other' });
    await expect(wrong.get('k')).rejects.toMatchObject({ code: 'STORAGE_FAILED' });
    expect(paths).toEqual([]);
  });
});

describe('a profile', () => {
  function writeProfiles(...lines: string[]): void {
    writeFileSync(process.env['AWS_SHARED_CREDENTIALS_FILE']!, lines.join('\n'));
  }

  test('is read again after its keys are rotated', async () => {
    const s3 = await FaultyS3.start();
    const paths = await mockAws(s3, 'profile');
    const store = openServerStore(`${s3.to('p')}&credentials=aws`);
    for (let rotation = 0; rotation < 3; rotation++) {
      s3.sessions.clear();
      const { accessKeyId, secretAccessKey, sessionToken } = issue(s3);
      writeProfiles(
        '[default]',
        `aws_access_key_id=${accessKeyId}`,
        `aws_secret_access_key=${secretAccessKey}`,
        `aws_session_token=${sessionToken}`,
      );
      expect(await store.get('k')).toBeNull();
    }
    expect(paths).toEqual([]);
  });

  test.each([
    ['the bucket', 'test-1', undefined, ''],
    ['AWS_REGION', 'cn-northwest-1', 'cn-northwest-1', ''],
    ['the profile', 'cn-northwest-1', undefined, 'region=cn-northwest-1'],
  ])('assumes its role in the region of %s', async (_, expected, variable, line) => {
    const s3 = await FaultyS3.start();
    const paths = await mockAws(s3, 'profile', expected);
    vi.stubEnv('AWS_REGION', variable);
    writeProfiles(
      '[default]',
      'role_arn=arn:aws-cn:iam::111122223333:role/node',
      'source_profile=user',
      line,
      '[user]',
      'aws_access_key_id=id',
      'aws_secret_access_key=secret',
    );
    const to = `${s3.to('p')}&credentials=aws`;
    expect(await openServerStore(to, { patienceMs: 0 }).get('k')).toBeNull();
    expect(paths).toEqual(['/']);
  });
});

describe('a callback', () => {
  test('serves a node, which recovers from its failure', async () => {
    const s3 = await FaultyS3.start();
    let isDown = false;
    const credentials = vi.fn(async () => {
      if (isDown) throw new Error('the vault is\nsealed');
      return issue(s3);
    });
    const { client } = await nodeWith({ to: s3.to('p'), credentials });
    await client.backups.flush();
    expect(credentials).toHaveBeenCalledTimes(1);
    isDown = true;
    s3.sessions.clear();
    await client.execute(INSERT, [1]);
    await expect(client.backups.flush()).rejects.toThrow('the vault is sealed');
    isDown = false;
    await vi.waitFor(() => client.backups.flush(), { timeout: 20_000 });
    expect(credentials).toHaveBeenLastCalledWith({ forceRefresh: true });
    expect(await replayed(openServerStore(s3.to('p'), s3.keys))).toEqual([1]);
  });

  test('is called again only once if the service rejects its result', async () => {
    const s3 = await FaultyS3.start();
    const credentials = vi.fn(() => ({ ...s3.keys, sessionToken: 'hidden' }));
    const store = openServerStore(s3.to('p'), { credentials });
    await expect(store.get('k')).rejects.toThrow(/^(?!.*hidden).*400 ExpiredToken/);
    expect(credentials).toHaveBeenCalledTimes(2);
  });

  test.each([undefined, {}, { accessKeyId: 'a', secretAccessKey: 'b', sessionToken: 'hidden\n' }])(
    'that returns %j is reported without its result',
    async (result) => {
      const s3 = await FaultyS3.start();
      const store = openServerStore(s3.to('p'), { credentials: () => result as S3Credentials });
      await expect(store.get('k')).rejects.toMatchObject({
        code: 'CONFIG_INVALID',
        message: expect.not.stringContaining('hidden'),
      });
    },
  );

  test('is the only source of roles in a Worker', async () => {
    const s3 = await FaultyS3.start();
    expect(backups({ to: s3.to('p'), credentials: () => issue(s3) }).to).toBe(s3.to('p'));
    expect(() => backups({ to: `${s3.to('p')}&credentials=aws` })).toThrow('only on servers');
  });
});

test('credentials are renewed before they expire, and outlast a provider that hangs', async () => {
  vi.useFakeTimers();
  let calls = 0;
  const cache = new CredentialsCache(() => {
    if (++calls > 2) return new Promise(() => {});
    const expiration = new Date(Date.now() + 400_000);
    return { accessKeyId: `id${calls}`, secretAccessKey: 's', expiration };
  });
  async function idAfter(ms: number): Promise<string> {
    await vi.advanceTimersByTimeAsync(ms);
    return (await cache.get()).accessKeyId;
  }
  await Promise.all([cache.get(), cache.get()]);
  expect([await idAfter(99_000), calls]).toEqual(['id1', 1]);
  expect([await idAfter(2000), await idAfter(1), calls]).toEqual(['id1', 'id2', 2]);
  expect([await idAfter(200_000), await idAfter(1000), calls]).toEqual(['id2', 'id2', 3]);
  await vi.advanceTimersByTimeAsync(200_000);
  const expired = expect(cache.get()).rejects.toThrow('no result');
  expect(calls).toBe(4);
  await vi.advanceTimersByTimeAsync(15_000);
  await expired;
});
