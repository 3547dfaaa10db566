/** Backup stores, including the differences and failures of S3-compatible services. */
import { randomBytes } from 'node:crypto';
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test, vi } from 'vitest';
import type { BackupStore } from '../../../src/backup/stores/contract.ts';
import { S3Store } from '../../../src/backup/stores/s3.ts';
import { parseS3Address } from '../../../src/backup/stores/s3-address.ts';
import { findCredentials } from '../../../src/backup/stores/s3-credentials.ts';
import type { S3Options } from '../../../src/backup/stores/s3-requests.ts';
import { openServerStore } from '../../../src/runtime/servers/backup-store.ts';
import { scratch } from '../../support/backups.ts';
import { expectStore } from '../../support/conformance/backup-store.ts';
import { error, FaultyS3 } from './faulty-s3.ts';

const LARGE = new Uint8Array(randomBytes(4_000_000));
const SMALL = Uint8Array.of(1, 2, 3);
const addressOf = (text: string) => parseS3Address(text, () => undefined);

async function open(options: Partial<S3Options> = {}): Promise<[FaultyS3, S3Store]> {
  const s3 = await FaultyS3.start();
  return [s3, new S3Store({ address: addressOf(s3.to('p')), credentials: s3.keys, ...options })];
}

test('a directory store meets the contract, and only the owner can access its files', async () => {
  const folder = join(scratch(), 'new', 'backups');
  await expectStore(openServerStore(folder));
  expect(statSync(join(folder, 'top')).mode & 0o77).toBe(0);
  await expect(openServerStore(folder).get('../x')).rejects.toThrow('outside the backup');
});

test.each(['honoured', 'ignored', 'refused'] as const)(
  'an S3 store meets the contract where conditional writes are %s',
  async (conditions) => {
    const s3 = await FaultyS3.start();
    s3.conditions = conditions;
    const warn = vi.fn();
    await expectStore(openServerStore(s3.to("my shop+ä/<&'%41>"), { ...s3.keys, warn }));
    expect(warn).toHaveBeenCalledTimes(conditions === 'honoured' ? 0 : 1);
    expect(s3.objects.has("my shop+ä/<&'%41>/top")).toBe(true);
    const signed = s3.seen.map(
      ({ headers }) => /SignedHeaders=(\S+),/.exec(headers.authorization!)![1],
    );
    expect([...new Set(signed)].sort()).toEqual([
      'content-md5;host;x-amz-content-sha256;x-amz-date',
      'host;x-amz-content-sha256;x-amz-date',
    ]);
  },
);

describe('S3 URL parsing', () => {
  test.each([
    ['region=eu-west-1', 'https://b.s3.eu-west-1.amazonaws.com', 'eu-west-1'],
    ['region=cn-north-1', 'https://b.s3.cn-north-1.amazonaws.com.cn', 'cn-north-1'],
    ['region=eusc-de-east-1', 'https://b.s3.eusc-de-east-1.amazonaws.eu', 'eusc-de-east-1'],
    ['endpoint=s3-accelerate.amazonaws.com', 'https://b.s3-accelerate.amazonaws.com', 'us-east-1'],
    [
      'endpoint=s3-fips.us-west-2.amazonaws.com',
      'https://b.s3-fips.us-west-2.amazonaws.com',
      'us-west-2',
    ],
    ['endpoint=id.r2.cloudflarestorage.com', 'https://id.r2.cloudflarestorage.com/b', 'auto'],
    ['endpoint=fly.storage.tigris.dev', 'https://fly.storage.tigris.dev/b', 'auto'],
    [
      'endpoint=s3.us-west-004.backblazeb2.com',
      'https://s3.us-west-004.backblazeb2.com/b',
      'us-west-004',
    ],
    ['endpoint=s3.wasabisys.com', 'https://s3.wasabisys.com/b', 'us-east-1'],
    ['endpoint=s3.fr-par.scw.cloud/', 'https://s3.fr-par.scw.cloud/b', 'fr-par'],
    [
      'endpoint=ams3.digitaloceanspaces.com&style=host',
      'https://b.ams3.digitaloceanspaces.com',
      'ams3',
    ],
    [
      'endpoint=http://s3.example:9000/storage/v1',
      'http://s3.example:9000/storage/v1/b',
      'us-east-1',
    ],
  ])('%s', (query, url, region) => {
    const address = addressOf(`s3://b//p/?${query}`);
    expect(address).toMatchObject({ url, region, prefix: 'p/' });
    expect(address.label).toMatch(new RegExp(`^s3://b/p at https?://.* \\(region ${region}\\)$`));
  });

  test.each([
    ['bucket.vpce-1a2b3c4d-5e6f.s3.eu-west-2.vpce.amazonaws.com', 'eu-west-2'],
    ['s3.dualstack.ap-southeast-2.amazonaws.com', 'ap-southeast-2'],
    ['s3-fips.dualstack.us-gov-west-1.amazonaws.com', 'us-gov-west-1'],
    ['s3-fips-us-gov-west-1.amazonaws.com', 'us-gov-west-1'],
    ['s3-eu-west-1.amazonaws.com', 'eu-west-1'],
    ['s3.cn-northwest-1.amazonaws.com.cn', 'cn-northwest-1'],
    ['s3-accelerate.amazonaws.com', 'from-variable'],
    ['s3-accelerate.dualstack.amazonaws.com', 'from-variable'],
    ['s3.amazonaws.com', 'from-variable'],
  ])('the endpoint %s has the region %s', (host, region) => {
    for (const variable of ['AWS_REGION', 'AWS_DEFAULT_REGION']) {
      const variables = (name: string) => (name === variable ? 'from-variable' : undefined);
      expect(parseS3Address(`s3://b?endpoint=${host}`, variables).region).toBe(region);
    }
  });

  test.each([
    ['s3://b?sse=kms', 'sse=aws:kms'],
    ['s3://b?sse=AES256&sseKmsKeyId=k', 'sseKmsKeyId'],
    ['s3://b?credentials=hidden', 'credentials=aws'],
    ['s3://id:hidden@b/p', 'without credentials'],
    ['s3://b?endpoint=https://id:hidden@s3.example', 'without credentials'],
    ['s3://b?regoin=hidden', 'did you mean region'],
    ['s3://b?endpoint=', 'a value without spaces'],
    ['s3://b/../c', 'in its path'],
    ['s3://b?style=virtual', 'style=path'],
  ])('%s is rejected', (text, said) => {
    expect(() => addressOf(text)).toThrow(new RegExp(`^(?!.*hidden).*${said}`));
  });

  test('keys come from the configuration or two variables', () => {
    expect(() => findCredentials({}, () => undefined)).toThrow('need an access key');
  });
});

