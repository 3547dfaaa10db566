/** HTTP suite: `/v1/cache/{cache}/{key}`, and caches in `POST /v1/txn`. */
import { expect, test } from 'vitest';
import { expectProblem, type HttpCaller } from './http-support.ts';

const JSON_TYPE = { 'content-type': 'application/json' };

export function describeCache(api: () => HttpCaller): void {
  test('a value round-trips byte for byte, with its version as ETag', async () => {
    const path = `/v1/cache/${encodeURIComponent('a/b <i>😀')}/${encodeURIComponent('../k?"&')}`;
    expectProblem(await api().get(path), 404, 'NOT_FOUND');
    const text = '{"big": 12345678901234567890123, "whole": 5.0, "é": "<script>"}';
    const set = await api().send('PUT', path, text);
    expect(set.body).toMatchObject({ changed: true, version: expect.any(Number) });
    expect(set.headers.get('etag')).toBe(`"${set.body.version}"`);
    const got = await api().fetch(`${path}?consistency=session`);
    expect(await got.text()).toBe(text);
    expect(got.headers.get('etag')).toBe(`"${set.body.version}"`);
    expect(got.headers.get('content-type')).toBe('application/json');
    expect(got.headers.get('x-content-type-options')).toBe('nosniff');
    const bytes = Uint8Array.from({ length: 256 }, (_, i) => i);
    await api().fetch(path, { method: 'PUT', body: bytes });
    const again = await api().fetch(path);
    expect(new Uint8Array(await again.arrayBuffer())).toEqual(bytes);
    expect(again.headers.get('content-type')).toBe('application/octet-stream');
  });

  test('If-Match and ifVersion make a write conditional', async () => {
    const path = `/v1/cache/versions/${Date.now()}`;
    const { body } = await api().send('PUT', `${path}?ifVersion=0&ttlMs=600000`, '1');
    expectProblem(await api().send('PUT', `${path}?ifVersion=0`, '2'), 412, 'VERSION_MISMATCH');
    const etag = { 'if-match': `"${body.version}"` };
    expect((await api().send('PUT', path, '2', etag)).status).toBe(200);
    expectProblem(await api().send('PUT', path, '3', etag), 412, 'VERSION_MISMATCH');
    expectProblem(await api().send('DELETE', path, '', etag), 412, 'VERSION_MISMATCH');
    expect((await api().get(path)).body).toBe(2);
    const any = { 'if-match': '*' };
    expect((await api().send('DELETE', path, '', any)).body).toMatchObject({ changed: true });
    expectProblem(await api().send('PUT', path, '3', any), 412, 'VERSION_MISMATCH');
  });

  test('?volatile=true selects a separate cache with the same routes', async () => {
    const cache = `/v1/cache/volatile${Date.now()}`;
    const path = `${cache}/a?volatile=true`;
    const { body } = await api().send('PUT', `${path}&ifVersion=0`, '1');
    expect(body).toMatchObject({ changed: true, index: 0 });
    expectProblem(await api().get(`${cache}/a`), 404, 'NOT_FOUND');
    expectProblem(await api().send('PUT', `${path}&ifVersion=0`, '2'), 412, 'VERSION_MISMATCH');
    const once = { 'if-match': `"${body.version}"`, 'idempotency-key': cache };
    for (const _ of [1, 2])
      expect((await api().send('PUT', `${path}&swap=true`, '2', once)).body).toBe(1);
    expect((await api().get(path)).body).toBe(2);
    expect((await api().get(`${cache}?volatile=true`)).body.keys).toMatchObject([{ key: 'a' }]);
    expect((await api().send('DELETE', `${cache}?volatile=true`, '')).body.changed).toBe(true);
    expectProblem(await api().get(path), 404, 'NOT_FOUND');
    expectProblem(await api().get(`${cache}/a?volatile=1`), 400, 'BAD_REQUEST');
  });

  test('swap, take, multi-key get and clear', async () => {
    const cache = `/v1/cache/${Date.now()}`;
    const swap = (body: string): Promise<Response> =>
      api().fetch(`${cache}/a?swap=true`, { method: 'PUT', body, headers: JSON_TYPE });
    const first = await swap('"one"');
    expect([first.status, await first.text()]).toEqual([204, '']);
    expect(await (await swap('"two"')).json()).toBe('one');
    await api().fetch(`${cache}/b`, { method: 'PUT', body: Uint8Array.of(1) });
    const { entries } = (await api().get(`${cache}?key=b&key=none&key=a`)).body;
    const version = expect.any(Number);
    expect(entries).toEqual([{ version, bytes: 'AQ==' }, null, { version, value: 'two' }]);
    const { keys } = (await api().get(`${cache}?consistency=session`)).body;
    expect(keys).toEqual(['a', 'b'].map((key) => ({ key, version })));
    expect((await api().get(`${cache}?after=a`)).body.keys).toEqual([keys[1]]);
    expect((await api().send('DELETE', `${cache}/a?take=true`, '')).body).toBe('two');
    expectProblem(await api().send('DELETE', `${cache}/a?take=true`, ''), 404, 'NOT_FOUND');
    expect((await api().send('DELETE', cache, '')).body).toMatchObject({ changed: true });
    expect((await api().send('DELETE', cache, '')).body).toMatchObject({ changed: false });
    expectProblem(await api().get(`${cache}/b`), 404, 'NOT_FOUND');
  });

  test('a cache step is atomic with SQL in a transaction', async () => {
    const table = await api().table();
    const insert = { sql: `INSERT INTO ${table} (id) VALUES (1)` };
    const set = { cache: 'txn', key: table, set: { n: 5.0, big: 1e30 }, onlyIf: 'absent' };
    expect((await api().post('/v1/txn', { statements: [insert, set] })).status).toBe(200);
    const statements = [{ sql: `DELETE FROM ${table}` }, set];
    expectProblem(await api().post('/v1/txn', { statements }), 412, 'VERSION_MISMATCH');
    expect(await api().rows(`SELECT id FROM ${table}`)).toEqual([[1]]);
    expect((await api().get(`/v1/cache/txn/${table}`)).body).toEqual({ n: 5, big: 1e30 });
  });

  test('a transaction keeps the digits of 64-bit integers, in cache values and events', async () => {
    const value = '{"id":9007199254740993,"all":[-9223372036854775808,0.5,"a"]}';
    const name = `digits${Date.now()}`;
    const txn = (json: string) => {
      const steps = `{"cache":"${name}","key":"k","set":${json}},{"topic":"${name}","notify":${json}}`;
      return api().send('POST', '/v1/txn', `{"statements":[${steps}]}`);
    };
    expect((await txn(value)).status).toBe(200);
    expectProblem(await txn('[1e999]'), 400, 'BAD_REQUEST');
    expect(await (await api().fetch(`/v1/cache/${name}/k`)).text()).toBe(value);
    const init = { method: 'POST', body: '{}', headers: JSON_TYPE };
    const taken = await api().fetch(`/v1/topics/${name}/groups/g/take`, init);
    expect(await taken.text()).toContain(value);
  });

  test('a value that is too large or too deeply nested is rejected', async () => {
    const large = JSON.stringify('x'.repeat(12 * 1024 * 1024));
    const refused = await api().send('PUT', '/v1/cache/wrong/x', large);
    expect(expectProblem(refused, 413, 'ENTRY_TOO_LARGE').detail).toContain('a cache accepts');
    const deep = await api().send('PUT', '/v1/cache/wrong/x', '['.repeat(5000));
    expect(expectProblem(deep, 400, 'BAD_REQUEST').detail).toContain('nests deeper');
  });

  test.each([
    ['?ttlMs=0', '1', {}, 'ttlMs must be an integer'],
    ['?ifVersion=x', '1', {}, 'ifVersion must be a version'],
    ['?swap=yes', '1', {}, 'swap must be true or false'],
    ['?ttl=5', '1', {}, 'unknown field "ttl"'],
    ['', '1', { 'if-match': '5' }, 'If-Match must be * or one quoted version'],
    ['', '{', {}, 'the body is not JSON'],
    ['', '', {}, 'the body is not JSON'],
    ['', '1', { 'content-type': 'text/plain' }, 'text/plain is not supported'],
  ])('rejects %j with %j and %j', async (query, body, headers, words) => {
    const answer = await api().send('PUT', `/v1/cache/wrong/x${query}`, body, headers);
    expect(expectProblem(answer, 400, 'BAD_REQUEST').detail).toContain(words);
  });
}
