/** HTTP suite: `/v1/counters/{name}`, and counters in `POST /v1/txn`. */
import { expect, test } from 'vitest';
import { expectProblem, type HttpCaller } from './http-support.ts';

export function describeCounters(api: () => HttpCaller): void {
  test('an unset counter is 0, and can be incremented, set and deleted', async () => {
    const path = `/v1/counters/${encodeURIComponent('a/b <i>😀')}`;
    expect((await api().get(path)).body).toMatchObject({ value: 0, index: expect.any(Number) });
    expect((await api().post(path, { add: 5 })).body).toMatchObject({ value: 5, changed: true });
    expect((await api().post(path, { add: 1, max: 5 })).body).toMatchObject({
      value: 5,
      changed: false,
    });
    const most = '{"$int":"9223372036854775807"}';
    expect((await api().post(path, `{"set":${most}}`)).body.value).toEqual(JSON.parse(most));
    expectProblem(await api().post(path, { add: 1 }), 409, 'COUNTER_OVERFLOW');
    expect((await api().get(`${path}?consistency=session`)).body.value).toEqual(JSON.parse(most));
    expect((await api().send('DELETE', path, '')).body).toMatchObject({ value: 0, changed: true });
    expect((await api().get(path)).body.value).toBe(0);
  });

  test('counters are listed by name, with pagination', async () => {
    const prefix = `list ${Date.now()} <b>"&:`;
    for (const name of ['b', 'a', 'c']) {
      await api().post(`/v1/counters/${encodeURIComponent(prefix + name)}`, { set: 7 });
    }
    const query = new URLSearchParams({ prefix, limit: '2' });
    const found = (names: string[]) => names.map((name) => ({ name: prefix + name, value: 7 }));
    const first = (await api().get(`/v1/counters?${query}`)).body;
    expect(first).toMatchObject({ counters: found(['a', 'b']), index: expect.any(Number) });
    query.set('after', first.counters[1].name);
    expect((await api().get(`/v1/counters?${query}`)).body.counters).toEqual(found(['c']));
    expectProblem(await api().get('/v1/counters?limit=1001'), 400, 'BAD_REQUEST');
    expectProblem(await api().get('/v1/counters?limit=x'), 400, 'BAD_REQUEST');
  });

  test('a retry with the same key adds once', async () => {
    const key = { 'idempotency-key': `counter ${Date.now()}` };
    const first = await api().post('/v1/counters/once', { add: 1 }, key);
    expect(first.body.value).toBe(1);
    expect((await api().post('/v1/counters/once', { add: 1 }, key)).body).toEqual(first.body);
    expectProblem(
      await api().post('/v1/counters/once', { add: 2 }, key),
      422,
      'IDEMPOTENCY_MISMATCH',
    );
  });

  test('a counter step is atomic with SQL in a transaction', async () => {
    const table = await api().table();
    const insert = { sql: `INSERT INTO ${table} (id) VALUES (1)` };
    const statements = [insert, { counter: `rows ${table}`, add: 1 }];
    const { body } = await api().post('/v1/txn', { statements });
    expect(body.results[1]).toMatchObject({ rowsAffected: 1, rows: [[1]] });
    expectProblem(await api().post('/v1/txn', { statements }), 409, 'SQL_CONSTRAINT');
    expect((await api().get(`/v1/counters/rows%20${table}`)).body.value).toBe(1);
  });

  test.each([
    [{}, 'one of add, set and delete'],
    [{ add: 1, set: 1 }, 'one of add, set and delete'],
    [{ add: 1.5 }, 'add must be an integer'],
    [{ add: 1, ttlMs: 0 }, 'ttlMs must be an integer'],
    [{ by: 1 }, 'unknown field "by"'],
  ])('rejects %j', async (body, words) => {
    const answer = await api().post('/v1/counters/x', body);
    expect(expectProblem(answer, 400, 'BAD_REQUEST').detail).toContain(words);
  });
}