describe('S3 faults', () => {
  test.each(['500', '429', 'SlowDown', 'RequestTimeout', 'cut', 'answer lost'] as const)(
    'a request is retried after %s',
    async (fault) => {
      const [s3, store] = await open();
      s3.failNext(fault);
      await store.put('k', LARGE);
      s3.failNext(fault);
      expect(Buffer.compare((await store.get('k'))!, LARGE)).toBe(0);
      expect(s3.seen.map(({ method }) => method)).toEqual(['PUT', 'PUT', 'GET', 'GET']);
    },
  );

  test('a hanging request is retried, a persistent error fails, and a signal aborts', async () => {
    const stop = new AbortController();
    const [s3, store] = await open({ silenceMs: 300, signal: stop.signal });
    s3.failNext('hang');
    await store.put('k', SMALL);
    s3.fault = () => 'SlowDown';
    const waiting = store.get('k');
    const hasty = openServerStore(s3.to('p'), { ...s3.keys, patienceMs: 200 });
    await expect(hasty.get('k')).rejects.toThrow('GET k failed: 503 SlowDown');
    stop.abort(new Error('enough'));
    await expect(waiting).rejects.toThrow('enough');
  });

  test('an interrupted download resumes by range, unless the object has changed', async () => {
    const [s3, store] = await open();
    await store.put('k', LARGE);
    s3.failNext('half', '500', 'half');
    expect(Buffer.compare((await store.get('k'))!, LARGE)).toBe(0);
    expect(s3.seen.at(-1)!.headers.range).toMatch(/^bytes=[1-9]\d*-$/);
    s3.fault = () => {
      s3.fault = () => void s3.objects.set('p/k', Buffer.from(LARGE.toReversed()));
      return 'half';
    };
    expect(Buffer.compare((await store.get('k'))!, LARGE.toReversed())).toBe(0);
  });

  test('a slow service gets at most two concurrent uploads', async () => {
    const [s3, store] = await open();
    s3.fault = () => 'slow';
    await Promise.all([...'abcdef'].map((key) => store.put(key, SMALL)));
    expect(s3.objects.size).toBe(6);
    expect(s3.mostUploads).toBeLessThanOrEqual(2);
  });

  test.each([20, -20])('a clock that is %i minutes off costs one request', async (minutes) => {
    const [s3, store] = await open();
    s3.clockOffMs = minutes * 60_000;
    await store.put('k', SMALL);
    expect(await store.get('k')).toEqual(SMALL);
    expect(s3.seen.length).toBe(3);
  });

  test('a wrong region, key or bucket is reported without retries', async () => {
    const s3 = await FaultyS3.start();
    const to = s3.to('p');
    const ask = (at: string, keys = {}) =>
      expect(openServerStore(at, { ...s3.keys, ...keys }).get('k')).rejects;
    await ask(to.replace('test-1', 'eu-9')).toThrow(/region eu-9.*add region=test-1/);
    await ask(to, { secretAccessKey: 'other' }).toThrow(
      'the secret key or the region test-1 is wrong',
    );
    await ask(to, { accessKeyId: 'other' }).toThrow('does not know this access key');
    await ask(to.replace('backups', 'other')).toThrow('create the bucket');
    expect(s3.seen.length).toBe(4);
  });

  test('a server that acknowledges uploads without storing them is detected', async () => {
    const [s3, store] = await open();
    s3.fault = () => 'not stored';
    await expect(store.put('k', SMALL)).rejects.toThrow('S3-compatible');
    await expect(store.folders()).rejects.toThrow('S3-compatible');
  });

  test('an error has the message of the service as one line, without credentials', async () => {
    const s3 = await FaultyS3.start();
    const credentials = { ...s3.keys, sessionToken: 'token/+=' };
    const store = new S3Store({ address: addressOf(s3.to('p')), credentials });
    const secrets = [...Object.values(credentials), 'token%2F%2B%3D', 'f'.repeat(64)];
    const text = `a &lt;b&gt;&#27;[2J\n&amp;lt; ${secrets.join()} ${'x'.repeat(5000)}`;
    s3.failNext(error(400, 'Odd', `<Message>${text}</Message><StringToSign>hidden</StringToSign>`));
    await expect(store.get('k')).rejects.toThrow(/400 Odd \(a <b> \[2J &lt; (…,){4}… x{1,400}…\)$/);
  });

  test('server-side encryption is requested for uploads only', async () => {
    const s3 = await FaultyS3.start();
    s3.kmsKeyId = 'arn:aws:kms:test-1:111122223333:key/1234';
    const at = (query: string) => openServerStore(s3.to('p') + query, s3.keys);
    await expect(at('').put('k', SMALL)).rejects.toThrow('sseKmsKeyId=');
    const sent = () => s3.seen.at(-1)!.headers['x-amz-server-side-encryption'];
    await at(`&sseKmsKeyId=${s3.kmsKeyId}`).put('k', SMALL);
    expect(sent()).toBe('aws:kms');
    const store = at(`&sse=aws:kms:dsse&sseKmsKeyId=${s3.kmsKeyId}`);
    await store.put('k', SMALL);
    expect(sent()).toBe('aws:kms:dsse');
    expect([await store.get('k'), sent()]).toEqual([SMALL, undefined]);
  });

  test('a missing KMS key is not taken for a missing object', async () => {
    const [s3, store] = await open();
    s3.failNext(error(404, 'kms:KeyNotFound'));
    await expect(store.get('k')).rejects.toThrow('404 kms:KeyNotFound');
  });

  test('the storage class is sent with each upload', async () => {
    const s3 = await FaultyS3.start();
    await openServerStore(`${s3.to('p')}&storageClass=STANDARD_IA`, s3.keys).put('k', SMALL);
    expect(s3.seen[0]!.headers['x-amz-storage-class']).toBe('STANDARD_IA');
  });
});

describe('the probe for conditional writes', () => {
  /** Whether a later `create` sends the condition. */
  async function isConditional(s3: FaultyS3, store: BackupStore): Promise<boolean> {
    expect(await store.create('later', SMALL)).toBe(true);
    return s3.seen.at(-1)!.headers['if-none-match'] === '*';
  }

  test.each([
    ['RequestTimeout', 400, '', 'retried'],
    ['ConditionalRequestConflict', 409, '', 'retried'],
    ['ExpiredToken', 400, '', 'fails'],
    ['InvalidArgument', 400, '<ArgumentName>x-amz-storage-class</ArgumentName>', 'fails'],
    ['', 400, '', 'fails'],
    ['InvalidArgument', 400, '<ArgumentName>If-None-Match</ArgumentName>', 'unsupported'],
    ['NotImplemented', 400, '', 'unsupported'],
    ['NotImplemented', 501, '', 'unsupported'],
  ])('%s %i %s: %s', async (code, status, more, outcome) => {
    const s3 = await FaultyS3.start();
    const warn = vi.fn();
    const store = openServerStore(s3.to('p'), { ...s3.keys, warn });
    const answers = [error(status, code, more)];
    s3.fault = ({ method }) => (method === 'PUT' ? answers.shift() : undefined);
    const result = await store.create('k', SMALL).catch((thrown) => thrown.code);
    expect(result).toBe(outcome === 'fails' ? 'STORAGE_FAILED' : true);
    expect(await isConditional(s3, store)).toBe(outcome !== 'unsupported');
    expect(warn).toHaveBeenCalledTimes(Number(outcome === 'unsupported'));
  });

  test('NotImplemented for every upload is not blamed on the condition', async () => {
    const [s3, store] = await open();
    s3.fault = ({ method }) => (method === 'PUT' ? error(501, 'NotImplemented') : undefined);
    await expect(store.create('k', SMALL)).rejects.toMatchObject({ code: 'STORAGE_FAILED' });
    s3.failNext();
    expect(await isConditional(s3, store)).toBe(true);
  });

  test('conditionalWrites=false skips it', async () => {
    const s3 = await FaultyS3.start();
    await expectStore(openServerStore(`${s3.to('p')}&conditionalWrites=false`, s3.keys));
    expect(s3.seen.filter(({ headers }) => headers['if-none-match'])).toEqual([]);
  });
});
