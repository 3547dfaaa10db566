/** A Durable Object that is full, has used its quota of row writes, or has been replaced. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { MISSING_WORKERD, WorkerdProcess } from '../support/workerd-kit.ts';
import type { Call, Limits } from './limited-worker.ts';

const COUNT = 'SELECT count(*) FROM t';
const SMALL = 'INSERT INTO t (v) VALUES (1)';
const LARGE = 'INSERT INTO t (v) VALUES (?)';
const BLOBS = 'INSERT INTO t (v) SELECT randomblob(250000) FROM generate_series';
const READS = ['query', 'stream', 'batch', 'snapshot'] as const;
const FULL = refused(/is full/);
const OVER_QUOTA = refused(/quota: Exceeded allowed rows written/);

let worker: WorkerdProcess;

function refused(message: RegExp): object {
  return { code: 'OVERLOADED', outcome: 'not-applied', message: expect.stringMatching(message) };
}

function object(name: string, limits: Limits = {}) {
  return async (method: Call['method'], sql: string = ''): Promise<unknown> => {
    const body = JSON.stringify({ method, sql, ...limits });
    return (await fetch(`${worker.url}/${name}`, { method: 'POST', body })).json();
  };
}

async function restart(): Promise<void> {
  await worker.kill();
  await worker.start();
}

/** Returns the number of writes before the first refusal. */
async function fill(call: ReturnType<typeof object>, sql: string): Promise<number> {
  for (let stored = 0; ; stored++) {
    const result = await call('write', sql);
    if (result === 1) continue;
    expect(result).toEqual(FULL);
    return stored;
  }
}

/** Takes the object's free pages with a table of the application. */
async function fillUp(call: ReturnType<typeof object>): Promise<void> {
  await call('raw', 'CREATE TABLE IF NOT EXISTS filler (v NOT NULL)');
  for (const bytes of [1_500_000, 60_000, 3000]) {
    while (Array.isArray(await call('raw', `INSERT INTO filler SELECT zeroblob(${bytes})`)));
  }
}

describe.skipIf(MISSING_WORKERD !== '')(`workerd ${MISSING_WORKERD}`, { timeout: 120_000 }, () => {
  beforeAll(async () => {
    const entry = 'test/runtimes/limited-worker.ts';
    worker = await WorkerdProcess.create({ entry, strict: false, flags: ['experimental'] });
    await worker.start();
  });
  afterAll(() => worker.destroy());

  test.each([
    ['class', LARGE],
    ['own', `${BLOBS}(1, 1)`],
  ])('a full object reads, deletes and writes again: %s', async (kind, sql) => {
    const call = object(`${kind}-full`, { pages: 2500 });
    await call('migrate');
    expect(await call('size')).toBeLessThan(100_000);
    for (const restarts of [false, true]) {
      const stored = await fill(call, sql);
      if (restarts) await restart();
      expect(await call('query', COUNT)).toBe(stored);
      expect(await call('write', 'DELETE FROM t WHERE id > 1')).toBe(stored - 1);
      await expect.poll(() => call('write', sql)).toBe(1);
      expect(await call('query', 'SELECT sum(length(v)) FROM t')).toBe(500_000);
      expect(await call('write', 'DELETE FROM t')).toBe(2);
    }
  });

  test('a deletion whose pages do not fit is not applied, and smaller ones work', async () => {
    const roomy = object('own-journal');
    await roomy('migrate');
    for (let i = 0; i < 4; i++) await roomy('write', `${BLOBS.replace('250000', '900')}(1, 8000)`);
    expect(await roomy('checkpoint')).toHaveProperty('index');
    const call = object('own-journal', { pages: 25_000 });
    // A rewrite may free space, so this repeats until one has failed.
    await expect
      .poll(async () => {
        await fillUp(call);
        await call('write', 'UPDATE t SET v = ? WHERE 0');
        return call('raw', "SELECT 1 AS n FROM quorlite_reserve WHERE failed <> 'null'");
      })
      .toEqual([{ n: 1 }]);
    await fillUp(call);
    await call('raw', 'DELETE FROM filler WHERE rowid = 1');
    const message = expect.stringContaining('is full');
    expect(await call('write', 'DELETE FROM t WHERE id % 4 = 0')).toMatchObject({
      message,
      outcome: 'not-applied',
    });
    expect(await call('query', COUNT)).toBe(32_000);
    expect(await call('write', 'DELETE FROM t WHERE id <= 20')).toBe(20);
  });

  test('an object that filled its last page without a reserve recovers', async () => {
    const roomy = object('own-old');
    await roomy('migrate');
    for (let i = 0; i < 12; i++) await roomy('write', LARGE);
    const manifests = "SELECT 1 FROM files WHERE name LIKE '%.manifest'";
    await expect.poll(() => roomy('raw', manifests)).not.toEqual([]);
    await restart();
    const call = object('own-old', { pages: 2500 });
    await call('raw', 'DROP TABLE quorlite_reserve; DROP TABLE IF EXISTS scratch_pages');
    await fillUp(call);
    expect(await call('query', COUNT)).toBe(12);
    expect(await call('write', 'DELETE FROM t')).toBe(12);
    await expect.poll(() => call('write', LARGE)).toBe(1);
    await restart();
    expect(await call('query', COUNT)).toBe(1);
  });

  test.each(['class', 'socket', 'own'])('an object over its quota reads: %s', async (kind) => {
    const free = object(`${kind}-quota`);
    const call = object(`${kind}-quota`, { refuses: 'writes' });
    await free('migrate');
    // Its replay exceeds the page cache.
    expect(await free('write', `${BLOBS}(1, 12)`)).toBe(12);
    for (const restarts of [false, true]) {
      if (restarts) await restart();
      else expect(await call('write', SMALL)).toEqual(OVER_QUOTA);
      for (const method of READS) expect(await call(method, COUNT), method).toBe(12);
      expect(await call('export')).toBe(true);
      expect(await call('write', SMALL)).toEqual(OVER_QUOTA);
    }
    expect(await free('write', SMALL)).toBe(1);
    await restart();
    expect(await free('query', COUNT)).toBe(13);
  });

  test('an object over its quota returns no expired cache entry', async () => {
    expect(await object('own-ttl')('put', '3000')).toBe(1);
    await restart();
    const call = object('own-ttl', { refuses: 'writes' });
    await expect.poll(() => call('get')).toEqual(OVER_QUOTA);
    expect(await call('query', 'SELECT 1')).toBe(1);
    await expect.poll(() => object('own-ttl')('get')).toBe(null);
  });

  test.each([
    ['own', 'writes'],
    ['own', 'statements'],
    ['hasty', 'statements'],
  ] as const)('a start that the quota prevents names it: %s, %s', async (kind, refuses) => {
    const name = `${kind}-${refuses}`;
    expect(await object(name, { refuses })('query', 'SELECT 1')).toEqual(OVER_QUOTA);
    expect(await object(name)('query', 'SELECT 1')).toBe(1);
  });

  test('a replaced instance serves no linearizable read', async () => {
    await object('own-replaced')('migrate');
    const call = object('own-replaced', { refuses: 'instance' });
    for (const method of [...READS, 'export', 'get', 'volatile'] as const) {
      const message = expect.stringContaining('no longer current');
      expect(await call(method, COUNT), method).toMatchObject({ message });
    }
  });
});
