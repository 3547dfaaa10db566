/** HTTP suite: `/v1/transactions`. */
import { expect, test } from 'vitest';
import { expectProblem, type HttpCaller } from './http-support.ts';

export function describeTransactions(api: () => HttpCaller): void {
  async function begin(): Promise<string> {
    return `/v1/transactions/${(await api().post('/v1/transactions', {})).body.id}`;
  }

  async function ids(table: string): Promise<unknown> {
    return (await api().post('/v1/query', { sql: `SELECT id FROM ${table}` })).body.rows;
  }

  test('a retried numbered statement and a retried keyed commit each take effect once', async () => {
    const table = await api().table();
    const path = await begin();
    const sql = `INSERT INTO ${table} (id) VALUES (?) RETURNING id`;
    const insert = { sql, params: [null], sequence: 1, format: 'objects' };
    for (const _ of [1, 2])
      expect((await api().post(`${path}/execute`, insert)).body.rows).toEqual([{ id: 1 }]);
    expectProblem(await api().post(`${path}/execute`, { sql, params: [1] }), 409, 'SQL_CONSTRAINT');
    expectProblem(await api().post(`${path}/execute`, insert), 400, 'BAD_REQUEST');
    expect(await ids(table)).toEqual([]);
    const key = { 'idempotency-key': path };
    const { body } = await api().post(`${path}/commit`, {}, key);
    expect((await api().post(`${path}/commit`, {}, key)).body).toEqual(body);
    expect((await api().post(`${path}/commit`, {})).body.outcome).toBe('unknown');
    expect(await ids(table)).toEqual([[1]]);
  });

  test('runs a script, rolls back, and rejects an invalid id', async () => {
    const table = await api().table();
    const path = await begin();
    const sql = `INSERT INTO ${table} (id) VALUES (7); SELECT id FROM ${table}`;
    expect((await api().post(`${path}/batch`, { sql })).body.results[1].rows).toEqual([[7]]);
    expect((await api().send('DELETE', path, '')).status).toBe(200);
    expectProblem(await api().post(`${path}/batch`, { sql }), 409, 'TRANSACTION_ENDED');
    expectProblem(await api().post('/v1/transactions/%22/commit', {}), 400, 'BAD_REQUEST');
    expect(await ids(table)).toEqual([]);
  });
}
