/** HTTP suite: `/v1/live`, read as an `EventSource` reads it. */
import { expect, test } from 'vitest';
import { expectProblem, type HttpCaller } from './http-support.ts';
import { EventReader } from './http-topics.ts';

function pathOf(fields: Record<string, string>): string {
  return `/v1/live?${new URLSearchParams(fields)}`;
}

export function describeLive(api: () => HttpCaller): void {
  test('sends a snapshot, updates by key, a new snapshot when columns change, and a final failure event', async () => {
    const table = await api().table();
    const odd = 'z\n\nevent: failure\rdata: 😀';
    await api().execute(`INSERT INTO ${table} VALUES (1, 'a'), (2, 'b'), (3, 'c')`);
    const sql = `SELECT * FROM ${table} WHERE id > ? ORDER BY name`;
    const events = new EventReader(api(), pathOf({ sql, params: '[{"$int":"0"}]', key: 'id' }));
    const next = () => events.next().then(({ type, data }) => ({ ...JSON.parse(data), type }));
    await events.open();
    expect(await next()).toMatchObject({ type: 'snapshot', rows: { length: 3 } });
    await api().execute(`REPLACE INTO ${table} VALUES (1, ?), (4, 'b')`, [odd]);
    expect(await next()).toEqual({
      type: 'update',
      index: expect.any(Number),
      added: [[4, 'b']],
      changed: [[1, odd]],
      removed: [[2, 'b']],
      order: [3, 2, 4].map((start) => [start, 1]),
    });
    await api().execute(`ALTER TABLE ${table} ADD COLUMN more`);
    expect(await next()).toMatchObject({ type: 'snapshot', columns: { length: 3 } });
    await api().execute(`DROP TABLE ${table}`);
    expect(await next()).toMatchObject({ type: 'failure', code: 'SQL_ERROR', retryable: false });
    await expect(next()).rejects.toThrow('the stream has ended');
  });

  test('POST accepts the same fields as JSON', async () => {
    const body = JSON.stringify({
      sql: 'SELECT :b AS b',
      params: { b: { $blob: 'AP8=' } },
      format: 'objects',
    });
    const headers = { 'content-type': 'application/json' };
    const response = await api().fetch('/v1/live', { method: 'POST', headers, body });
    let text = '';
    for await (const part of response.body!.pipeThrough(new TextDecoderStream())) {
      text += part;
      if (text.endsWith('}\n\n')) break;
    }
    expect(text).toContain('"rows":[{"b":{"$blob":"AP8="}}]');
  });

  test('an invalid request gets an ordinary error response', async () => {
    const sql = 'SELECT 1 AS a';
    for (const fields of [{}, { sql, params: '[' }, { sql, key: 'b' }, { sql, format: 'csv' }]) {
      expectProblem(await api().get(pathOf(fields as Record<string, string>)), 400, 'BAD_REQUEST');
    }
    expectProblem(
      await api().get(pathOf({ sql: `DELETE FROM ${await api().table()}` })),
      400,
      'SQL_READ_ONLY',
    );
  });
}
