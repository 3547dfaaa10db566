import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, expect, test } from 'vitest';
import type { ApiServers } from '../api-servers.ts';
import { LazyApi } from './lazy-api.ts';

const folder = mkdtempSync(join(tmpdir(), 'quorlite-api-'));

afterAll(() => rmSync(folder, { recursive: true, force: true }));

test('a starting node reports that it is live but not ready', async () => {
  const api = new LazyApi();
  async function ask(path: string): Promise<{ status: number; body: unknown }> {
    const response = await api.fetch(new Request(`http://node/db${path}`));
    return { status: response.status, body: await response.json() };
  }
  expect(await ask('/livez')).toEqual({ status: 200, body: { ok: true, reasons: [] } });
  expect(await ask('/readyz')).toEqual({
    status: 503,
    body: { ok: false, reasons: ['the node is starting'] },
  });
  expect(await ask('/v1/query')).toMatchObject({ status: 503, body: { code: 'NOT_READY' } });
});

test('a failed load names the missing file, and the next request retries it', async () => {
  const path = join(folder, 'api.mjs');
  const api = new LazyApi();
  api.open(
    async () => (await import(/* @vite-ignore */ pathToFileURL(path).href)) as ApiServers,
    null,
  );
  const ask = async (): Promise<Response> => api.fetch(new Request('http://node/livez'));
  const refused = await ask();
  expect(refused.status).toBe(503);
  const { code, detail } = (await refused.json()) as { code: string; detail: string };
  expect(code).toBe('NOT_READY');
  expect(detail).toContain(path);
  writeFileSync(path, "export const app = { fetch: () => new Response('here') };");
  expect(await (await ask()).text()).toBe('here');
});
