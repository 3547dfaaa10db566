import { inspect } from 'node:util';
import { expect, test } from 'vitest';
import { parseNodeUrl } from '../config/address.ts';
import { connect } from '../exports/client-node.ts';
import { connectSql } from '../exports/client-sql.ts';
import { createNodeRequest } from '../tools/cli/survey/node-request.ts';
import { withoutCredentials } from './redact-url.ts';

test.each([
  ['http://ada:s3cret@db.example:4001/x', 'http://db.example:4001/x'],
  ['ftp://ada:s3@cret@db.example', 'ftp://db.example'],
  ['//ada:s3cret@db', '//db'],
  ['http://db.example/a@b?c=//d@e', 'http://db.example/a@b?c=//d@e'],
])('%s', (url, shown) => {
  expect(withoutCredentials(url)).toBe(shown);
});

test("no error message contains a URL's password", async () => {
  for (const url of ['ftp://ada:s3cret@db', 'http://ada:s3cret@db?x', 'ada://ada:s3cret@[db']) {
    expect(JSON.stringify(parseNodeUrl(url))).not.toContain('s3cret');
    const failed = await (async () => connect(url))().catch((error: Error) => error);
    expect(String(failed)).not.toContain('s3cret');
  }
  // Nothing listens on this port.
  const client = connectSql('http://ada:s3cret@127.0.0.1:1', { timeoutMs: 50 });
  const error = await client.query('SELECT 1').catch((thrown: Error) => thrown);
  expect(error).toMatchObject({ code: 'NO_QUORUM' });
  expect(String(error)).not.toContain('s3cret');
});

test('no error message contains a token that is given as a URL, or that HTTP cannot send', async () => {
  const secret = 's3cret-0123456789abcdef';
  for (const text of [secret, `qlt_${secret}`, `eyJ.${secret}.x`, `db:4001/?token=${secret}`]) {
    expect(JSON.stringify(parseNodeUrl(text))).not.toContain('s3cret');
    expect(String(await (async () => connect(text))().catch(String))).not.toContain('s3cret');
  }
  const options = { token: `${secret}\n# production`, timeoutMs: 200 };
  const url = 'http://127.0.0.1:1';
  const httpClient = connect(url, { ...options, webSocket: false });
  for (const failed of [
    () => connectSql(url, options).query('SELECT 1'),
    () => httpClient.query('SELECT 1'),
    async () => (await createNodeRequest({ ...options, urls: [url] }))(url, '/v1/status'),
  ]) {
    const shown = inspect(await failed().catch((error) => error));
    expect([shown.includes('line break'), shown.includes('s3cret')], shown).toEqual([true, false]);
  }
  await httpClient.close();
});
