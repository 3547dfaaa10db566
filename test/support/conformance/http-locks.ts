/** HTTP suite: `/v1/locks/{key}`, and locks as the condition of `POST /v1/txn`. */
import { expect, test } from 'vitest';
import { expectProblem, type HttpCaller } from './http-support.ts';

export function describeLocks(api: () => HttpCaller): void {
  test('a lock is acquired, denied to others, renewed and released', async () => {
    const path = `/v1/locks/${encodeURIComponent(`job/1 <i>😀 ${Date.now()}`)}`;
    const first = (await api().post(path, { owner: 'a <b>"' })).body;
    expect(first).toMatchObject({ fence: first.token, ttlMs: 10_000, index: expect.any(Number) });
    expectProblem(await api().post(path, { waitMs: 0 }), 409, 'LOCK_HELD');
    expectProblem(await api().post(path, { waitMs: 50 }), 409, 'LOCK_HELD');
    const { token } = first;
    const renewed = await api().post(`${path}/renew`, { token, ttlMs: 60_000 });
    expect(renewed.body).toMatchObject({ token, ttlMs: 60_000 });
    const waiting = api().post(path, { ttlMs: 5000 });
    expect((await api().send('DELETE', `${path}?token=${token}`, '')).status).toBe(200);
    const next = (await waiting).body;
    expect(next.token).toBeGreaterThan(token);
    expect(next.ttlMs).toBe(5000);
    expectProblem(await api().post(`${path}/renew`, { token }), 409, 'LOCK_LOST');
    expectProblem(await api().send('DELETE', `${path}?token=${token}`, ''), 409, 'LOCK_LOST');
    await api().send('DELETE', `${path}?token=${next.token}`, '');
  });

  test.each([1, 2])('a waiter gets its whole lease, with %i permits', async (permits) => {
    const key = `waited${permits}-${Date.now()}`;
    const path = `/v1/locks/${key}`;
    const holders = async () => (await api().get(`/v1/locks?prefix=${key}`)).body.locks;
    let token = 0;
    for (let i = 0; i < permits; i++) ({ token } = (await api().post(path, { permits })).body);
    const waiting = api().post(path, { permits, ttlMs: 60_000 });
    while ((await holders())[0].waiting === 0);
    // The cluster clock must advance while the waiter is in the queue.
    await new Promise((resolve) => setTimeout(resolve, 20));
    await api().send('DELETE', `${path}?token=${token}`, '');
    const granted = (await waiting).body;
    const { heldMs, leftMs } = (await holders()).at(-1);
    expect(heldMs + leftMs).toBeGreaterThanOrEqual(granted.ttlMs);
  });

  test('a semaphore admits as many holders as it has permits', async () => {
    const path = `/v1/locks/few${Date.now()}`;
    const tries = await Promise.all(
      [1, 2, 3].map(() => api().post(path, { permits: 2, waitMs: 0 })),
    );
    expect(tries.map(({ status }) => status).sort()).toEqual([200, 200, 409]);
  });

  test('an idempotent retry returns the lock that it already holds', async () => {
    const path = `/v1/locks/again${Date.now()}`;
    const key = { 'idempotency-key': `lock ${Date.now()}` };
    const { body } = await api().post(path, { waitMs: 0 }, key);
    expect((await api().post(path, { waitMs: 0 }, key)).body).toEqual(body);
  });

  test('an idempotent retry fails once its lease has ended', async () => {
    const path = `/v1/locks/ended${Date.now()}`;
    const acquire = () => api().post(path, { waitMs: 0 }, { 'idempotency-key': path });
    const { token } = (await acquire()).body;
    const renew = () => api().post(`${path}/renew`, { token }, { 'idempotency-key': `r ${path}` });
    expect((await renew()).status).toBe(200);
    await api().post(`${path}/renew`, { token, ttlMs: 100 });
    expect((await api().post(path, {})).body.token).toBeGreaterThan(token);
    expectProblem(await acquire(), 409, 'LOCK_LOST');
    expectProblem(await renew(), 409, 'LOCK_LOST');
  });

  test('a transaction is refused when its lock is lost', async () => {
    const table = await api().table();
    const key = `rows ${table}`;
    const { token } = (await api().post(`/v1/locks/${encodeURIComponent(key)}`, {})).body;
    const statements = [{ sql: `INSERT INTO ${table} (id) VALUES (1)` }];
    const lost = { statements, lock: { key, token: token + 1 } };
    expectProblem(await api().post('/v1/txn', lost), 409, 'LOCK_LOST');
    const { body } = await api().post('/v1/txn', { statements, lock: { key, token } });
    expect(body.results).toHaveLength(1);
  });

  test('locks are listed by key, with holders and waiters', async () => {
    const prefix = `list ${Date.now()} <b>"&:`;
    for (const owner of ['b', 'a']) {
      await api().post(`/v1/locks/${encodeURIComponent(prefix + owner)}`, { owner });
    }
    const query = new URLSearchParams({ prefix, limit: '1' });
    const { locks } = (await api().get(`/v1/locks?${query}`)).body;
    expect(locks).toEqual([
      {
        key: `${prefix}a`,
        token: expect.any(Number),
        owner: 'a',
        since: expect.any(Number),
        heldMs: expect.any(Number),
        leftMs: expect.any(Number),
        waiting: 0,
        waiters: [],
      },
    ]);
  });

  test.each([
    [{ ttlMs: 0 }, 'ttlMs'],
    [{ ttlMs: 86_400_001 }, 'ttlMs'],
    [{ waitMs: -1 }, 'waitMs'],
    [{ leaseMs: 5 }, 'unknown field "leaseMs"'],
  ])('rejects %j', async (body, words) => {
    const answer = await api().post('/v1/locks/x', body);
    expect(expectProblem(answer, 400, 'BAD_REQUEST').detail).toContain(words);
  });
}
